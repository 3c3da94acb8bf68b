"""The storage node: the service that hosts replicas of partitions, each a member of a Raft group.

A node has one write-ahead log for all its replicas, and one store for each full replica. A write is acknowledged only
once a majority of its partition's voters have flushed it to their logs. Stores follow the log, and can be rebuilt from
it and a snapshot.

Start at `node.py`, which wires the parts together. A write passes through `requests.py`, `serving/`, `state/`,
`replicas/`, `log/` and `storage/`; docs/developing/architecture.md follows one step by step.
"""
