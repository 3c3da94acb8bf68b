start --encrypt --set volume_is_encrypted=true
create_orders
soon_shown
