"""The names of the files in which a data directory records the loading of its seed.

A *seed* is the initial data that `trizone up` loads. `seeding` writes these files, and the launcher reads them too.
"""

DONE_FILE = "seeded"
"""Exists once a seed is completely loaded."""
BEGUN_FILE = "seeding.json"
"""Lists the tables that an unfinished seed has changed, so that the next start can undo it."""
SERVED_FILE = "seeding-served.json"
"""Replaces `BEGUN_FILE` after a start without a seed: clients may have written to its tables, so none is deleted."""
