"""Evaluates writes on a partition's leader, and turns them into log entries and replies.

The log holds a write's outcome, so followers evaluate nothing. A retry is recognised by its operation id and gets the
earlier answer. A reply that depends on a proposed entry, even a failure, waits until that entry is committed.

Start at `pipeline.py`.
"""
