start
create_orders
python examples/put_orders.py 300
soon_shown '^[0-9.]+ +[0-9]+%'
