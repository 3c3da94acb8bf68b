"""Writes and maintains the archive, which holds backups and recovery windows, while this member leads.

Objects never change once they are written. One task per table changes that table's folder, under the leader's claim
(claim.py). A cluster that finds another copy's claim there stops writing, and forks a new folder.

Read table_archiver.py first, which is that task. archiver.py starts the tasks, and service.py connects them to the rest
of auto-admin. `trizone.cluster.archive` defines the format and has the readers.
"""
