"""The throttling policy's record in the catalog."""

from typing import Final

from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.throughput_limits import ThrottlingPolicy

POLICIES: Final = RecordKind("throttling", ThrottlingPolicy)
POLICY_ID: Final = "cluster"
DEFAULT_POLICY: Final = ThrottlingPolicy()


def policy_of(topology: Topology) -> ThrottlingPolicy:
    """The cluster's policy."""
    return POLICIES.get(topology.records, POLICY_ID) or DEFAULT_POLICY


def is_throttled(topology: Topology, table_id: int) -> bool:
    """Whether limits apply to a table. The table of a global index follows its base table."""
    table = topology.table(table_id)
    if table is not None and table.index_of:
        table = topology.table(table.index_of)
    return table is not None and policy_of(topology).applies_to(table)
