"""Collects the expiring certificates of routers and replicators, which the status does not ask itself. Pure."""

from collections.abc import Iterable
from typing import Final

from trizone.cluster.wire.admin_pb2 import WatchRequest
from trizone.cluster.wire.common_pb2 import ExpiringCertificate

KEPT_S: Final = 10.0
"""Several of a replicator's polls."""


class CertificateReports:
    """A router's report lasts as long as its watch. A replicator polls instead, so its report lasts for `KEPT_S`."""

    def __init__(self) -> None:
        self._polls: dict[str, tuple[float, WatchRequest]] = {}  # by process, with the time

    def note_poll(self, request: WatchRequest, now: float) -> None:
        """Keep the certificates in a replicator's request for the catalog."""
        if request.expiring_certificates and not request.HasField("router"):
            self._forget_old(now)
            self._polls[request.expiring_certificates[0].process] = now, request

    def current(self, watches: Iterable[WatchRequest], now: float) -> list[ExpiringCertificate]:
        """Return those of the open watches and of the recent polls."""
        self._forget_old(now)
        polls = (request for _, request in self._polls.values())
        return [each for request in (*watches, *polls) for each in request.expiring_certificates]

    def _forget_old(self, now: float) -> None:
        self._polls = {process: poll for process, poll in self._polls.items() if now - poll[0] < KEPT_S}
