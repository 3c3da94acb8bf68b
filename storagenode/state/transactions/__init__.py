"""A partition's share of transactions."""
