"""Announces the expiry of the certificates that a process has loaded: in its metrics, its log and the status."""

import logging
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Final, Protocol

from prometheus_client import CollectorRegistry
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.security.expiry import CertificateLifetime, describe_expiry
from trizone.cluster.wire.common_pb2 import ExpiringCertificate

CHECK_INTERVAL_S: Final = 1.0
REMINDER_INTERVAL_S: Final = 86_400

_log = logging.getLogger(__name__)


class LoadedCertificates(Protocol):
    """The holder of some certificates, which follows their files."""

    @property
    def lifetimes(self) -> Sequence[CertificateLifetime]:
        """Those in use, which differ from those in the files while the files are invalid."""

    def refresh(self) -> object:
        """Reload the files if they changed."""


class CertificateWatch(Collector):
    """Watches a process's certificates. Without any, it runs no task and exports nothing."""

    def __init__(self, wall: Callable[[], float]) -> None:
        self._wall = wall
        self._holders: list[LoadedCertificates] = []
        self._process = ""
        self._announce: Callable[[], Awaitable[None]] | None = None
        self._announced: list[ExpiringCertificate] = []
        self._logged_at = 0.0
        self._tasks = Tasks()

    def start(
        self,
        registry: CollectorRegistry,
        process: str,
        *holders: LoadedCertificates | None,
        announce: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """Watch until `stop`. `announce` is called whenever the result of `expiring` has changed."""
        self._process, self._announce = process, announce
        self._holders = [each for each in holders if each is not None]
        if self._holders:
            registry.register(self)
            self._tasks.repeating("certificate_watch", self.check, lambda: CHECK_INTERVAL_S)

    def stop(self) -> None:
        """Stop watching."""
        self._tasks.cancel()

    def expiring(self) -> list[ExpiringCertificate]:
        """Return the certificates whose renewal is due or overdue."""
        now = self._wall()
        return [each.report(self._process, now) for each in self._lifetimes() if now >= each.due]

    async def check(self) -> None:
        """Follow the files, and log the expiring certificates after a change and once a day."""
        for holder in self._holders:
            holder.refresh()
        expiring = self.expiring()
        has_changed = expiring != self._announced
        if has_changed or self._wall() - self._logged_at >= REMINDER_INTERVAL_S:
            self._announced, self._logged_at = expiring, self._wall()
            for each in expiring:
                level = logging.ERROR if each.has_expired else logging.WARNING
                end = describe_expiry(each.expires, has_expired=each.has_expired)
                _log.log(level, "the %s certificate in %s %s; see trizone certs renew", each.use, each.file, end)
        if has_changed and self._announce is not None:
            await self._announce()

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield each certificate's expiry, and the time at which its renewal is due."""
        labels = ["use", "file", "serial"]
        expiry = GaugeMetricFamily(
            "trizone_certificate_expiry_timestamp_seconds", "When a certificate in use expires.", labels=labels
        )
        due = GaugeMetricFamily(
            "trizone_certificate_due_timestamp_seconds", "When the renewal of a certificate is due.", labels=labels
        )
        for each in self._lifetimes():
            expiry.add_metric([each.use, each.file, each.serial], each.expires)
            due.add_metric([each.use, each.file, each.serial], each.due)
        yield expiry
        yield due

    def _lifetimes(self) -> list[CertificateLifetime]:
        """Return one for each set of labels. Of two authorities with the same serial number, the earlier end counts."""
        every = (each for holder in self._holders for each in holder.lifetimes)
        latest_first = sorted(every, key=lambda each: -each.expires)
        return list({(each.use, each.file, each.serial): each for each in latest_first}.values())
