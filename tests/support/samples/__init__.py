"""Catalogs, partitions and requests to test with."""
