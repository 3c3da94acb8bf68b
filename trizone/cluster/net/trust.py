"""The TLS context with which Trizone calls HTTPS servers."""

from __future__ import annotations

import ssl


def trusting(authorities: str = "") -> ssl.SSLContext:
    """Return a context that verifies servers by the authorities in this file, or else the system's. Raises OSError.

    Python's default also demands extensions that many private authorities lack, such as those of `openssl req -x509`.
    """
    context = ssl.create_default_context(cafile=authorities or None)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
