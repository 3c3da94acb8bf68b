"""The stream consumer: it delivers a mapping's records at least once, and in order for each item.

It runs in a router or in a user's process. Only the holder of the mapping's lease delivers and saves checkpoints, and a
checkpoint passes a record only once that is handled, filtered out or stored as a failure.

Read consumer.py first. `trizone.dynamo.triggers` has the rules that need no I/O.
"""
