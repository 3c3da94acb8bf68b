"""Writes and maintains the archive, which holds backups and recovery windows, while this member leads.

Objects never change once they are written. One task per table changes that table's folder, under the leader's claim
(claim.py). A cluster that finds another copy's claim there stops writing, and forks a new folder.

Read table_archiver.py first. `trizone.cluster.archive` defines the format and has the readers.
"""
