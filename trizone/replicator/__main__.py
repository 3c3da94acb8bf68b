"""Entry point of the replicator process: reads its settings and runs it with the real clock, randomness and network."""

import asyncio
import logging
import sys

from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.monitoring.certificate_watch import CertificateWatch
from trizone.cluster.monitoring.clock_metrics import ClockMetrics
from trizone.cluster.monitoring.status_server import StatusServer
from trizone.cluster.monitoring.telemetry import process_registry
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.process import run_service, until_stopped
from trizone.cluster.process_report import METHODS, ProcessReporter
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.security.access import REPLICATOR
from trizone.cluster.security.own_credentials import security_of
from trizone.cluster.settings import ReplicatorSettings
from trizone.cluster.system.watchdog import watchdog
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.migration.start_guard import StartGuard
from trizone.replicator.service import Replicator
from trizone.replicator.status import JournalMetrics, ReplicatorMetrics

_log = logging.getLogger("replicator")


async def serve(settings: ReplicatorSettings, stop: asyncio.Event) -> None:
    """Serve until `stop` is set. Raises OSError when a port is taken."""
    clock = AgreedClock(SystemClock())  # follows the time on which the cluster's clocks agree
    security = security_of(settings, REPLICATOR, clock.calendar)
    transport = GrpcTransport(security, timer_scale=settings.timer_scale)
    faults = FaultAgent(settings, transport)  # wraps the transport for fault injection
    replicator = Replicator(settings, faults.transport, clock, SystemRandom())
    registry = process_registry()
    certificates = CertificateWatch(clock.calendar)
    status = StatusServer(registry, lambda: replicator.ready)
    transport.also_serve(METHODS[REPLICATOR], ProcessReporter(settings, status.metrics).answer)
    guard = StartGuard(transport, settings, settings.auto_admins)
    try:
        await replicator.catalog.refresh()
        await until_stopped(stop, guard.check(replicator.catalog.topology))
        if stop.is_set():
            return
        await faults.start(replicator.time_keeper)
        await replicator.start()
        if not settings.launch_id:
            replicator.join_roster()
        registry.register(ReplicatorMetrics(replicator))
        registry.register(ClockMetrics(settings.region, replicator.time_keeper.state))
        registry.register(JournalMetrics(settings.region, replicator.journals.status))
        replicator.catalog.expiring_certificates = certificates.expiring
        certificates.start(registry, replicator.time_keeper.process, security.credentials)
        await status.start(settings.metrics_listen)
        _log.info("replicator of %s serves at %s", settings.region, replicator.address)
        with watchdog(settings.watchdog_seconds):
            # `refused` raises TooOldError once the cluster requires a newer version than this process runs.
            await until_stopped(stop, replicator.catalog.refused(), guard.watch(lambda: replicator.catalog.topology))
    finally:
        await replicator.stop()
        await faults.stop()
        certificates.stop()
        await status.stop()
        await transport.close()


def main() -> int:
    """Run the process and return its exit code."""
    return run_service("replicator", ReplicatorSettings, serve)


if __name__ == "__main__":
    sys.exit(main())
