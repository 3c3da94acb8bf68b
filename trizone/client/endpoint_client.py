"""Calls a router's admin routes. Requests are signed with the AWS credentials in the environment, if there are any."""

from __future__ import annotations

import hashlib
import hmac
import http.client
import json
import os
import ssl
import time
from collections.abc import Mapping
from typing import NamedTuple

from trizone.client.target import Endpoint
from trizone.errors import CommandError
from trizone.local.terminal import printable
from trizone.router.access import sigv4

ANSWER_S = 15.0
ADVICE = "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to an admin's key and AWS_REGION to the cluster's region."


class AdminRequest(NamedTuple):
    """A request to an admin route."""

    method: str
    path: str
    body: bytes = b""
    timeout_s: float = ANSWER_S


def get(endpoint: Endpoint, path: str) -> tuple[Endpoint, bytes]:
    """As `send`, for a GET."""
    return send(endpoint, AdminRequest("GET", path), os.environ)


def send(endpoint: Endpoint, request: AdminRequest, environment: Mapping[str, str]) -> tuple[Endpoint, bytes]:
    """The endpoint with the scheme that worked, and the body of its answer. Raises CommandError."""
    problem: Exception | None = None
    # HTTPS comes first, so that the signature is encrypted where the router offers it.
    for scheme in [endpoint.scheme] if endpoint.scheme else ["https", "http"]:
        tried = endpoint._replace(scheme=scheme)
        try:
            return tried, _send(tried, request, environment)
        except ssl.SSLCertVerificationError as error:
            raise CommandError(
                f"The certificate of {tried} is not trusted ({error.verify_message}); "
                "name its authority's certificate in AWS_CA_BUNDLE.",
                code=1,
            ) from None
        except (OSError, ValueError, http.client.HTTPException) as error:
            problem = error
    reason = problem.strerror or problem if isinstance(problem, OSError) else "the exchange is not valid HTTP"
    raise CommandError(f"No Trizone router answers at {endpoint}: {reason}.", code=1)


def _send(endpoint: Endpoint, request: AdminRequest, environment: Mapping[str, str]) -> bytes:
    method, path, sent, timeout_s = request
    connection = connection_to(endpoint, timeout_s)
    try:
        connection.request(
            method, path, sent or None, signed_headers(endpoint.address, path, environment, method, sent)
        )
        answer = connection.getresponse()
        body = answer.read()
    finally:
        connection.close()
    if answer.status == 200:
        return body
    if answer.status == 400 and (message := _message(body)):
        if b'#ValidationException"' in body:
            raise CommandError(message if message.endswith("?") else f"{message}.", code=1)
        raise CommandError(f"{endpoint} refused the request: {message}. {ADVICE}", code=1)
    raise CommandError(f"{endpoint} answers {path} with HTTP status {answer.status}; try --config or --data.", code=1)


def connection_to(endpoint: Endpoint, timeout_s: float) -> http.client.HTTPConnection:
    """A connection that opens when it is first used. Raises CommandError."""
    if endpoint.scheme == "http":
        return http.client.HTTPConnection(endpoint.host, endpoint.port, timeout=timeout_s)
    return http.client.HTTPSConnection(endpoint.host, endpoint.port, timeout=timeout_s, context=_trusted())


def _trusted() -> ssl.SSLContext:
    bundle = os.environ.get("AWS_CA_BUNDLE") or None
    try:
        return ssl.create_default_context(cafile=bundle)
    except OSError as error:
        raise CommandError(f"{bundle}, which AWS_CA_BUNDLE names, cannot be read: {error.strerror}.") from None


def _message(body: bytes) -> str:
    """The message of a DynamoDB error; empty for any other body."""
    try:
        error = json.loads(body)
        return printable(error.get("message") or error["Message"]).rstrip(". ")
    except (ValueError, KeyError, AttributeError):
        return ""


def _variable(environment: Mapping[str, str], name: str) -> str:
    """A variable for a header, without the line end that a file from Windows leaves. Raises CommandError."""
    value = environment.get(name, "").strip()
    if wrong := [character for character in value if not " " <= character <= "~"]:
        raise CommandError(f"The environment variable {name} cannot contain {wrong[0]!r}.")
    return value


def signed_headers(
    host: str, path: str, environment: Mapping[str, str], method: str = "GET", body: bytes = b"", target: str = ""
) -> dict[str, str]:
    """The headers of a request with Signature Version 4."""
    key, secret = (
        _variable(environment, "AWS_ACCESS_KEY_ID"),
        environment.get("AWS_SECRET_ACCESS_KEY", "").strip("\r\n"),
    )
    if not key or not secret:
        return {}
    date = sigv4.iso(time.time())
    headers = {"host": host, "x-amz-date": date}
    if token := _variable(environment, "AWS_SESSION_TOKEN"):
        headers["x-amz-security-token"] = token
    if target:
        headers["x-amz-target"] = target
    region = _variable(environment, "AWS_REGION") or _variable(environment, "AWS_DEFAULT_REGION") or "us-east-1"
    scope, names = f"{date[:8]}/{region}/dynamodb/aws4_request", ";".join(headers)
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    digest = hashlib.sha256(body).hexdigest().encode()
    request = sigv4.canonical_request(method.encode(), path.encode(), b"", lines.encode(), names.encode(), digest)
    text = f"{sigv4.ALGORITHM}\n{date}\n{scope}\n{hashlib.sha256(request).hexdigest()}"
    signature = hmac.digest(sigv4.signing_key(secret.encode(), scope.split("/")), text.encode(), "sha256").hex()
    authorization = f"{sigv4.ALGORITHM} Credential={key}/{scope}, SignedHeaders={names}, Signature={signature}"
    return {**headers, "authorization": authorization}
