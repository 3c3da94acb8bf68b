"""Replaces a replica's store: builds another, checks that it is still wanted, swaps it in, and resumes.

Invariants:
- The old store stays until the new one is complete, and nothing runs between the last check and the swap. Only a
  peer's snapshot waits there for a flush or for space, and no other replacement can overtake it then.
- If the log relies on the old store's checkpoint, a snapshot must take its place first (`storage/custody.py`).
- The old store's checkpoint is durably revoked before the swap, in a thread, and no other begins in between.
- The replica's log continues the new store.
- Whatever the outcome, the store that is not in use is closed and deleted.

Read `causes.py` first, the table of all that differs between the nine causes, and then `replacer.py`. `state.py` says
what is happening to one store, and `sources.py` where a state comes from. `start.py` executes `start_plan.py`.
"""
