"""Recovers a lost or outdated catalog from the copies that storage nodes hold.

Copies come only from auto-admin, so a node whose copy has changes that the catalog lacks, a *rival*, shows that
auto-admin has lost them. Only a leader that hears a majority concludes this, because a deposed one also sees newer
copies. Adoption is an ordinary catalog change, so a deposed leader cannot commit it, and exactly one copy wins.

Invariants:
- A rival gets no catalog, so it keeps its copy until that is adopted or an operator gives it up.
- Without an order, a copy is adopted only once every node that it lists in two zones has answered. Table changes are
  refused meanwhile.
- If both the catalog and the copy have changed since they parted, two whole zones must be rivals. Fewer are left out
  of the cluster's plans, and the status asks for an order.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager

from google.protobuf.message import DecodeError

from trizone.autoadmin.catalog import histories
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.histories import Winner
from trizone.autoadmin.consensus.member import LeadershipLost, NotLeader
from trizone.autoadmin.executor import Control, Make
from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.topology import Topology, UpdateRefused
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.wire import common_pb2, node_pb2
from trizone.dynamo.errors import ApiError, internal, validation

WAIT_SECONDS = 5.0
"""How long the third zone is waited for."""
NAMED_MAX = 10
CALL_TIMEOUT_S = 2.0
NOT_ADOPTED = "Auto-admin lost its catalog and is about to take over the storage nodes' copy. See `trizone status`."

_log = logging.getLogger(__name__)


class Adoption:
    """Watches for copies newer than the catalog, and adopts the newest.

    `control.view` has the nodes' reports. Catalogs are compared by `at`, their (epoch, version).
    """

    def __init__(self, control: Control, transport: Transport) -> None:
        self._control = control
        self._transport = transport
        self._since: float | None = None  # when the loss was noticed
        self._turn = asyncio.Lock()
        self._rivals: dict[int, node_pb2.Report] = {}  # by node id, as long as its session lasts
        self._copies: dict[int, Topology] = {}  # by node id
        self._conflicts: set[int] = set()  # the nodes whose copy would undo changes of the catalog
        self._spare: set[int] = set()  # the nodes whose copy has nothing that the catalog needs
        self._logged: list[str] = []
        self.on_overdue: Callable[[], None] = lambda: None
        control.awaits_adoption = lambda: self.needed

    @property
    def needed(self) -> bool:
        """Whether a node's copy may replace the catalog: then the catalog must not be changed."""
        return not self._conflicts.issuperset(self._rivals)

    @property
    def is_overdue(self) -> bool:
        """Whether a needed adoption takes so long that routers are better served by the nodes' copies."""
        return self.needed and self._since is not None and self._control.now() - self._since > WAIT_SECONDS

    def heard(self, report: node_pb2.Report) -> None:
        """Note which copy a node holds."""
        if not self.is_foreign(report) and is_lacked(self._control.topology, report):
            self._rivals[report.node.node] = report
        else:
            self.lost(report.node.node)

    def is_foreign(self, report: node_pb2.Report) -> bool:
        """Return whether the node holds another history. It has then connected while the catalog was still blank."""
        own = self._control.topology
        return own.is_founded and report.history not in ("", own.history.id)

    def lost(self, node: int) -> None:
        """Note that a node is no rival any more. Its copy stays a candidate while there are others."""
        self._rivals.pop(node, None)
        if not self._rivals:
            self.forget()

    def is_rival(self, node: int) -> bool:
        """Return whether the node must keep its copy."""
        return node in self._rivals

    def is_left_out(self, node: int) -> bool:
        """Return whether the node is a rival that the cluster goes on without."""
        return node in self._rivals and node in self._conflicts

    def problems(self) -> list[str]:
        """Say what adoption waits for, and what an operator can do."""
        found = []
        if left_out := [self._rivals[node].node.name for node in self._conflicts & self._rivals.keys()]:
            found.append(
                f"The catalog on {listed(left_out)} has changes that auto-admin's lacks, and the reverse. Such a node "
                "keeps its copy, and learns of no new table. Choose the copy of any node with "
                "`trizone node adopt NODE --unsafe`, which gives up the other's changes."
            )
        if self.needed and (node := self._best()) is not None:
            copy = self._copies[node]
            if node not in self._spare and (missing := histories.awaited(copy, self._answered())):
                holder = copy.nodes[node].name if node in copy.nodes else node
                found.append(
                    "Auto-admin has lost its catalog, and adopts the newest copy once all storage nodes of two zones "
                    f"have answered. It waits for {listed([place.name for place in missing])}. If their disks are "
                    "lost, name them to `trizone cluster recover`. To go on while they are down, run "
                    f"`trizone node adopt {holder} --unsafe`, which gives up what only they knew."
                )
        elif self.needed:
            names = listed([report.node.name for report in self._rivals.values()])
            found.append(f"Auto-admin has lost its catalog, and waits until it can fetch the copy on {names}.")
        return found

    def check(self) -> None:
        """Raise unless the catalog may change: NotLeader if this member may have been replaced, else ApiError."""
        if self.needed:
            if not self._control.hears_majority:
                raise NotLeader
            raise internal(NOT_ADOPTED)

    @contextmanager
    def checked_call(self, cluster_id: str, failure: str) -> Iterator[None]:
        """Check that a caller of the cluster `cluster_id` may change the catalog now, and then run the block.

        Raises only ApiError, NotLeader and LeadershipLost. Any other error is logged with the text `failure`.
        """
        if cluster_id != (own := self._control.topology.cluster_id):
            raise internal(f"This auto-admin is of cluster {own}, not of {cluster_id}.")
        try:
            self.check()
            yield
        except ApiError, NotLeader, LeadershipLost:
            raise
        except OSError as error:  # such as a full disk
            _log.error("%s: %s", failure, error)
            raise internal() from None
        except Exception:
            _log.exception("%s", failure)
            raise internal() from None

    def forget(self) -> None:
        """Reset the state, as after losing leadership."""
        self._rivals.clear()
        self._copies.clear()
        self._conflicts.clear()
        self._spare.clear()
        self._since = None

    async def consider(self) -> None:
        """Adopt a copy if one is needed and all awaited nodes have reported. Called after each report."""
        if self._turn.locked() or not self._rivals or not self._control.hears_majority:
            return
        async with self._turn:
            await self._collect()
            if self._is_due():
                await self._replace(self._chosen)
                return
            if self.is_overdue:
                self.on_overdue()
            if (problems := self.problems()) != self._logged:
                self._logged = problems
                for problem in problems:
                    _log.warning("%s", problem)

    async def order(self, name: str) -> None:
        """Continue with the copy of the node of this name or id, and give up all others. Raises ApiError."""
        async with self._turn:
            if not self._rivals:
                raise validation("No node holds a catalog that auto-admin lacks, so nothing was changed.")
            await self._collect()
            reports = {node: seen.report for node, seen in self._control.view.nodes.items()} | self._rivals
            named = [node for node, report in reports.items() if name in (report.node.name, str(node))]
            if len(named) != 1:
                known = listed([f"{report.node.name} (id {node})" for node, report in reports.items()])
                raise validation(f"{name!r} does not name exactly one running node. Start it, or choose from {known}.")
            own = self._control.topology
            chosen = self._copies.get(named[0]) if named[0] in self._rivals else own
            if chosen is None:
                raise validation(f"Node {name} does not send its copy of the catalog, so nothing was changed.")
            if chosen is own and not own.history.id:
                raise validation(f"Node {name} holds no catalog with tables, so nothing was changed.")
            given_up = list(self._copies.values())
            await self._replace(lambda newest: (newest if chosen is own else chosen, given_up))

    async def _collect(self) -> None:
        """Fetch the rivals' copies, and leave out the nodes whose copy conflicts with the catalog."""
        if self._since is None:
            self._since = self._control.now()
            _log.error("storage nodes hold a newer catalog than auto-admin: its state was lost")
        tried: set[int] = set()
        while wanted := [each.node for node, each in self._rivals.items() if node not in tried and self._lacks(node)]:
            tried.update(place.node for place in wanted)  # others may report meanwhile
            fetches = (fetch_copy(self._transport, self._control.topology.cluster_id, place) for place in wanted)
            for place, copy in zip(wanted, await asyncio.gather(*fetches), strict=True):
                if copy is not None and place.node in self._rivals:
                    self._copies[place.node] = copy
                    self._choose(place.node)

    def _lacks(self, node: int) -> bool:
        return node not in self._copies or self._copies[node].at < _at(self._rivals[node])

    def _choose(self, node: int) -> Winner:
        """Choose between the catalog and a node's copy. If that fails, leave the node out."""
        choice = histories.choose(self._control.topology, self._copies[node])
        self._spare.discard(node)
        if choice is Winner.OWN:
            self._spare.add(node)
        elif choice is Winner.NEITHER:
            self._conflicts.add(node)
            self._control.lost(node)
        return choice

    def _answered(self) -> set[int]:
        """Return the nodes whose copy is known: it was fetched, or the catalog covers it."""
        view = self._control.view
        covered = {
            node for node, seen in view.nodes.items() if seen.report.catalog_version and node not in self._rivals
        }
        return covered.union(self._copies, self._control.topology.former_nodes)

    def _is_outvoted(self, node: int) -> bool:
        """Return whether the node's copy conflicts with the catalog, and less than two zones are rivals."""
        return node in self._conflicts and bool(histories.awaited(self._copies[node], self._copies))

    def _best(self) -> int | None:
        """Return the node with the newest copy that may be adopted. A blank one comes last."""
        copies = {node: copy for node, copy in self._copies.items() if not self._is_outvoted(node)}
        return max(copies, key=lambda node: (bool(copies[node].history.id), copies[node].at), default=None)

    def _is_due(self) -> bool:
        if (node := self._best()) is None or self._since is None:
            return False
        if node in self._spare:
            return True
        copy, answered = self._copies[node], self._answered()
        has_waited = self._control.now() - self._since >= WAIT_SECONDS
        return answered.issuperset(copy.nodes) or (has_waited and not histories.awaited(copy, answered))

    def _chosen(self, own: Topology) -> tuple[Topology, list[Topology]] | None:
        if (node := self._best()) is None or not self._is_due():
            return None
        copy = self._copies[node]
        if self._choose(node) is Winner.OWN:
            return own, [copy]
        return (copy, []) if self._best() == node and self._is_due() else None

    async def _replace(self, choose: Callable[[Topology], tuple[Topology, list[Topology]] | None]) -> None:
        """Commit the catalog that `choose` returns for the newest one, along with the copies that it gives up."""

        def make(catalog: Catalog) -> CatalogChange | None:
            chosen = choose(catalog.topology)
            return None if chosen is None else histories.replaced_by(catalog, *chosen, self._control.run_id)

        await self._commit(make)

    async def take_over(self, make: Make) -> None:
        """Commit the whole catalog with which a recovery continues, without waiting for any node."""
        async with self._turn:
            await self._commit(make)

    async def _commit(self, make: Make) -> None:
        epoch = self._control.topology.epoch
        topology = await self._control.change(make)
        if topology.epoch != epoch:
            _log.warning("adopted a copy of the catalog as version %d.%d", *topology.at)
            reports = list(self._rivals.values())
            self.forget()
            for report in reports:
                self.heard(report)
                if self.is_foreign(report):
                    self._control.lost(report.node.node)
            self._control.announce()  # the former rivals get it now


def is_lacked(own: Topology, report: node_pb2.Report) -> bool:
    """Return whether the reporting node's copy of the catalog has changes that `own` lacks."""
    return histories.lacks(own, report.history if report.HasField("history") else None, report.branch, _at(report))


async def fetch_copy(transport: Transport, cluster_id: str, place: common_pb2.NodeRecord) -> Topology | None:
    """Return a node's copy of the catalog, or None if it sends none."""
    request = node_pb2.CatalogRequest(cluster_id=cluster_id).SerializeToString()
    try:
        answer = await transport.call(place.address, "Node/Catalog", request, CALL_TIMEOUT_S, Envelope(place.node))
        update = update_from_wire(common_pb2.CatalogUpdate.FromString(answer))
        return Topology(cluster_id).with_update(update)
    except (TransportError, DecodeError, UpdateRefused, ValueError) as error:
        _log.warning("the copy of the catalog at %s could not be had: %s", place.address, error)
        return None


def _at(report: node_pb2.Report) -> tuple[int, int]:
    return report.catalog_epoch, report.catalog_version


def listed(names: Collection[str]) -> str:
    """Return the first names in order, and the number of the others."""
    more = f" and {len(names) - NAMED_MAX:,} more" if len(names) > NAMED_MAX else ""
    return ", ".join(sorted(names)[:NAMED_MAX]) + more
