"""`trizone table backfill`: its options in commands.py and its output in run.py. The engine is `trizone.backfill`."""
