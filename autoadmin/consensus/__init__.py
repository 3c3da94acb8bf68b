"""Replicates the catalog among auto-admin's members, with the Raft core of `trizone.replication`.

Each log entry is one catalog change, and is applied only once a majority has it on disk. replicated_log.py is the only
writer of durable state. A member that lost its disk rejoins as a new replica.

Read member.py first.
"""
