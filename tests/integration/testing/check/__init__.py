"""`pytest --trizone-check` and `trizone run --check`."""
