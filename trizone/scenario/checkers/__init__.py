"""Checks recorded requests and replies for consistency, for the built-in workload, the simulation and the chaos tests.

The checkers do no I/O. A write without a clear answer may take effect at any later time, or never. Start at `history`.
"""
