"""Replicates the catalog among auto-admin's members."""
