"""The HTTPS server certificate, reloaded when its files change."""

import codecs
import logging
import os
import ssl
from collections.abc import Sequence

from trizone.cluster.security.expiry import CertificateLifetime
from trizone.cluster.settings import SettingsError

HANDSHAKE_SECONDS = 10.0
"""The timeout of a client's TLS handshake."""

_log = logging.getLogger(__name__)


class TlsError(SettingsError):
    """Files that cannot be used; the text is one plain sentence."""


class HttpsContext:
    """`context` is for the next connection, and `refresh` replaces it.

    Loading new files into the old context would not do: OpenSSL keeps one certificate per key type, so an old EC
    certificate would still be served beside a new RSA one.
    """

    def __init__(self, certificate: str, key: str, use: str = "https") -> None:
        """Read the files. `use` names the certificate in warnings about its expiry. Raises TlsError."""
        self._paths = (certificate, key)
        self._use = use
        self._seen = self._loaded = file_times(self._paths)
        self.context = _load(*self._paths)
        self.lifetimes = _lifetimes(certificate, use)

    def refresh(self) -> None:
        """Reload the files if they changed. Invalid files leave the current context in use, and are tried again."""
        times = file_times(self._paths)
        if times == self._loaded:
            return
        try:
            self.context, self.lifetimes = _load(*self._paths), _lifetimes(self._paths[0], self._use)
            self._loaded = times
            _log.info("the certificate for HTTPS was reloaded", extra={"file": self._paths[0]})
        except TlsError as error:
            if times != self._seen:
                _log.error("the old certificate for HTTPS stays in use: %s", error)
        self._seen = times


def _lifetimes(path: str, use: str) -> list[CertificateLifetime]:
    from trizone.cluster.security.certificate_dates import lifetimes_in  # a slow and large import

    found = lifetimes_in(read_or_tell(path), use, path)
    if not found:  # OpenSSL accepts more forms
        _log.warning("the dates in %s cannot be read, so nothing will warn before it expires", path)
    return found


def _load(certificate: str, key: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(["http/1.1"])
    for path in (certificate, key):
        read_or_tell(path)
    try:
        # A key with a password would ask for it at the terminal.
        context.load_cert_chain(certificate, key, password=lambda: "")
    except (ssl.SSLError, OSError) as error:
        raise TlsError(f"{certificate} and {key} are no certificate with its private key.") from error
    return context


def read_or_tell(path: str) -> bytes:
    """A file's content. Raises TlsError."""
    try:
        with open(path, "rb") as file:
            return file.read().removeprefix(codecs.BOM_UTF8)
    except OSError as error:
        raise TlsError(f"Cannot read {path}: {error.strerror}.") from error


def file_times(paths: Sequence[str]) -> tuple[object, ...]:
    """Changes when one of the files is replaced or written."""
    found: list[object] = []
    for path in paths:
        try:
            status = os.stat(path)
            found.append((status.st_ino, status.st_size, status.st_mtime_ns))
        except OSError:
            found.append(None)
    return tuple(found)
