"""The cache for DAX clients as a process of `trizone up --dax`."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from trizone.cluster.cache_routes import BUILT_IN_KEY
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.configuration import PREFIX
from trizone.cluster.system.sockets import probe_port
from trizone.errors import CommandError
from trizone.operator_tools.launcher.composition import ProcessSpec
from trizone.toolkit.local.data_directory import ClusterFile, ProcessRecord
from trizone.toolkit.local.ports import ALL_ADDRESSES, HOST

CACHE: Final = "cache"


def cache_member(
    cluster: ClusterFile, host: str, port: int, metrics_port: int, endpoint: str, certificates: Path | None
) -> ProcessSpec:
    """It listens where the endpoint does, with the endpoint's certificate. Raises CommandError."""
    try:
        probe_port(host, port)
    except (OSError, OverflowError):
        raise CommandError(f"The cache cannot use port {port}; name another with --dax-port.") from None
    settings = CacheSettings(
        cluster_id=cluster.cluster_id,
        region=cluster.region,
        listen=f"{host}:{port}",
        metrics_listen=f"{HOST}:{metrics_port}",
        router_endpoint=endpoint,
        router_authorities=f"{certificates}/ca.pem" if certificates else "",
        dax_certificate=f"{certificates}/https.pem" if certificates else "",
        dax_key=f"{certificates}/https-key.pem" if certificates else "",
    )
    address = f"{HOST if host == ALL_ADDRESSES else endpoint.partition('://')[2].rpartition(':')[0]}:{port}"
    record = ProcessRecord(CACHE, CACHE, cluster.region, None, None, address, settings.metrics_listen, cluster.tls)
    return ProcessSpec(record, settings)


def cache_credentials(settings: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Environment variables by role. A cache without a user gets a secret for this run, which is in no file."""
    if settings.get("dax_access_key_id"):
        return {}
    secret = secrets.token_urlsafe(32)
    return {
        "router": {f"{PREFIX}CACHE_SECRET_ACCESS_KEY": secret},
        CACHE: {f"{PREFIX}DAX_ACCESS_KEY_ID": BUILT_IN_KEY, f"{PREFIX}DAX_SECRET_ACCESS_KEY": secret},
    }
