"""Auto-admin, the control plane: it owns the catalog, places and heals partitions, and writes the archive.

It runs as one or three members, of which only the leader acts. No item request passes through it. Catalog changes are
computed from the current catalog, executed one at a time, and published only once they are durable on a majority of the
members.

Read service.py first, which wires the parts together, and then executor.py, which commits the changes.
"""
