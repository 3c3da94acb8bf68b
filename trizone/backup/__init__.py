"""Backs up, verifies and restores a whole cluster."""
