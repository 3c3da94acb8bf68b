"""Serves a request in the region for which it is signed, so that clients of several regions can share one endpoint.

Invariants:

- A request that is to be forwarded runs in its own region or nowhere, and is forwarded at most once.
- Only that region authenticates, authorizes and counts it, and only that region's faults affect it.
- Each region has its own queue, so one that hangs takes no turns from the others.

A router without other regions does not import this package. Read `routing.py` first.
"""
