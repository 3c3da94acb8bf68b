"""Counts clients' failed TLS handshakes by cause, and logs each cause with its remedy at a bounded rate.

A connection that ends before its first byte is no failure: load balancers check a port in that way.
"""

import logging
import ssl
from collections.abc import Callable
from enum import StrEnum
from math import inf
from typing import Final

LOG_INTERVAL_S: Final = 60.0
"""The least time between two lines about one cause."""
TRUST_TABLE: Final = "`trizone manual clients#trusting-the-clusters-authority`"
TRYING_PROTOCOL: Final = "trizone-trying-tls"
"""A command offers this application protocol (ALPN) when it tries whether a port speaks TLS. That is no mistake."""

_log = logging.getLogger(__name__)


class HandshakeCause(StrEnum):
    """Why a client could not connect. The values are labels of a metric."""

    UNTRUSTED = "untrusted"
    EXPIRED = "expired"
    CLOSED = "closed"
    PLAINTEXT = "plaintext"
    UNEXPECTED_TLS = "unexpected-tls"
    PROTOCOL = "protocol"
    TIMEOUT = "timeout"
    OTHER = "other"


_TRUST: Final = (
    f"Make it trust the cluster's ca.pem, as {TRUST_TABLE} shows for each SDK, and use a host name that the "
    "certificate lists."
)
_EXPLANATIONS: Final = {
    HandshakeCause.UNTRUSTED: f"the client does not trust the certificate. {_TRUST}",
    HandshakeCause.EXPIRED: (
        "the client finds the certificate expired or not yet valid. Check its clock, and renew the certificate as "
        "`trizone manual certificates` shows."
    ),
    HandshakeCause.CLOSED: (
        "the client closed the connection once it had the certificate. Unless it is a health check, it probably does "
        f"not trust it. {_TRUST}"
    ),
    HandshakeCause.PLAINTEXT: "the client sent plain text to a port with TLS. Begin its endpoint with {secure}://.",
    HandshakeCause.UNEXPECTED_TLS: (
        "the client began TLS at a port without it. Begin its endpoint with {plain}://, or turn TLS on as "
        "`trizone manual security` shows."
    ),
    HandshakeCause.PROTOCOL: "the client shares no version or cipher of TLS with this port. It needs TLS 1.2 or newer.",
    HandshakeCause.TIMEOUT: "the client stopped answering. Check its load, and whether large packets get lost.",
    HandshakeCause.OTHER: "the client or something on the way broke the protocol. Look at the client's own error.",
}

# Parts of OpenSSL's names for errors. With an alert, the client says why it gives up. It reports a wrong signature,
# DECRYPT_ERROR, if it trusts another authority of the same name, as after a cluster was made again.
_CAUSES_BY_REASON: Final = {
    HandshakeCause.UNTRUSTED: ("UNKNOWN_CA", "BAD_CERTIFICATE", "CERTIFICATE_UNKNOWN", "ALERT_DECRYPT_ERROR"),
    HandshakeCause.EXPIRED: ("CERTIFICATE_EXPIRED",),
    HandshakeCause.PROTOCOL: ("UNSUPPORTED_PROTOCOL", "VERSION", "NO_SHARED", "NO_SUITABLE", "HANDSHAKE_FAILURE"),
    HandshakeCause.CLOSED: ("UNEXPECTED_EOF",),
}


def begins_tls(data: bytes) -> bool:
    """Return whether a connection's first bytes are those of a TLS handshake (RFC 8446, section 5.1)."""
    return data[:2] in (b"\x16", b"\x16\x03")


def cause_of(error: OSError) -> HandshakeCause:
    """Return the cause of the error that has ended a handshake."""
    if isinstance(error, ConnectionAbortedError | TimeoutError):  # the event loop aborts a slow handshake
        return HandshakeCause.TIMEOUT
    if not isinstance(error, ssl.SSLError):
        return HandshakeCause.CLOSED
    reason = getattr(error, "reason", None) or ""
    matching = (cause for cause, parts in _CAUSES_BY_REASON.items() if any(part in reason for part in parts))
    return next(matching, HandshakeCause.OTHER)


class FailedHandshakes:
    """The failures at one process's ports for clients, whose scheme without TLS is `scheme`."""

    def __init__(self, boottime: Callable[[], float], scheme: str = "http") -> None:
        self.counts = dict.fromkeys(HandshakeCause, 0)
        self.scheme = scheme
        self._boottime = boottime
        self._logged: dict[HandshakeCause, tuple[float, int]] = {}  # the time of the last line, and the count then

    def add(self, cause: HandshakeCause, address: str, detail: str = "") -> None:
        """Count a failure of the client at this address, and log it unless its cause was logged a moment ago."""
        self.counts[cause] += 1
        now, (logged_at, logged_count) = self._boottime(), self._logged.get(cause, (-inf, 0))
        if now < logged_at + LOG_INTERVAL_S:
            return
        self._logged[cause] = now, self.counts[cause]
        fields = {"cause": cause.value, "detail": detail, "omitted": self.counts[cause] - logged_count - 1}
        explanation = _EXPLANATIONS[cause].format(plain=self.scheme, secure=f"{self.scheme}s")
        extra = {name: value for name, value in fields.items() if value}
        _log.warning("a TLS handshake with %s failed: %s", address or "a client", explanation, extra=extra)

    def add_if_tls(self, data: bytes, address: str) -> None:
        """Count the first bytes of a connection to a port without TLS, if they begin a handshake."""
        if begins_tls(data) and TRYING_PROTOCOL.encode() not in data:
            self.add(HandshakeCause.UNEXPECTED_TLS, address)
