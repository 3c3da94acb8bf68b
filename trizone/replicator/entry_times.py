"""Provides the timestamp with which a replicator records that a region has joined or left a global table.

The table has one such *entry* per region. When regions disagree, the entry with the later timestamp wins, so a wrong
clock must not date one in the future.
"""

from trizone.cluster.runtime.clock import Clock, Trust


def entry_time_ms(clock: Clock) -> int:
    """Return the Unix time in milliseconds, or 0 while the clock has not been compared with the cluster's others.

    The result goes to `dynamo.regions.next_since`, which raises a 0 to just after the table's latest entry.
    """
    return 0 if clock.trust() is Trust.UNCHECKED else int(clock.wall() * 1000)
