start --nodes-per-zone 2
create_orders
shown
shown
shown '[0-9]{8}-[0-9]{6}|[0-9]+ of [0-9]+'
