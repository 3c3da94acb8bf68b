"""Replaces a replica's store: builds another, checks that it is still wanted, swaps it in, and resumes.

Invariants:
- The new store is a generation in a folder of its own. The former one stays on the disk until that has a durable
  checkpoint and is chosen (`storage/generations.py`).
- Nothing runs between the last check and the swap, and the swap touches no file. Only a peer's copy waits there, for a
  flush of the log, and no other replacement can overtake it then.
- The replica's log continues the new store.
- Whatever the outcome, the store that is not in use is closed, and deleted once nothing needs it.

Read `causes.py` first, the table of all that differs between the causes, and then `replacer.py`. `state.py` says what
is happening to one store, and `sources.py` which peer to ask. `live_copy.py` fills a new store from the present one.
"""
