"""`trizone design advise`: how real requests use their tables."""
