"""`trizone cluster backup` and `trizone cluster restore`."""
