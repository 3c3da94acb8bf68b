"""`trizone design init`: a first design of existing tables."""
