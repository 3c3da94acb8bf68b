"""`trizone design` on real clusters."""
