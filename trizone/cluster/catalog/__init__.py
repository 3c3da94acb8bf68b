"""The catalog as every process sees it: its records and their wire form."""
