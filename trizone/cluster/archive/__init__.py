"""The archive of backups and point-in-time recovery: its format, its catalog records, and its readers.

A table is stored as runs, which are objects of sorted rows from snapshots or changes, and manifests that list them.
Objects never change, and the last intact manifest counts. `trizone.autoadmin.archive` writes them.

Read manifest.py first, and then history.py, which reconstructs the items of a past time.
"""
