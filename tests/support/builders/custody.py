"""Builds the custody of stores that belong to no running node."""

from tests.support.simulated.disk import SimulatedDisk
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.starting import review_stores
from trizone.storagenode.storage.custody import Custody


def start_on(stores, stop, disk=None, data="data"):
    """Treat the stores as a start after this stop does, beside an empty log. Return their custody."""
    own = SimulatedDisk()
    log, recovered = NodeLog.open(own, "data/log", machine_crashed=False, segment_bytes=64 << 10)
    custody = Custody(stores, log)
    review_stores(disk or own, str(data), stop, recovered, stores, custody)
    return custody
