"""Authenticates to a cluster's processes, with the operator's certificate if the cluster uses TLS."""

import asyncio
import dataclasses
import getpass
import os
import socket
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import msgspec

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.net.transport import Transport
from trizone.cluster.security.access import OPERATOR, ROUTER
from trizone.cluster.security.own_credentials import Security, security_of
from trizone.cluster.settings import RouterSettings, Settings, SettingsError
from trizone.errors import SetupError
from trizone.toolkit.client.located_cluster import as_client_errors
from trizone.toolkit.terminal.text import command_line


def certificate_settings(folder: Path, role: str) -> dict[str, str]:
    """Return the settings that name the files of a role's certificate."""
    return {
        "tls_certificate": f"{folder}/{role}.pem",
        "tls_key": f"{folder}/{role}-key.pem",
        "tls_authorities": f"{folder}/ca.pem",
    }


def operator_security(settings: Settings) -> Security:
    """Return a command's credentials for the cluster with these settings. Raises SetupError.

    The operator's certificate is expected next to the one that the settings name.
    """
    if settings.tls_certificate:
        folder = Path(settings.tls_certificate).parent
        if not (folder / "operator.pem").exists():
            raise SetupError(
                f"There is no {folder}/operator.pem, which commands need. Copy it there with operator-key.pem, or, if "
                f"the authority's key is there: {command_line('certs', 'issue', 'operator', '--directory', folder)}"
            )
        files = {**certificate_settings(folder, OPERATOR), "tls_authorities": settings.tls_authorities}
        settings = msgspec.structs.replace(settings, **files)
    with as_client_errors():
        return dataclasses.replace(security_of(settings, OPERATOR, time.time), login=_login())


def survey_security(settings: Settings) -> Security:
    """Return the credentials for reading the status. Raises SetupError.

    Without an operator's certificate, a router's settings supply their own, with which that router reads it too.
    """
    is_router = isinstance(settings, RouterSettings) and settings.tls_certificate
    if is_router and not Path(settings.tls_certificate).with_name("operator.pem").exists():
        with suppress(SettingsError):  # this user may not read the router's key
            return security_of(settings, ROUTER, time.time)
    return operator_security(settings)


def expiring_operator_certificates(settings: Settings) -> list[bytes]:
    """Return a serialized ExpiringCertificate for each that a command uses and that is due. Raises SetupError."""
    credentials, now = survey_security(settings).credentials, time.time()
    lifetimes = credentials.lifetimes if credentials else ()
    return [each.report("this command", now).SerializeToString() for each in lifetimes if now >= each.due]


def _login() -> str:
    """Return USER@HOST of this process."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:  # a container may run as an id that has no name
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"


@asynccontextmanager
async def operator_transport(settings: Settings, security: Security | None = None) -> AsyncIterator[Transport]:
    """Yield a gRPC transport that authenticates as the operator or with `security`, and close it afterwards."""
    from trizone.cluster.net.grpc_transport import GrpcTransport  # a command that a router relays never needs gRPC

    loop = asyncio.get_running_loop()
    loop.set_exception_handler(loop.get_exception_handler() or _ignore_late_grpc_events)
    transport: Transport = GrpcTransport(security or operator_security(settings), timer_scale=settings.timer_scale)
    # A fork's catalog may still have addresses of the original's nodes.
    if settings.fork or settings.timer_scale > 1:
        from trizone.cluster.identity.checked_transport import CheckedTransport
        from trizone.cluster.runtime.clock import SystemClock

        transport = CheckedTransport(transport, OPERATOR, settings, Topology, SystemClock())
    try:
        yield transport
    finally:
        await transport.close()


def _ignore_late_grpc_events(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Report a loop's errors as usual, except gRPC's failure to pass an event on to an earlier, closed loop.

    A command that waits has a loop for each attempt, and gRPC cannot cancel a wait for a channel to connect.
    """
    is_of_grpc = "PollerCompletionQueue" in repr(context.get("handle"))
    if not (is_of_grpc and isinstance(context.get("exception"), RuntimeError)):
        loop.default_exception_handler(context)
