"""Builds the settings and credentials of the cache process that `trizone up --dax` starts for DAX clients."""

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
    """Return the specification of the cache process. Raises CommandError if its port cannot be used.

    The cache listens on the same host as the routers' `endpoint`, and uses the same certificate.
    """
    try:
        probe_port(host, port)
    except OSError, OverflowError:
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
    endpoint_host = endpoint.partition("://")[2].rpartition(":")[0]
    client_host = HOST if host == ALL_ADDRESSES else endpoint_host
    address = f"{client_host}:{port}"
    record = ProcessRecord(CACHE, CACHE, cluster.region, None, None, address, settings.metrics_listen, cluster.tls)
    return ProcessSpec(record, settings)


def cache_credentials(settings: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Return the environment variables, by role, with which the cache authenticates to the routers.

    Unless the settings give the cache an access key, both get a new secret for this run, which is in no file.
    """
    if settings.get("dax_access_key_id"):
        return {}
    secret = secrets.token_urlsafe(32)
    return {
        "router": {f"{PREFIX}CACHE_SECRET_ACCESS_KEY": secret},
        CACHE: {f"{PREFIX}DAX_ACCESS_KEY_ID": BUILT_IN_KEY, f"{PREFIX}DAX_SECRET_ACCESS_KEY": secret},
    }
