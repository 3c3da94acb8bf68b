"""Global tables with strong consistency: one *journal* per table, a Raft log with a voter in each of three regions.

A write is evaluated in its own region, committed to the journal, and then applied to the table in every region. A
*witness* is a region that votes but has no table. Read `writer.py` first, for the path of a write. Then `host.py` and
`journal.py` show how the parts are run, and `voter.py` has the consensus.

Invariants:

- Each write was computed from the journal's previous value of its item (`admission.py`).
- Only the committed journal decides the outcome of a write, and no clock orders anything.
- Only the latest owner of a region's copy can write it (`store.py`), so two owners at once are slow but safe.
- A region that has lost its copy never votes again (`bootstrap.py`), unless a forced recovery has lost it.
- One that is known to have been restored decides no election until it has caught up (`roll_call.py`).
- A journal is trimmed only to what all three regions have applied, so only a restored one needs a refill (`refill.py`).

docs/developing/strong-regions.md explains the design.
"""
