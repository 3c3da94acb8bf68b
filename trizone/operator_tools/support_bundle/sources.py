"""Reads one process for a support bundle: through a router, its metrics port or its settings file. All calls block."""

import http.client
import ipaddress
import tomllib
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import quote

from trizone.cluster.process_report import METRICS_BYTES_MAX, PATH, RELAY_PATH, ProcessReport
from trizone.cluster.shown_settings import shown_settings
from trizone.errors import UnreachableError
from trizone.toolkit.client.router_client import RouterClient


def router_of_cluster(routers: Sequence[RouterClient], cluster_id: str) -> RouterClient:
    """Return the first router that belongs to the cluster. Raises the first one's UnreachableError if none does."""
    errors = []
    for router in routers:
        try:
            router.check_cluster(cluster_id)
        except UnreachableError as error:
            errors.append(error)
        else:
            return router
    # `routers` is empty if the caller has dropped all addresses, because they are another machine's loopback.
    raise errors[0] if errors else UnreachableError("It listens only on its own machine's loopback address.")


def report_through(router: RouterClient, timeout_s: float, address: str = "") -> ProcessReport:
    """Return the router's own report, or that of the process at `address`. Raises ClientError."""
    path = RELAY_PATH + quote(address, safe="") if address else PATH
    return router.ask(ProcessReport, "GET", path, timeout_s=timeout_s)


def scraped_metrics(address: str, timeout_s: float) -> bytes:
    """Fetch /metrics. Raises OSError, HTTPException and UnreachableError.

    It reads one byte more than `METRICS_BYTES_MAX`, so that the caller can tell whether the text was cut.
    """
    with closing(http.client.HTTPConnection(address, timeout=timeout_s)) as connection:
        connection.request("GET", "/metrics")
        response = connection.getresponse()
        metrics = response.read(METRICS_BYTES_MAX + 1)
    if response.status != 200 or b"\ntrizone_" not in metrics:
        raise UnreachableError(f"The server at {address} has no metrics of Trizone.")
    return metrics


def launched_settings(data: Path, name: str) -> dict[str, object] | None:
    """Return the settings with which `trizone up` starts a process, without secrets; None if they are unreadable."""
    with suppress(OSError, ValueError):
        return shown_settings(tomllib.loads((data / "config" / f"{name}.toml").read_text(encoding="utf-8")))
    return None


def is_loopback(address: str) -> bool:
    """Return whether host:port is a loopback or wildcard address, which is valid only on its own machine."""
    host = address.rpartition(":")[0].strip("[]")
    try:
        ip_address = ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    return ip_address.is_loopback or ip_address.is_unspecified
