"""The router's side of backups: it finds and describes them, and restores or exports tables from the archive.

Invariants:

- Auto-admin writes the archive. This package only reads it.
- A restore is a job that fills a new table and resumes from its checkpoint. The table opens only when it is complete,
  and a failed restore deletes it.

Read `restores.py` first, then `restore_job.py`.
"""
