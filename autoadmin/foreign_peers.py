"""Recognises peers that belong to another cluster."""

import logging

LOGGED_MAX = 1_000

_log = logging.getLogger(__name__)


class ForeignPeers:
    """Detects peers from another cluster. It logs each only once, because such a peer retries forever."""

    def __init__(self, cluster_id: str) -> None:
        self._own = cluster_id
        self._logged: set[tuple[str, str]] = set()

    def refuse(self, cluster_id: str, who: str) -> bool:
        """Whether the peer belongs to another cluster."""
        if cluster_id != self._own and (cluster_id, who) not in self._logged and len(self._logged) < LOGGED_MAX:
            self._logged.add((cluster_id, who))
            _log.error("%s is refused: it is of cluster %s, and this auto-admin of %s", who, cluster_id, self._own)
        return cluster_id != self._own
