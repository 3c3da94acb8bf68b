"""The cluster page's content, from a status and the active faults.

A partition's `table` is "TABLE" or "TABLE/INDEX", and empty for an internal table. `status.silent` has the addresses of
the processes that did not answer. A replica with the role "log" keeps only the log and no items, and a "learner" is
still catching up. An *impaired* node answers but works badly. *Auto-admin* is the control plane.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final, NamedTuple

from trizone.cluster.catalog.splits import DELETED_MARK
from trizone.cluster.faults.model import FaultStatus
from trizone.console.model.cells import (
    UNKNOWN,
    Cells,
    GridCell,
    badge,
    count_text,
    rate_text,
    share,
    size_or_unknown,
    table_link,
)
from trizone.console.model.table_view import key_label
from trizone.toolkit.client.findings import StatusFinding, abridged, findings_of
from trizone.toolkit.client.move_status import describe_moves
from trizone.toolkit.client.status_model import PartitionStatus, Status, health_of

REFRESH_S: Final = 0.5
REFRESH_PER_PARTITION_S: Final = 0.005
BUSY_UNITS: Final = 100
FINDINGS_SHOWN: Final = 12
CHIPS_MAX: Final = 32
COLOURS: Final = 8
"""console.css has this many colours for tables."""
_WORST_FIRST: Final = (
    "no majority",
    "no leader",
    "unavailable",
    "failing",
    "degraded",
    "impaired",
    "rebuilding",
    "warning",
)
_STOPPED: Final = {"kill": "killed", "freeze": "frozen"}
_CLOCK_ROLES: Final = ("router", "autoadmin", "replicator")
"""Besides storage nodes, the fault wrong-clock takes these."""


class ReplicaChip(NamedTuple):
    """The small box that stands for a replica on its node's card.

    `role` is leader, follower, joining or absent. The partitions of a table share a `colour`.
    """

    partition: int
    table: str
    role: str
    colour: int


class NodeSummary(NamedTuple):
    """The content of a storage node's card.

    `chips` show the first of its `replicas`. `load` is the units a second of the partitions that it leads.
    """

    zone: str
    state: str
    leaders: int
    replicas: int
    size_bytes: int
    load: float
    chips: tuple[ReplicaChip, ...]
    is_impaired: bool = False

    @property
    def shown_state(self) -> str:
        """`state`, unless the node is up but impaired."""
        return "impaired" if self.is_impaired and self.state == "up" else self.state


@dataclass(frozen=True)
class ClusterPicture:
    """The cluster at one moment. `faults` is None where they are not allowed.

    `steps` say what running drills are doing. The `unkillable` nodes have a supervisor other than `trizone up`.
    """

    status: Status
    faults: Sequence[FaultStatus] | None = None
    steps: Sequence[str] = ()
    unkillable: frozenset[str] = frozenset()

    @cached_property
    def nodes(self) -> dict[str, NodeSummary]:
        """The storage nodes by name."""
        hosted: defaultdict[str, list[tuple[PartitionStatus, str]]] = defaultdict(list)
        # Internal tables come last, so that the users' tables get the limited number of chips.
        for partition in sorted(self.status.partitions, key=lambda each: not each.table):
            for replica in partition.replicas:
                hosted[replica.node].append((partition, replica.role))
        stopped, nodes = stopped_nodes(self.faults), {}
        impaired = {each.node for each in self.status.impaired}
        colours = {table.name: number % COLOURS for number, table in enumerate(self.status.tables)}
        for process in (each for each in self.status.processes if each.role == "storagenode"):
            name, own = process.name, hosted[process.name]
            led = [each for each, _ in own if each.leader == name]
            chips = tuple(
                ReplicaChip(
                    each.partition, each.table, _role(role, each.leader == name), colours.get(each.base_table, 0)
                )
                for each, role in own[:CHIPS_MAX]
            )
            state = stopped.get(name, "down" if process.address in self.status.silent else "up")
            size = sum(each.size_bytes or 0 for each, role in own if role != "log")
            nodes[name] = NodeSummary(
                process.zone or "", state, len(led), len(own), size, sum(_units(led)), chips, name in impaired
            )
        return nodes

    @cached_property
    def _findings(self) -> list[StatusFinding]:
        return list(abridged(findings_of(self.status)))

    @cached_property
    def health(self) -> str:
        """The worst state among the findings, or "ok" if there are only notes."""
        states = {each.state or each.severity for each in self._findings}
        return next((each for each in _WORST_FIRST if each in states), "ok")

    @property
    def findings(self) -> list[str]:
        """A paragraph for each of the first findings, with its remedy."""
        lines = [each.line for each in self._findings[:FINDINGS_SHOWN]]
        if more := self._findings[FINDINGS_SHOWN:]:
            lines.append(f"trizone status lists {len(more):,} more findings.")
        return lines

    @property
    def moves(self) -> list[str]:
        """A sentence for each replica or leader that is moving, with the reason."""
        return list(describe_moves(self.status.moves))

    @property
    def busy(self) -> bool:
        """Whether the console would compete with real traffic."""
        return sum(_units(self.status.partitions)) >= BUSY_UNITS

    @property
    def hint(self) -> str:
        """What a drill is doing, or else what to try next."""
        if self.steps:
            return " ".join(self.steps)
        if not self.status.tables:
            return "Create a table under Tables, and its partitions appear here."
        leaders = {each.leader for each in self.status.partitions}
        if len(leaders) == 1 < len(self.status.partitions) and self.health == "ok":
            return (
                f"The leaders are gathered on {leaders.pop()}, so only its loss causes a failover. "
                "trizone up --leaders spread shares them out."
            )
        if self.faults is None:
            return "Faults are not available."
        if self.unkillable:
            return "Freeze a leader and watch another take over. Kill and Restart work only on nodes of trizone up."
        return "Kill a leader and watch another take over."

    @cached_property
    def layout(self) -> object:
        """A value to compare pictures by. It is equal for those that differ only in load and sizes."""
        partitions = [(each.partition, each.leader, each.state) for each in self.status.partitions]
        return partitions, self.status.silent, self.health, list(self.work_rows()), list(self.service_rows())

    @cached_property
    def refresh_s(self) -> float:
        """The seconds until the status should be read again.

        That costs the nodes time for each partition, so a large and busy cluster is asked less often while its
        processes answer and its tables work.
        """
        if self.status.silent or any(each.state for each in self._findings) or not self.busy:
            return REFRESH_S
        return max(REFRESH_S, REFRESH_PER_PARTITION_S * len(self.status.partitions))

    def names(self) -> dict[str, list[str]]:
        """Return the values to suggest in the dialog that adds a fault, by option."""
        return {
            "table": [each.name for each in self.status.tables],
            "index": sorted({name.partition("/")[2] for name in self.splittable()} - {""}),
            "node": list(self.nodes),
            "process": [*self.nodes, *(each.address for each in self.status.processes if each.role in _CLOCK_ROLES)],
            "peer": list(self.nodes),
            "zone": sorted({node.zone for node in self.nodes.values()}),
        }

    def splittable(self) -> list[str]:
        """The users' tables, and their global indexes as TABLE/INDEX."""
        return sorted({each.table for each in self.status.partitions if _may_split(each)})

    def totals(self) -> dict[str, str]:
        """The figures at the top."""
        partitions = self.status.partitions
        read, write = _units(partitions)
        return {
            "Nodes up": f"{sum(node.state == 'up' for node in self.nodes.values())} of {len(self.nodes)}",
            "Partitions led": f"{sum(bool(each.leader) for each in partitions):,} of {len(partitions):,}",
            "Items": count_text(sum(table.items or 0 for table in self.status.tables)),
            "Size": size_or_unknown(sum(each.size_bytes or 0 for each in partitions if each.table)),
            "Read units/s": rate_text(read),
            "Write units/s": rate_text(write),
        }

    def partitions(self, wanted: str) -> list[PartitionStatus]:
        """Those whose table or leader contains `wanted`, with unhealthy ones first and internal ones last."""
        found = [each for each in self.status.partitions if wanted.lower() in f"{each.table} {each.leader}".lower()]
        return sorted(found, key=lambda each: (bool(each.leader), each.state == "ok", not each.table))

    def partition_row(self, each: PartitionStatus) -> Cells:
        """Table, id, state, leader, followers, items, size, read and write units, and a button that splits it."""
        state = health_of(each, self.status)
        others = (replica for replica in each.replicas if replica.node != each.leader and replica.role != "unknown")
        return [
            *(table_link(each.table), str(each.partition)),
            badge("splitting" if each.splitting and state == "ok" else state),
            *(each.leader or UNKNOWN, GridCell(", ".join(replica.node for replica in others), "followers")),
            *(count_text(each.items), size_or_unknown(each.size_bytes)),
            *(rate_text(each.read_units), rate_text(each.write_units)),
            GridCell("Split", action=f"{each.partition} {each.table}") if _may_split(each) else "",
        ]

    @cached_property
    def events(self) -> list[tuple[float, str]]:
        """The Unix time and the text of failures, elections and ended jobs, newest first."""
        ended = (job for job in self.status.jobs.values() if not job.running)
        jobs = [(job.ended, f"{job.kind.capitalize()} {job.state.lower()}: {job.subject}") for job in ended]
        return sorted([*self.status.events, *jobs], key=lambda each: each[0])[::-1]

    def work_rows(self) -> Iterator[Cells]:
        """The running drills, jobs, moves and repairs, and the active faults."""
        for step in self.steps:
            yield [badge("drill"), GridCell(step, "wrapped"), ""]
        for work in self.status.work:
            text = " · ".join(filter(None, (work.subject, work.outlook, work.note)))
            yield [badge(work.kind), text, share(work.progress)]
        for each in self.status.partitions:
            if each.state == "rebuilding":
                kind = "move" if all(self._is_up(replica.node) for replica in each.replicas) else "repair"
                places = ", ".join(f"{replica.node} ({replica.role})" for replica in each.replicas)
                yield [badge(kind), f"{each.table or 'internal'}, partition {each.partition}", places]
        for fault in self.faults or ():
            left = (
                "until cleared" if fault.seconds_left is None else f"ends within {fault.seconds_left // 60 + 1:g} min"
            )
            yield [badge("fault"), GridCell(str(fault.fault), "wrapped"), left]

    def _is_up(self, node: str) -> bool:
        return node in self.nodes and self.nodes[node].state == "up"

    def service_rows(self) -> Iterator[Cells]:
        """The routers and auto-admins."""
        roles = {admin.name: admin.role for admin in self.status.auto_admins}
        for each in self.status.processes:
            if each.role != "storagenode":
                state = "down" if each.address in self.status.silent else roles.get(each.name, "up")
                yield ["auto-admin" if each.role == "autoadmin" else each.role, each.address, badge(state)]

    @cached_property
    def table_rows(self) -> dict[str, Cells]:
        """By name: name, state, key, encryption, indexes, partitions, items, size, read and write units."""
        partitions = defaultdict(list)
        for partition in self.status.partitions:
            partitions[partition.base_table].append(partition)
        return {
            each.name: [
                *(table_link(each.name), badge(each.status), GridCell(key_label(each.key), "wrapped short")),
                GridCell("off", "muted") if each.encryption == "off" else badge(each.encryption),
                *map(count_text, (len(each.indexes), len(partitions[each.name]), each.items)),
                size_or_unknown(each.size_bytes),
                *map(rate_text, _units(partitions[each.name])),
            ]
            for each in self.status.tables
        }


def stopped_nodes(faults: Sequence[FaultStatus] | None) -> dict[str, str]:
    """The nodes that are "killed" or "frozen" by a fault."""
    return {each.fault.node or "": _STOPPED[each.fault.kind] for each in faults or () if each.fault.kind in _STOPPED}


def _may_split(partition: PartitionStatus) -> bool:
    return bool(partition.table) and not partition.table.endswith(DELETED_MARK)


def _role(reported: str, leads: bool) -> str:
    return (
        "leader" if leads else {"unknown": "absent", "learner": "joining", "log": "joining"}.get(reported, "follower")
    )


def _units(partitions: Sequence[PartitionStatus]) -> tuple[float, float]:
    """Return the total read units and write units a second."""
    return sum(each.read_units or 0 for each in partitions), sum(each.write_units or 0 for each in partitions)
