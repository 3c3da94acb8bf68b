"""The commands in a partition's log, and their encodings."""
