"""Runs a storage node's replicas: connects Raft and the partitions' state machines to timers, peers and the log.

`trizone.replication` decides but does no I/O; this package performs its effects. All replicas of a node share one log,
one set of timers, and one link and heartbeat (*beat*) per peer node.

Invariants:
- A vote or an acknowledgement is sent only after the flush that makes it durable.
- The reply to a write is sent only after its entry is committed. The store may apply it later, but always before the
  next strong read.
- A frame for another cluster or node, or from an outdated incarnation of its sender, never reaches a replica.

Read `hosted.py` first, which is one replica, made of `raft_driver.py`, `apply_queue.py` and `lifecycle.py`.
`registry.py` opens and drops replicas, `flusher.py` writes the log, `links.py` and `peers.py` send and receive, and
`elections.py` runs the timers. `replacing/` replaces their stores. `states.py` says what a replica may do in each
state.
"""
