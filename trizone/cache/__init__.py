"""The cache that DAX clients use: one process that speaks their protocol and calls a router like any client.

Invariants:

- It stores nothing durable and has no secret but its own. A router keeps the lists of attribute names, and authorizes
  the clients.
- A write goes to the table, then to the item cache, and is then answered. No write touches the query cache.
- Strongly consistent reads and read transactions bypass both caches.

Read `service.py` first, then `cache.py`, `reads.py` and `writes.py`. `wire/` has the protocol.
"""
