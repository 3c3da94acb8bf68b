start --encrypt
create_orders
soon_shown
