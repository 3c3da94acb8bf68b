"""Takes, sends and installs snapshots: durable copies of a store, used to trim the log and to rebuild replicas.

Stores are not synced as they are written, so a replica's durable state is its snapshot plus the log after it. Hence a
snapshot is on the disk before the log records it, and the log records it before any entry or older snapshot that it
replaces is deleted. A node copies or replaces one store at a time.

Start at `keeper.py`, which schedules the work. `source.py` and `installer.py` are the two ends of a transfer,
in which a large store's own file takes the place of a snapshot (`file_source.py`).
"""
