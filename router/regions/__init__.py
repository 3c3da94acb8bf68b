"""Reads and changes the replicas of a global table in other regions, for control-plane operations."""
