"""`trizone design`."""
