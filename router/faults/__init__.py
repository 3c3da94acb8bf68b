"""Injects faults into requests, and serves the route that sets them."""
