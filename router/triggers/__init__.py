"""Runs triggers and Kinesis destinations: the router as the host of stream consumers (`trizone/cluster/consumer/`).

Invariants:

- A mapping, which sends a stream to a function, is a catalog record. Its progress is a row in an internal table,
  written before the mapping exists and deleted after it.
- Every router that can deliver a mapping keeps a consumer for it, and a lease picks the one that delivers.

Read `service.py` first, then `runner.py` and `host.py`.
"""
