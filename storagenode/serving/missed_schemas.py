"""Moves the leaders that cannot serve because their node has missed a change of their table's definition.

Only a leader proposes a new definition, and it takes it from its node's catalog. If auto-admin does not reach that
node, it refuses every request of the routers that know the change. Its successor proposes the definition instead.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts

PATIENCE_MIN_S, PATIENCE_MAX_S = 3.0, 60.0
"""How long a leader waits for the catalog. This doubles with each hand-over, since no other node may have it either."""
HEARD_WITHIN_S: Final = 1.0


class _Patience(NamedTuple):
    since: float
    seconds: float


class MissedSchemas:
    """Knows since when each leader has been asked for a definition that the node's catalog lacks."""

    def __init__(self, parts: NodeParts) -> None:
        self._topology = parts.topology
        self._clock = parts.clock
        self._hand_overs = parts.hand_overs
        self._timer_scale = parts.settings.timer_scale
        self._catalog_at = (0, 0)
        self._waits: dict[int, _Patience] = {}  # by partition, while the catalog stays at `_catalog_at`

    def note(self, hosted: HostedReplica, schema_version: int) -> None:
        """Note that a request was refused for this version of the definition, and hand over if the wait is over."""
        topology, now = self._topology(), self._clock.boottime()
        table = topology.table(hosted.table_id)
        if hosted.replica.role != "leader" or table is None or table.schema_version >= schema_version:
            return
        if topology.at != self._catalog_at:
            self._catalog_at, self._waits = topology.at, {}
        wait = self._waits.setdefault(hosted.partition_id, _Patience(now, PATIENCE_MIN_S))
        if now - wait.since >= wait.seconds * self._timer_scale:
            self._waits[hosted.partition_id] = _Patience(now, min(2 * wait.seconds, PATIENCE_MAX_S))
            self._hand_overs.to_intact(hosted, HEARD_WITHIN_S * self._timer_scale)
