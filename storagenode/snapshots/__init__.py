"""Takes snapshots: durable copies of a store, used to trim the log and to rebuild that store.

Stores are not synced as they are written, so a replica's durable state is its snapshot plus the log after it. Hence a
snapshot is on the disk before the log records it, and the log records it before any entry or older snapshot that it
replaces is deleted. A node copies or replaces one store at a time.

Start at `keeper.py`, which schedules the work.
"""
