"""Splits a partition while it serves. docs/developing/splits.md describes the protocol.

Each replica of the *parent* partition copies its rows into two stores, one for each *child*. The leader then logs a
SEAL entry, which closes the parent and starts the children. Once they are durable, the parent deletes its items.

Start at `coordinator.py`, the leader's part, and then read `participant.py`, which every replica runs.
"""
