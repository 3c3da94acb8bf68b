"""The router process: reads settings and wires up the real clock, randomness and network."""

import asyncio
import contextlib
import logging
import os
import sys
from functools import partial

from trizone.cluster.blocks.scratch import local_scratch
from trizone.cluster.clients.catalog import CatalogClient
from trizone.cluster.configuration import GATE_VARIABLE
from trizone.cluster.monitoring.certificate_watch import CertificateWatch
from trizone.cluster.monitoring.clock_metrics import ClockMetrics
from trizone.cluster.monitoring.status_server import StatusServer
from trizone.cluster.monitoring.telemetry import process_registry
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.process import StartError, run_service, settle_garbage, until_stopped
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.cpu import SHORT_WINDOW_S, CpuMeter
from trizone.cluster.runtime.image import image_start
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.security.access import ROUTER
from trizone.cluster.security.credentials_file import read_credentials
from trizone.cluster.security.own_credentials import security_of
from trizone.cluster.security.secrets import SecretError, read_keyring
from trizone.cluster.settings import RouterSettings
from trizone.cluster.system.watchdog import watchdog
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.migration.start_guard import StartGuard
from trizone.router.account import AccountKeeper
from trizone.router.collector import RouterMetrics
from trizone.router.service import ListenError, Router

_log = logging.getLogger("router")


async def serve(settings: RouterSettings, stop: asyncio.Event) -> None:
    """Serve until `stop` is set. Raises StartError, and OSError when a port is taken."""
    clock = AgreedClock(SystemClock())
    registry = process_registry()
    certificates = CertificateWatch(clock.calendar)
    security = security_of(settings, ROUTER, clock.calendar)
    transport = GrpcTransport(security, timer_scale=settings.timer_scale)
    router: Router | None = None

    async def isolation() -> str:
        """Return why the router reaches no storage node, for the health check, or "" if there is no problem."""
        return "" if router is None else await router.reachability.problem()

    status = StatusServer(registry, lambda: router is not None and router.ready, isolation=isolation)
    try:
        await status.start(settings.metrics_listen)
        keyring = read_keyring(settings.key_file) if settings.key_file else None
        known_keys = read_credentials(settings.credentials_file) if settings.credentials_file else ()
        # How the container image's start command started this process, or "" if it did not.
        start = image_start(os.environ)
        router = Router(
            settings,
            transport,
            clock,
            SystemRandom(),
            status.address,
            keyring,
            known_keys,
            image_start=start,
            metrics=status.metrics,
            scratch=local_scratch(settings.archive_reserve_bytes),
            cpu=CpuMeter(clock, SHORT_WINDOW_S),
        )
        catalog, guard = router.catalog, StartGuard(transport, settings, settings.auto_admins)
        account = AccountKeeper(catalog, settings, [key.user for key in known_keys])
        router.check_cluster = partial(_check_cluster, catalog, guard, account)
        registry.register(RouterMetrics(router))
        registry.register(ClockMetrics(settings.region, router.time_keeper.state))
        if await _unless(stop, router):
            router.catalog.expiring_certificates = certificates.expiring
            holders = security.credentials, router.https
            certificates.start(registry, router.time_keeper.process, *holders, announce=router.catalog.announce)
            _log.info("router serves at %s", router.address, extra={"shared": settings.listen})
            settle_garbage()
            with watchdog(settings.watchdog_seconds):
                await until_stopped(stop, catalog.refused(), guard.watch(lambda: catalog.topology), account.run())
    except (ListenError, SecretError) as error:
        raise StartError(str(error)) from error
    finally:
        if router is not None:
            await router.stop()
        certificates.stop()
        await status.stop()
        await transport.close()


async def _check_cluster(catalog: CatalogClient, guard: StartGuard, account: AccountKeeper) -> None:
    """Raise StartError if the cluster runs a release that is too old, or has another account."""
    await guard.check(catalog.topology)
    account.check()


async def _unless(stop: asyncio.Event, router: Router) -> bool:
    """Start the router, which may wait indefinitely for a catalog. Returns False if `stop` is set first."""
    # The launcher may pass a pipe, which it closes once its routers are to serve the shared endpoint.
    gate = _closed(int(os.environ[GATE_VARIABLE])) if GATE_VARIABLE in os.environ else None
    starting = asyncio.create_task(router.start(container=bool(image_start(os.environ)), gate=gate))
    stopping = asyncio.create_task(stop.wait())
    await asyncio.wait((starting, stopping), return_when=asyncio.FIRST_COMPLETED)
    stopping.cancel()
    if starting.done():
        starting.result()
        return True
    starting.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await starting
    return False


def _closed(pipe: int) -> asyncio.Future[None]:
    """Return a future that is done when the other end of the pipe is closed."""
    loop = asyncio.get_running_loop()
    closed: asyncio.Future[None] = loop.create_future()

    def on_end() -> None:
        loop.remove_reader(pipe)
        if not closed.done():
            closed.set_result(None)

    loop.add_reader(pipe, on_end)
    return closed


def main() -> int:
    """Run the process, and return its exit code."""
    return run_service("router", RouterSettings, serve)


if __name__ == "__main__":
    sys.exit(main())
