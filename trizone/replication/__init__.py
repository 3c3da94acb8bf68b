"""Raft with leader leases: the replicas of one group agree on a log of opaque entries.

Pure: no I/O, clock, own randomness or threads. The host, called the *shell*, passes messages, completed flushes and the
time to a `Replica`, and performs the `Effects` that each call returns. The storage node, auto-admin and the replicator
each have a shell.

Raft's term is called *epoch* here, its log index *position*, and leadership transfer *hand-over*. A *beat* is a
heartbeat between two nodes, shared by all their partitions.

Invariants:
- An epoch has at most one leader, and a committed entry is never replaced.
- A vote or an acknowledgement is sent only after the flush that makes it durable.
- A replica applies only entries that are committed and durable in its own log.
- A leader serves only after all older leases have expired, and reads only while its own lease is valid.

Read README.md first, then replica.py.
"""
