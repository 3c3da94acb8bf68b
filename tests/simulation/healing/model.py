"""Says which item each key must have in the end: that of the last client's write which some region's disks still know.

Only a client's call makes a version. So a version counts if its stamp lies within a call that writes this key in this
region. Whatever the service writes later by itself, such as an expiry or the commit of an abandoned transaction, must
reuse such a version. If it makes a new one and that wins, the regions end with another item than the model.
"""

import asyncio
from collections import defaultdict
from contextlib import contextmanager
from dataclasses import dataclass
from math import inf

from tests.simulation.harness.linked_regions import TABLE
from tests.support.simulated.process import current_process
from trizone.dynamo import codec
from trizone.dynamo.regions import Version, region_of
from trizone.storagenode.storage import layout

CLOCKS_DIFFER_S = 0.1
ABANDONED_S = 60.0
"""A call without a clear answer may still be evaluated so much later, unless its region stops."""


@dataclass
class _Call:
    """The wall times between which a call may have read its items."""

    began: float
    ended: float = inf


class LastWriters:
    """`known` has, by region and row key, the last client's version and its body, which is empty for a delete.

    It is copied and restored with the region's disks, and forgets no tombstone.
    """

    def __init__(self):
        self.known = {}
        self.last_deletes = {}  # including those that a rollback has lost
        self._calls = defaultdict(lambda: defaultdict(list))  # by region and row key
        self._wall_at_zero = 0.0

    def set_time(self, wall):
        self._wall_at_zero = wall - asyncio.get_running_loop().time()

    def _now(self):
        return self._wall_at_zero + asyncio.get_running_loop().time()

    @contextmanager
    def call(self, region, keys):
        """Record that a client writes these row keys within the block. It gets a function to call after an answer."""
        call, answers = _Call(self._now()), []
        for key in keys:
            self._calls[region][key].append(call)
        yield lambda: answers.append(True)
        call.ended = min(call.ended, self._now() + (0 if answers else ABANDONED_S))

    def stopped(self, region):
        """Record that all of a region's processes have ended, and with them its calls."""
        for calls in self._calls[region].values():
            for call in calls:
                call.ended = min(call.ended, self._now())

    def applied(self, table, batch):
        """Take note of what a replica of the running process has applied."""
        if table is None or table.name != TABLE:
            return
        known = self.known.setdefault(current_process().name.partition(".")[0], {})
        for key, item in batch.items.items():
            stored = item or batch.rows.get(layout.tombstone_key(key))
            if stored is None:  # a replay has applied a delete together with the end of its tombstone
                continue
            header = codec.header_of(stored)
            version = Version(header.stamp, region_of(table, header.origin))
            if not self._is_of_client(key, version):
                continue
            if not item and not header.origin and not header.flags & codec.WRITTEN_BY_SERVICE:
                self.last_deletes[key] = max(version, self.last_deletes.get(key, version))
            if key not in known or known[key][0] < version:
                known[key] = version, codec.body_of(stored)

    def _is_of_client(self, key, version):
        time = codec.stamp_milliseconds(version.stamp) / 1000
        calls = self._calls[version.region][key]
        return any(call.began - CLOCKS_DIFFER_S <= time <= call.ended + CLOCKS_DIFFER_S for call in calls)

    def last_writes(self):
        """A tombstone of the service has the version of the item that it removes. Here the item wins, by its body."""
        last = {}
        for known in self.known.values():
            for key, write in known.items():
                last[key] = max(write, last.get(key, write))
        return last
