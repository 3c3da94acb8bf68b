"""The archive of backups and point-in-time recovery: its format, its catalog records, and its readers."""
