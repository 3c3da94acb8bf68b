"""Creates the ledger of transactions before one needs it, since auto-admin may be down by then.

The *ledger* is an internal table that records the outcome of each transaction that spans partitions. Only auto-admin
can create tables, and transactions should not depend on it.
"""

import asyncio
import logging
from typing import Final

from trizone.autoadmin.calls.tables import Tables
from trizone.autoadmin.consensus.member import LeadershipLost, NotLeader
from trizone.autoadmin.executor import Control
from trizone.cluster import ledger
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.errors import ApiError

RETRY_S: Final = 5.0

_log = logging.getLogger(__name__)


def lacks_ledger(topology: Topology) -> bool:
    """Return whether a transaction could span two partitions, and there is no ledger to record its outcome."""
    if topology.internal_table(ledger.PURPOSE) is not None:
        return False
    # Only users' tables have a name; indexes and internal tables do not count.
    return sum(len(topology.partitions_of(id_)) for id_, each in topology.tables.items() if each.table.name) > 1


async def provide_ledger(control: Control, tables: Tables, clock: Clock) -> None:
    """Create the ledger whenever this member leads and the catalog lacks it, until cancelled."""
    changed = asyncio.Event()
    control.listen(changed.set)
    while True:
        changed.clear()
        if not (control.serving and lacks_ledger(control.topology)):
            await changed.wait()
            continue
        try:
            await tables.create_internal(ledger.ledger_table(clock.wall()))
        except (ApiError, NotLeader, LeadershipLost) as error:
            _log.debug("the ledger of transactions cannot be created yet: %s", error)
            await asyncio.sleep(RETRY_S)
