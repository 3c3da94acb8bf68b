"""Recovers a lost catalog from the newest copy that a storage node holds.

Nodes report the version of their copy. Copies come only from auto-admin, so a version above the catalog's means that
part of the catalog was lost. Only a leader with a valid lease may conclude this, because a deposed leader also sees
newer copies. It happens only if all members lose their disks, since only empty members found a group (founding.py).
Adoption is an ordinary catalog change, so exactly one copy wins.

Table changes are refused until a copy is adopted in a new epoch. A table becomes ACTIVE only when its partitions have
leaders, so two of each partition's three nodes hold a copy that includes it. Adoption therefore waits, up to a timeout,
for every node that the newest copy lists.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterator
from contextlib import contextmanager

from google.protobuf.message import DecodeError

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, adopted
from trizone.autoadmin.consensus.member import LeadershipLost, NotLeader
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.topology import Topology, UpdateRefused
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.wire import common_pb2, node_pb2
from trizone.dynamo.errors import ApiError, internal

WAIT_SECONDS = 5.0
"""How long the nodes that the newest copy names are waited for."""
CALL_TIMEOUT_S = 2.0

_log = logging.getLogger(__name__)


class Adoption:
    """Watches for copies newer than the catalog, and adopts the newest.

    `control.view` has the nodes' reports. `control.newest` says whether this member leads with a valid lease. Catalogs
    are compared by `at`, their (epoch, version).
    """

    def __init__(self, control: Control, transport: Transport) -> None:
        self._control = control
        self._transport = transport
        self._since: float | None = None  # when the loss was noticed
        self._busy = False
        self._copies: dict[int, Topology] = {}  # by node id

    @property
    def needed(self) -> bool:
        """Whether a node holds a newer copy than the catalog: then the catalog must not be changed."""
        return self._control.view.newest_copy > self._control.topology.at

    def check(self) -> None:
        """Raise unless the catalog may change: NotLeader if this member may have been replaced, else ApiError."""
        if self.needed:
            if not self._control.newest:
                raise NotLeader
            raise internal("Auto-admin lost its catalog and is about to take over the storage nodes' copy.")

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
        except (ApiError, NotLeader, LeadershipLost):
            raise
        except OSError as error:  # such as a full disk
            _log.error("%s: %s", failure, error)
            raise internal() from None
        except Exception:
            _log.exception("%s", failure)
            raise internal() from None

    def forget(self) -> None:
        """Reset the state after losing leadership."""
        self._copies.clear()
        self._since = None

    async def consider(self) -> None:
        """Adopt a copy if one is needed and all awaited nodes have reported. Called after each report."""
        if self._busy or not self.needed or not self._control.newest:
            return
        self._busy = True
        try:
            await self._collect()
            if self._complete():
                await self._adopt(max(self._copies.values(), key=lambda copy: copy.at))
        finally:
            self._busy = False

    async def _collect(self) -> None:
        """Fetch each copy that is newer than the one already fetched."""
        if self._since is None:
            self._since = self._control.now()
            _log.error(
                "storage nodes hold a newer catalog than auto-admin: its state was lost; adopting the newest copy"
            )
        own = self._control.topology.at
        nodes = {
            node: seen.report.node.address
            for node, seen in self._control.view.nodes.items()
            if seen.catalog_at > own and (node not in self._copies or self._copies[node].at < seen.catalog_at)
        }
        copies = await asyncio.gather(*(self._fetch(address) for address in nodes.values()))
        self._copies.update(
            (node, copy) for node, copy in zip(nodes, copies, strict=True) if copy is not None and copy.at > own
        )

    async def _fetch(self, address: str) -> Topology | None:
        cluster_id = self._control.topology.cluster_id
        request = node_pb2.CatalogRequest(cluster_id=cluster_id).SerializeToString()
        try:
            answer = await self._transport.call(address, "Node/Catalog", request, CALL_TIMEOUT_S)
            update = update_from_wire(common_pb2.CatalogUpdate.FromString(answer))
            return Topology(cluster_id).with_update(update)
        except (TransportError, DecodeError, UpdateRefused, ValueError) as error:
            _log.warning("the copy of the catalog at %s could not be had: %s", address, error)
            return None

    def _complete(self) -> bool:
        if not self._copies or self._since is None:
            return False
        newest = max(self._copies.values(), key=lambda copy: copy.at)
        all_here = set(newest.nodes) <= set(self._control.view.nodes)
        return all_here or self._control.now() - self._since >= WAIT_SECONDS

    async def _adopt(self, copy: Topology) -> None:
        def make(catalog: Catalog) -> CatalogChange | None:
            return adopted(copy) if copy.at > catalog.topology.at else None

        topology = await self._control.change(make)
        _log.warning("adopted catalog %d.%d as %d.%d", *copy.at, *topology.at)
        self.forget()
