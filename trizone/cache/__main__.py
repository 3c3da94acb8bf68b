"""Runs the cache for DAX clients as a process, with a second port for its metrics and readiness."""

import asyncio
import errno
import logging
import os
import sys

from trizone.cache.metrics import CacheMetrics
from trizone.cache.service import CacheService
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.monitoring.certificate_watch import CertificateWatch
from trizone.cluster.monitoring.status_server import StatusServer
from trizone.cluster.monitoring.telemetry import process_registry
from trizone.cluster.process import run_service, settle_garbage, until_stopped
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.image import image_start
from trizone.cluster.system.watchdog import watchdog

_log = logging.getLogger("cache")


async def serve(settings: CacheSettings, stop: asyncio.Event) -> None:
    """Serve until `stop` is set. Raises SettingsError, and OSError when a port is taken."""
    # `in_image` says that the container image started the process, which relaxes the rules for listening addresses.
    service, registry = (
        CacheService(settings, SystemClock(), in_image=bool(image_start(os.environ))),
        process_registry(),
    )
    registry.register(CacheMetrics(service.cache))
    certificates = CertificateWatch(SystemClock().signing_time)
    status = StatusServer(registry, lambda: bool(service.endpoint))
    try:
        await status.start(settings.metrics_listen)
        await _listen(service)
        certificates.start(registry, "cache", service.tls)
        _log.info("cache serves at %s", service.endpoint, extra={"metrics": status.address})
        settle_garbage()
        with watchdog(settings.watchdog_seconds):
            await until_stopped(stop, service.check_router())
        await stop.wait()
    finally:
        await service.stop()
        certificates.stop()
        await status.stop()


async def _listen(service: CacheService) -> None:
    try:
        await service.start()
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            error.strerror = f"{error.strerror}; choose another with --listen"
        raise


def main() -> int:
    """Run the process; its exit code."""
    return run_service("cache", CacheSettings, serve)


if __name__ == "__main__":
    sys.exit(main())
