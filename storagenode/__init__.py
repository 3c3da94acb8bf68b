"""The storage node: the service that hosts replicas of partitions, each a member of a Raft group.

A node has one write-ahead log for all its replicas, and one store for each full replica. A write is acknowledged only
once a majority of its partition's voters have flushed it to their logs. Stores follow the log, and can be rebuilt from
it and a checkpoint.

The folders are layers, listed here from the lowest. Each imports only those before it.

- `core/`: the types and errors that all share.
- `log/`: the write-ahead log.
- `storage/`: the stores, their checkpoints and generations.
- `state/`: a partition's deterministic state machine.
- `connections/`: routers' streams, their queued requests and their replies.
- `vectors/`: vector searches.
- `capacity/`: capacity units and throttling.
- `space/`: disk space.
- `replicas/`: Raft, connected to timers, peers and the log.
- `impairment/`: the detection that this node works badly.
- `trimming/`: trimming the log behind the stores' checkpoints.
- `transfer/`: sending a store to a peer, and installing it.
- `splits/`: splitting partitions.
- `upkeep/`: time to live, scrubbing, repair and other maintenance.
- `feeds/`: the delivery of changes to indexes, other regions and the archive.
- `serving/`: the read and write paths.
- `control/`: reports to auto-admin, and the catalog from it.

The modules beside the folders are the highest layer: the start, the wiring, injected faults and metrics.

Start at `node.py`, and then read `assembly.py`, which wires the parts together. A write passes through `connections/`,
`serving/`, `state/`, `replicas/`, `log/` and `storage/`; docs/developing/architecture.md follows one step by step.
Modules do not explain the terms of docs/developing/terms.md and docs/using/glossary.md again.
"""
