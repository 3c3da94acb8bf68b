"""What a process needs of its machine: clock, randomness, disk, threads and tasks. Tests replace these interfaces."""
