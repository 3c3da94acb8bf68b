"""Simulated clusters, their clients, and the invariants that every run checks."""
