start
create_orders
python examples/put_orders.py 300
# The ids, the point of the split and the figures depend on the moment and on the orders' random keys.
shown '\b(?!55555555|aaaaaaaa|00000000|ffffffff)[0-9a-f]{8}\+?|\b[0-9]{1,4}(\.[0-9])?\b'
