"""What Query, Scan and SearchVectors share: key ranges, targets, pages and the merging of results.

Invariants:

- A page is filled from a range of row keys, partition by partition, whether the target is a table or an index.
- A read of a global or vector index first waits, for a limited time, for the writes that this router has answered.
  `index_wait.py` does that, and is the only module here that uses the event loop.

Read `read_target.py` first, then `range_reader.py` and `pages.py`.
"""
