start
create_orders
shown '[0-9a-f]{32}-[0-9a-f]{8}'
shown '[0-9a-f]{32}-[0-9a-f]{8}'
