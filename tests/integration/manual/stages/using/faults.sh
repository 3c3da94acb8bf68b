start
create_orders
shown
shown
