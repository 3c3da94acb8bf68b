"""Runs all services of a cluster on one event loop, for `trizone.Cluster` and the test server. See `services.py`."""
