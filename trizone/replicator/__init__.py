"""The replicator: the service that connects this region's global tables with their replicas in other regions.

A region is a whole cluster. Read `service.py` first, which assembles the parts:

- `membership.py`, with `exchange.py`, `shared_settings.py` and `tombstones.py`, keeps table definitions in step.
- `link.py` sends a partition's changes to another region, where `apply.py` writes them.
- `compare.py` finds and repairs differences, and `horizon.py` deletes the tombstones of items.
- `attesting.py` notices a region that went back. `refills.py` heals such a link, or one with a gap, by a comparison.
  `copied_tables.py` ends the wait of a region whose files are copies.
- `strong/` takes the place of the last three groups for tables with strong consistency.

Invariants:

- A replicator stores nothing itself, and every step may be repeated, so any number of them may run or crash.
- A region's cursor moves past a change only after the change is durable in that region.
- In the eventual mode the write with the greater `(stamp, region)` wins, so all regions converge on the same items.
- An item's tombstone stays until no older write can arrive, or until its links to absent regions are marked.
- An item is removed without its tombstone, or overwritten by a restored region's refill, only after it has been saved.

docs/developing/change-feeds.md explains the design.
"""
