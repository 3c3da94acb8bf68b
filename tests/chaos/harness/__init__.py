"""Clusters of real processes, the load on them, and the faults."""
