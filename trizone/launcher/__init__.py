"""Starts a cluster on one machine: as processes for `trizone up`, or on one event loop for `trizone.Cluster`."""
