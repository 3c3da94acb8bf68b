"""Copies from other endpoints, and seeds."""
