"""Rewrites the items of a table in place."""
