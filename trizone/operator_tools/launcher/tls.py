"""Creates the certificates of `trizone up --tls`, and names them in each process's settings.

The cluster has its own certificate authority. Each role gets a certificate for the connections inside the cluster, and
the endpoint gets one with host names, for its clients' HTTPS.
"""

import socket
from pathlib import Path

import msgspec

from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.security.access import AUTO_ADMIN, OPERATOR, ROUTER, STORAGE_NODE
from trizone.cluster.settings import RouterSettings
from trizone.operator_tools.launcher.composition import ProcessSpec
from trizone.toolkit.client.operator_access import certificate_settings
from trizone.toolkit.local.ports import ALL_ADDRESSES, HOST

HOSTS = ("localhost", "127.0.0.1", "::1")
"""The endpoint's host names for local clients."""


def make_certificates(folder: Path, cluster_id: str, host: str = HOST) -> None:
    """Issue new certificates for all roles and for HTTPS, after creating a missing authority. Raises CommandError."""
    from trizone.toolkit.local.certificates import (
        HTTPS,
        new_authority,
        new_certificate,
        now,
        read_authority,
        write_pair,
    )

    if not exists(folder / "ca.pem"):
        write_pair(folder, "ca", new_authority(cluster_id, now()))
    authority, identity = read_authority(folder)
    for role in (ROUTER, STORAGE_NODE, AUTO_ADMIN, OPERATOR):
        write_pair(folder, role, new_certificate(authority, identity, role, role, (), now()))
    public_host = socket.gethostname() if host == ALL_ADDRESSES else host
    hosts = list(dict.fromkeys([*HOSTS, public_host]))
    write_pair(folder, HTTPS, new_certificate(authority, identity, HTTPS, HTTPS, hosts, now()))


def with_certificates(member: ProcessSpec, folder: Path) -> ProcessSpec:
    """Return the process with its role's certificates in its settings. A router's record is marked as HTTPS."""
    settings = msgspec.structs.replace(member.settings, **certificate_settings(folder, member.record.role))
    if isinstance(settings, RouterSettings):
        settings = msgspec.structs.replace(
            settings, https_certificate=f"{folder}/https.pem", https_key=f"{folder}/https-key.pem"
        )
        member.record.https = True
    return ProcessSpec(member.record, settings)
