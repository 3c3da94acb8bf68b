"""Decides when partitions split, orders the splits and records their results.

An order names two new partition ids in the parent's catalog record. The storage nodes carry it out, and the catalog
follows their reports. Only service.py does I/O.

Read service.py first, and then triggers.py, orders.py and outcomes.py. docs/developing/splits.md has the protocol.
"""
