"""Lets a node's LMDB files take space on its simulated disk."""

import os
from contextlib import suppress

from tests.simulation.harness.stores import WatchedStores
from trizone.storagenode.core.store_errors import StoreFull
from trizone.storagenode.storage import layout


def charge_stores(member):
    """From its next life on, the node's stores count against the disk's capacity, and its faults strike their growth.

    Every write needs room for its rows, as in an LMDB environment without free pages.
    """
    disk, own_bytes = member.disk, member.disk._used

    def claim(path, size):
        if disk.fault is not None and (error := disk.fault("allocate", str(path))) is not None:
            raise error
        disk.claim(size)

    class ChargedStores(WatchedStores):
        def _watched(self, store, partition, replica):
            write = store.write

            def charged(batch):
                try:
                    claim(self._path(partition, replica), sum(len(k) + len(v or b"") for k, v in layout.rows(batch)))
                except OSError as error:
                    raise StoreFull(str(error)) from error
                write(batch)

            store.write = charged
            return super()._watched(store, partition, replica)

    disk._used = lambda: own_bytes() + _bytes_in(member.folder)
    member.store_disk.before_growth = claim
    member.stores_class = ChargedStores


def _bytes_in(folder):
    size = 0
    for at, _, names in os.walk(folder):
        for name in names:
            with suppress(FileNotFoundError):
                size += os.stat(f"{at}/{name}").st_size
    return size
