"""What a partition's leader does about the tables that nodes blame for their crowded disks (`space/growth.py`).

A table is *stopped* in a partition if the nodes that do not blame it are no majority, there or in a partition of one of
its global indexes. It then takes no growing writes. A dead node's last verdict counts for that, since it is no part of
a majority with room. Only a table that a live node blames gives up a *backlog*: the changes that wait for a reader.
"""

from collections.abc import Collection, Iterable
from typing import Final

from trizone.cluster import ledger
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.requests.call import SHORT_OF_SPACE
from trizone.cluster.wire.common_pb2 import Refusal
from trizone.dynamo.table import Table
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.peers import is_live
from trizone.storagenode.space.admission import quorum_has_room

_ADD_SPACE: Final = "enlarge the disks, or add nodes"


class Blame:
    """Combines the verdicts of this node and its peers."""

    def __init__(self, parts: NodeParts) -> None:
        self._clock = parts.clock
        self._node = parts.identity.node
        self._peers = parts.peers
        self._by_node = parts.peers.blamed.by_node
        self._space = parts.space
        self._topology = parts.topology
        self._seen: tuple[Topology, int] | None = None  # the catalog and the verdicts that `_indexes` rests on
        self._indexes: dict[int, list[int]] = {}  # table → the nodes that stop one of its indexes

    def is_blamed(self, hosted: HostedReplica) -> bool:
        """Return whether one of the partition's live nodes blames its table."""
        return bool(self._by_node and self._blaming(hosted.table_id, self._live_nodes(hosted)))

    def must_yield(self, hosted: HostedReplica) -> bool:
        """Return whether the table must give up what it can, because it `is_blamed`.

        So it must if a live node is down to its last reserve, and blames no table for that.
        """
        short = self._peers.short_nodes | ({self._node} if self._space.short else set())
        short -= self._by_node.keys()
        return self.is_blamed(hosted) or bool(short and short.intersection(self._live_nodes(hosted)))

    def _live_nodes(self, hosted: HostedReplica) -> list[int]:
        nodes = map(hosted.node_of, hosted.replica.voters)
        return [node for node in nodes if node == self._node or is_live(self._peers, self._clock.boottime(), node)]

    def stops(self, hosted: HostedReplica) -> bool:
        """Return whether the partition's table is stopped."""
        schema = hosted.partition.schema
        return bool(self._by_node) and schema is not None and bool(self._stopping_nodes(hosted, schema))

    def refusal(self, hosted: HostedReplica, *, uses_ledger: bool) -> Refusal | None:
        """Return the refusal for this partition's growing writes, or None. The ledger grows by all transactions."""
        topology, schema = self._topology(), hosted.partition.schema
        if schema is None:
            return None
        if nodes := self._stopping_nodes(hosted, schema):
            table = topology.table(schema.index_of) or schema
            return self._refusal(f"Table {table.name or table.internal} fills", nodes, _remedy(table))
        records = topology.internal_table(ledger.PURPOSE) if uses_ledger else None
        if records is not None and (nodes := self._stopping_any(records.id, [records.id])):
            return self._refusal("The records of transactions fill", nodes, f"Wait until they expire, {_ADD_SPACE}")
        return None

    def _refusal(self, subject: str, nodes: Iterable[int], remedy: str) -> Refusal:
        topology = self._topology()
        *others, last = sorted(place.name if (place := topology.node(node)) else str(node) for node in nodes)
        names = f"{', '.join(others)} and {last}" if others else last
        detail = f"{SHORT_OF_SPACE}. {subject} the disks of {names}. {remedy}."
        return Refusal(reason=Refusal.DISK_FULL, detail=detail)

    def _stopping_nodes(self, hosted: HostedReplica, schema: Table) -> list[int]:
        owner = schema.index_of or schema.id
        nodes = self._blaming(owner, map(hosted.node_of, hosted.replica.voters))
        if nodes and not quorum_has_room(hosted.replica.membership, lambda voter: hosted.node_of(voter) not in nodes):
            return nodes
        return self._stopping_any(owner, [index.table for index in schema.derived_indexes])

    def _stopping_any(self, owner: int, tables: Collection[int]) -> list[int]:
        """Return the nodes that blame `owner` and are a majority in some partition of these tables."""
        if not tables:
            return []
        topology = self._topology()
        if self._seen is None or self._seen[0] is not topology or self._seen[1] != self._peers.blamed.changes:
            self._seen, self._indexes = (topology, self._peers.blamed.changes), {}
        if owner not in self._indexes:
            self._indexes[owner] = []
            for partition in (each for table in tables for each in topology.partitions_of(table)):
                nodes = self._blaming(owner, (place.node for place in partition.replicas))
                if 2 * len(nodes) >= len(partition.replicas):
                    self._indexes[owner] = nodes
        return self._indexes[owner]

    def _blaming(self, table: int, nodes: Iterable[int]) -> list[int]:
        return [node for node in nodes if table in self._by_node.get(node, ())]


def _remedy(table: Table) -> str:
    if table.internal:
        return _ADD_SPACE.capitalize()
    # Another region's deletes wait behind its refused puts.
    delete = "Delete items in this region" if table.replicas and not table.journal else "Delete items or the table"
    if table.streams:
        stream = f"free its stream with trizone table discard-stream {table.name}"
        stream += "" if any(each.disabled for each in table.streams) else " --enabled"
        return f"{delete}, {stream}, {_ADD_SPACE}"
    return f"{delete}, {_ADD_SPACE}"
