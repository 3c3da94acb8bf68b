"""The TLS context with which Trizone calls HTTPS servers."""

import os
import ssl
from contextlib import suppress
from typing import Final

SYSTEM_BUNDLES: Final = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Alpine, Arch
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, Red Hat, Amazon Linux
    "/etc/ssl/ca-bundle.pem",  # SUSE
    "/etc/ssl/cert.pem",  # macOS
)
SYSTEM_FOLDER: Final = "/etc/ssl/certs"


def trusting(authorities: str = "") -> ssl.SSLContext:
    """Return a context that verifies servers by the authorities in this file, or else the system's. Raises OSError.

    SSL_CERT_FILE and SSL_CERT_DIR replace the system's authorities. Python's default also demands extensions that many
    private authorities lack, such as those of `openssl req -x509`.
    """
    context = ssl.create_default_context(cafile=authorities or None)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if not (authorities or os.environ.get("SSL_CERT_FILE") or os.environ.get("SSL_CERT_DIR")):
        _add_system_authorities(context)
    return context


def _add_system_authorities(context: ssl.SSLContext) -> None:
    """Load the distribution's store. A Python with its own OpenSSL, such as conda-forge's, reads only its own."""
    context.load_verify_locations(capath=SYSTEM_FOLDER)
    loaded = os.path.realpath(ssl.get_default_verify_paths().openssl_cafile)
    for bundle in set(map(os.path.realpath, SYSTEM_BUNDLES)) - {loaded}:
        with suppress(OSError):  # it is another distribution's, or empty
            context.load_verify_locations(bundle)
