"""Serves the calls that change tables, users, nodes and records."""
