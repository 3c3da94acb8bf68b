"""Moved addresses, cloned nodes, copied clusters and lost catalogs, in virtual time."""
