"""Serves the requests of routers, replicators and other nodes from this node's replicas.

Start with `dispatch.py`. It takes each request from a stream (`storagenode/connections/router_connection.py`), checks
it (`refusals.py`), and passes it to `reads.py` or `writes.py`, or a group of gets to `grouped_reads.py`. Work that
cannot finish at once waits in the stream's backlog (`storagenode/connections/backlog.py`).

This layer lies above `connections/`, `state/` and `replicas/`: it joins them, and none of them imports it.

Invariants:

- Each call gets exactly one reply while its stream is open: a result, a failure for the client, or a refusal, after
  which the router retries.
- A write is answered only once its log entry is committed. A strongly consistent read, and a write that needs no
  entry, are answered only under the leader's lease, or after a majority's confirmation (`confirmed_answers.py`).
- Damaged data is never returned.
- Requests occupy the event loop for a few milliseconds at a time, so that heartbeats are not delayed.
"""
