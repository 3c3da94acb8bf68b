"""Coordinates write and read transactions.

Invariants:

- A write transaction within one partition is decided there. Across partitions it runs two-phase commit, and is
  committed exactly when its row in the ledger, an internal table, says so.
- No partition is notified of a commit before that row is durable.
- Only an attempt's own coordinator commits it. If that dies, transaction recovery resolves the attempt from the ledger.

Read `coordinator.py` first. `requests.py` has its decisions, and `reads.py` runs TransactGetItems.
"""
