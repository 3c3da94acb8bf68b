"""`trizone cluster backup`, `trizone cluster restore` and `trizone archive verify`."""
