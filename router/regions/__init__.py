"""Reads and changes the replicas of a global table in other regions, for control-plane operations.

Read `replica_calls.py` first. Items are replicated elsewhere, by `trizone/replicator/`.
"""
