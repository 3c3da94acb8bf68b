"""Connects a storage node to auto-admin: it sends reports, and receives, applies and saves the catalog."""
