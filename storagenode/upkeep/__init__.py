"""A node's background maintenance: abandoned transactions, time to live, scrubbing, repair and encryption.

Work that changes items is done by a partition's leader, through its log, so every replica sees the same result. A
repair replaces a store only after it has verified the new one.

Start at `upkeep.py`, which assembles the loops that the node runs.
"""
