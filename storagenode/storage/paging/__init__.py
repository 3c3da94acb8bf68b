"""Fetches the pages of stores on threads, so that a node's event loop does not wait for its disk.

LMDB reads through a memory map, and a thread that touches a page which is not in memory stands still. So work first
tells a `Probe` which rows it will use (`probe.py`). `tree.py` follows the B-tree as far as it is in memory, and
`fetcher.py` has threads read the rest. Then the work runs as it would have anyway.

All of this is only a hint. LMDB still does every read, so a wrong guess or a damaged page changes no answer.
"""
