"""Checkpoints: durable states inside a store's LMDB file, to which it returns after a power cut.

Invariant: while the disk may hold a record of a transaction, all of its pages are durable, and no write reuses them.
Read `keeping` first. docs/developing/stores.md gives the argument from LMDB's source.
"""
