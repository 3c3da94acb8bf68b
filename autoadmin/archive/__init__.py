"""Writes and maintains the archive while this member leads."""
