"""Enforces `cluster.security.access` in gRPC: connection credentials, and an authorization check on every call.

There are two optional mechanisms. The *join token* is the cluster's shared secret, and each call carries a *proof* of
it, a keyed digest of the method's name. Calls between regions use `regions_token` instead, if that is set. With mutual
TLS, a certificate names the process's *role*, such as router, which decides what it may call. grpc_transport.py uses
`CallerCredentials` for outgoing calls and `Gate` for incoming ones.
"""

import logging
import os
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, unquote

# Silence gRPC's core on stderr; this module reports those failures as errors.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")

import grpc
from grpc import aio

from trizone.cluster.net.transport import CallingOperator
from trizone.cluster.security.access import PROOF_KEY, may_call, proof, proves, roles_named, server_name
from trizone.cluster.security.own_credentials import Security

if TYPE_CHECKING:
    from trizone.cluster.security.tls import Material, TlsCredentials

TOLD_MAX = 1_000
"""The maximum number of logged rejections, so that an attacker cannot fill the disk."""
LOGIN_KEY = "trizone-login"
"""The metadata in which a command names its user and machine, for the audit log."""

_SILENT = "it is unreachable, hangs, or closes the connection"
_log = logging.getLogger(__name__)


def server_credentials(credentials: TlsCredentials) -> grpc.ServerCredentials:
    """Credentials that check the files for changes at each handshake and require a client certificate."""
    shown = [0]  # the `serial` of the files that gRPC has; it rises with each reload

    def configuration() -> grpc.ServerCertificateConfiguration | None:
        material = credentials.refresh()
        if material.serial == shown[0]:
            return None  # keep the current certificate
        shown[0] = material.serial
        return _configuration(material)

    first = credentials.material
    shown[0] = first.serial
    fetch: Any = configuration  # grpc's stubs do not know that it may return None
    return grpc.dynamic_ssl_server_credentials(_configuration(first), fetch, require_client_authentication=True)


def _configuration(material: Material) -> grpc.ServerCertificateConfiguration:
    return grpc.ssl_server_certificate_configuration([(material.key, material.certificate)], material.authorities)


def secure_channel(
    address: str, name: str, credentials: TlsCredentials, options: Iterable[tuple[str, Any]]
) -> aio.Channel:
    """A channel that accepts only a server whose certificate has this name."""
    material = credentials.material
    return aio.secure_channel(
        address,
        grpc.ssl_channel_credentials(material.authorities, material.key, material.certificate),
        options=[*options, ("grpc.ssl_target_name_override", name)],
    )


class CallerCredentials:
    """The credentials that a process attaches to outgoing calls."""

    def __init__(self, security: Security) -> None:
        self._security = security
        self._told: set[tuple[str, str]] = set()

    def metadata(self, method: str) -> tuple[tuple[str, str], ...] | None:
        """The proof of the join token and the operator's login, as far as there are any."""
        token, login = self._security.token_for(method), self._security.login
        proven = ((PROOF_KEY, proof(token, method)),) if token else ()
        return (*proven, (LOGIN_KEY, quote(login, errors="replace"))) if login else proven or None

    def expected_name(self, method: str) -> str:
        """The name that the server's certificate must have; empty without TLS."""
        credentials = self._security.credentials
        return "" if credentials is None else server_name(method, credentials.cluster_id)

    def failed(self, address: str, code: grpc.StatusCode, details: str) -> None:
        """Log that a peer rejected this process or failed verification. Logs once, since retries will fail too."""
        refused = code in (grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED)
        reason = details if refused else connection_problem(details.lower())
        if not refused and not (self._security.credentials and reason):
            return
        if (address, reason) not in self._told and len(self._told) < TOLD_MAX:
            self._told.add((address, reason))
            # Silence is no fault of the credentials, and whoever waits for the peer reports it.
            _log.log(logging.INFO if reason == _SILENT else logging.ERROR, "%s cannot be called: %s", address, reason)


def connection_problem(details: str) -> str:
    """Explain gRPC's error text for the operator, or return "" if it is not about a handshake.

    gRPC calls the TCP connect a handshake too, so that word alone says nothing about TLS.
    """
    if "verification check failed" in details or "is not in peer certificate" in details:
        return "its certificate is for another role or cluster"
    if "tls handshake failed" in details or "ssl handshake failed" in details:
        return "no TLS handshake: it lacks TLS, or a certificate has expired or is from another authority"
    is_unanswered = "handshake" in details or "before receiving settings frame" in details  # HTTP/2's handshake
    return _SILENT if is_unanswered else ""


def operator_of(context: aio.ServicerContext[bytes, bytes]) -> CallingOperator:
    """Return the login that a call claims, and the address that it comes from."""
    login = next((str(value) for key, value in context.invocation_metadata() or () if key == LOGIN_KEY), "")
    host = unquote(context.peer()).partition(":")[2].rpartition(":")[0]  # of ipv4:HOST:PORT or ipv6:[HOST]:PORT
    return CallingOperator(unquote(login), host.strip("[]"))


class Gate:
    """Authorizes incoming calls."""

    def __init__(self, security: Security) -> None:
        self._security = security
        self._told: set[tuple[str, str]] = set()
        self.refused = 0
        """The number of rejected calls."""

    def knows_token(self, details: grpc.HandlerCallDetails) -> bool:
        """Whether the caller proves the join token. Checked before its message is read."""
        method = details.method.removeprefix("/")
        token = self._security.token_for(method)
        if not token:
            return True
        return proves(dict(details.invocation_metadata or ()).get(PROOF_KEY), token, method)

    def lets_in(self, method: str, context: aio.ServicerContext[bytes, bytes]) -> bool:
        """Whether the caller's certificate authorizes this method."""
        credentials = self._security.credentials
        if credentials is None:
            return True
        names = context.auth_context().get("x509_subject_alternative_name", ())
        roles = roles_named((name.decode("utf-8", "replace") for name in names), credentials.cluster_id, method)
        return any(may_call(role, method) for role in roles)

    async def refuse(self, method: str, context: aio.ServicerContext[bytes, bytes], *, known: bool) -> None:
        """Reject a call. `known` means that the caller has the token but the wrong role."""
        self.refused += 1
        reason = f"its certificate does not allow it to call {method}" if known else "it has not the join token"
        peer = context.peer().rpartition(":")[0]
        if (peer, reason) not in self._told and len(self._told) < TOLD_MAX:
            self._told.add((peer, reason))
            _log.warning("a call from %s is refused: %s", peer, reason)
        code = grpc.StatusCode.PERMISSION_DENIED if known else grpc.StatusCode.UNAUTHENTICATED
        await context.abort(code, reason)
