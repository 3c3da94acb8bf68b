start
create_orders
trizone cluster backup nightly
soon_shown '[0-9a-f]{14,32}-[0-9a-f]{8}'
