start
create_orders
python examples/put_orders.py 302
shown '[0-9]{14}-[0-9a-f]{8}'
