"""Schedules the timers and elections of a node that hosts many replicas.

`pacing.py` limits how many elections run at once, and extends election timeouts under load. `deadlines.py` orders the
replicas' timers. Read `pacing.py` first; `storagenode/replicas/campaigns.py` uses both. `freshness.py` tells the
node which replicas are too old for eventually consistent reads.

Invariant: this code decides only when a timer fires or an election starts. It never extends a lease, so it affects
availability but not safety. The caller passes in the time.
"""
