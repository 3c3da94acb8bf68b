"""The node's write-ahead log: one sequence of batches for all of its replicas. All durability comes from it.

Start with `node_log.py`. A batch of records (`records.py`) is one frame (`frames.py`) in a segment file
(`segments.py`). `index.py` knows where each entry is, and `recovery.py` rebuilds that at a start.

These invariants are asserted, so that a bug stops the node before it damages the log:

- Batches are written once, one at a time, and in the order in which they were taken.
- A frame starts on a block boundary after the previous one, and ends within its segment.
- Segments are numbered without gaps, and only the oldest or an empty newest one is removed.
- A replica's epoch never decreases, and it votes for at most one candidate in an epoch.
- A replica's entries have consecutive positions. Once all is flushed, the index ends where the appends did.
- An entry is trimmed only if a durable checkpoint covers it.
"""
