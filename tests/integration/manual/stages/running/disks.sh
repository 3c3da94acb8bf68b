start
create_orders
trizone fault add disk-full --node us-east-1a-1
soon_shown
