start
create_orders
shown
