"""The state machine of a partition: decides on requests, applies committed entries and serves reads.

It is deterministic: it knows only its store, its log entries and the arguments passed in, so replicas that have applied
the same entries hold the same items. The leader decides writes on the applied state plus the changes *in flight*, which
are proposed and not yet applied. Reads see the applied state alone.

Start at `partition.py`.
"""
