"""Authenticates commands to a cluster, with the operator's certificate if the cluster uses TLS."""

from __future__ import annotations

import time
from pathlib import Path

import msgspec

from trizone.cluster.net.grpc_security import Security, security_of
from trizone.cluster.security.access import OPERATOR
from trizone.cluster.settings import Settings, SettingsError
from trizone.errors import CommandError
from trizone.local.terminal import command_line

FOLDER = "certs"
"""Where `trizone up --tls` keeps certificates in the data directory."""


def files_of(folder: Path, role: str) -> dict[str, str]:
    """The settings that name the files of a role's certificate."""
    return {
        "tls_certificate": f"{folder}/{role}.pem",
        "tls_key": f"{folder}/{role}-key.pem",
        "tls_authorities": f"{folder}/ca.pem",
    }


def operator_security(settings: Settings) -> Security:
    """A command's credentials for the cluster with these settings. The operator's certificate is expected next to the
    one that they name. Raises CommandError.
    """
    if settings.tls_certificate:
        folder = Path(settings.tls_certificate).parent
        if not (folder / "operator.pem").exists():
            raise CommandError(
                f"There is no {folder}/operator.pem, which commands need. Copy it there with operator-key.pem, or, if "
                f"the authority's key is there: {command_line('certs', 'issue', 'operator', '--directory', folder)}"
            )
        files = {**files_of(folder, OPERATOR), "tls_authorities": settings.tls_authorities}
        settings = msgspec.structs.replace(settings, **files)
    try:
        return security_of(settings, OPERATOR, time.time)
    except SettingsError as error:
        raise CommandError(str(error)) from None
