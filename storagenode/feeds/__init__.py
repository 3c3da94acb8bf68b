"""Delivers a partition's change rows to global indexes, other regions and the archive, and trims its streams.

Feeds run only on a partition's leader. Each item's changes are delivered in order and at least once, also across leader
changes and splits. Progress is checkpointed in the partition's log, and a change row stays until every reader has
passed it.

Start at `feed.py`, the interface of a consumer, and then read `reader_loop.py`, which drives them all.
"""
