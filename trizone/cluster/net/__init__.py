"""Transports between processes."""
