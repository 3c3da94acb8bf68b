"""Trims the node's log, which all its partitions share.

A replica's durable state is its store's checkpoint plus the log after it. So a checkpoint is on the disk before the log
records it, and the log records it before any entry that it covers is deleted.

Start at `trimming.py`, whose loop runs the other parts. `rules.py` says what must be kept.
"""
