"""Reads the credentials with which a process calls others, and checks its callers. `net.grpc_security` uses them."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from trizone.cluster.security.access import REGIONS
from trizone.cluster.settings import ReplicatorSettings, Settings

if TYPE_CHECKING:
    from trizone.cluster.security.tls import TlsCredentials


@dataclass(frozen=True)
class Security:
    """A process's credentials, and those that it requires of callers. If empty, it accepts every caller.

    `login` is USER@HOST in an operator's command.
    """

    join_token: str = ""
    credentials: TlsCredentials | None = None
    regions_token: str = ""
    login: str = ""

    def token_for(self, method: str) -> str:
        """The secret that a call of the method proves; empty for none."""
        return self.regions_token or self.join_token if method.startswith(REGIONS) else self.join_token


def security_of(settings: Settings, role: str, wall: Callable[[], float]) -> Security:
    """The configured security for a process of this role. `wall` returns Unix time. Raises TlsError."""
    regions_token = settings.regions_token if isinstance(settings, ReplicatorSettings) else ""
    if not settings.tls_certificate:
        return Security(settings.join_token, regions_token=regions_token)
    from trizone.cluster.security.tls import TlsCredentials, TlsFiles  # a slow and large import

    files = TlsFiles(settings.tls_certificate, settings.tls_key, settings.tls_authorities)
    return Security(settings.join_token, TlsCredentials(files, role, settings.cluster_id, wall), regions_token)
