"""Commands to a running cache. They arrive on its DAX port, so they reach it wherever its clients do.

A command is `GREETING` and a line of JSON, and so is the answer, without the greeting. No web page can send that.
"""

import contextlib
import hashlib
import hmac
import socket
import ssl
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from trizone.cache.ports import Signature
from trizone.cluster.cache_routes import SIGNED_HOST, SIGNING_NAME
from trizone.cluster.security import sigv4
from trizone.errors import AccessError, RefusedError, UnreachableError
from trizone.toolkit.terminal.text import printable

GREETING: Final = b"trizone-cache-control "
"""Its first byte differs from that of a DAX client's greeting, which is how the port tells them apart."""
LINE_BYTES_MAX: Final = 16 << 10
ADVANCE_S_MAX: Final = 1e9
TIMEOUT_S: Final = 45.0


class CacheCommand(msgspec.Struct):
    """A command. "advance" moves the cache's clock forward by `seconds`."""

    name: Literal["flush", "advance", "statistics"]
    seconds: Annotated[float, Meta(ge=0, le=ADVANCE_S_MAX)] = 0.0
    signature: Signature | None = None


class CacheAnswer(msgspec.Struct):
    """The statistics after the command, or the type and message of an error."""

    statistics: dict[str, Any] = {}
    error: tuple[str, str] | None = None


def dax_signature(access_key: str, secret: str, token: str, region: str, now: float) -> Signature:
    """Return the signature that a DAX client would send at `now`: SigV4 of a fixed, empty POST request."""
    date, empty = sigv4.iso(now), hashlib.sha256().hexdigest().encode()
    scope = (date[:8], region, SIGNING_NAME, sigv4.TERMINATOR)
    lines = f"host:{SIGNED_HOST}\nx-amz-date:{date}\n".encode()
    request = sigv4.canonical_request(b"POST", b"/", b"", lines, b"host;x-amz-date", empty)
    text = "\n".join((sigv4.ALGORITHM, date, "/".join(scope), hashlib.sha256(request).hexdigest())).encode()
    key = sigv4.signing_key(secret.encode(errors="replace"), scope)
    return Signature(access_key, hmac.digest(key, text, "sha256").hex(), text, token)


def send_command(host: str, port: int, tls: ssl.SSLContext | None, command: CacheCommand) -> dict[str, Any]:
    """Send a command, and return the cache's statistics after it. Raises ClientError."""
    url = f"dax{'s' if tls else ''}://{host}:{port}"
    try:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.create_connection((host, port), TIMEOUT_S))
            if tls is not None:
                connection = stack.enter_context(tls.wrap_socket(connection, server_hostname=host))
            connection.sendall(GREETING + msgspec.json.encode(command) + b"\n")
            line = stack.enter_context(connection.makefile("rb")).readline(LINE_BYTES_MAX)
        answer = msgspec.json.decode(line, type=CacheAnswer)
    except ssl.SSLCertVerificationError as error:
        raise UnreachableError(
            f"The certificate of {url} is not trusted ({error.verify_message}); name its authority in AWS_CA_BUNDLE."
        ) from None
    except (OSError, ValueError, msgspec.DecodeError) as error:
        reason = error.strerror or error if isinstance(error, OSError) else "the answer is not a cache's"
        raise UnreachableError(f"No Trizone cache answers at {url}: {reason}.") from None
    if answer.error is None:
        return answer.statistics
    kind, message = answer.error[0], printable(answer.error[1]).rstrip(". ")
    if kind in ("ValidationException", "ServiceUnavailable", "InternalServerError"):
        raise RefusedError(f"{url} refused the command: {message}.")
    raise AccessError(
        f"{url} refused the command: {message}. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to an admin's key "
        "and AWS_REGION to the cluster's region."
    )
