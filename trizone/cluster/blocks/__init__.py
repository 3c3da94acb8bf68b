"""Fills new tables and indexes with sorted blocks of rows: the one loader of restores, imports and backfills.

Read `loader.py` first. `sorter.py` puts rows in order, with temporary files from `scratch.py`. A block needs no
operation ids: repeating it changes nothing, and a *fence* keeps a late one from undoing newer writes
(`storagenode/state/blocks.py`).
"""
