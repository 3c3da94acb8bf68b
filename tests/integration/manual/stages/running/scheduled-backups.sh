start
create_orders
shown '[0-9]{8}-[0-9]{6}-[0-9a-f]+'
