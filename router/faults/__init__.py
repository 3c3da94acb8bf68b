"""Injects faults into requests, and serves the route that sets them.

Invariants:

- Auto-admin's fault controller owns the faults and counts their hits. A router only follows its state.
- Faults apply after authorization and validation, and produce ordinary plans, so their responses are counted and logged
  like real ones.
- While no fault is active, the gateway only tests one flag.

Read `api.py` first, then `injection.py`.
"""
