"""Finds the access key with which Trizone signs its own requests to S3.

*Ambient* credentials come from the environment or from a service instead of Trizone's settings. obstore finds them
too, but never reveals them. So this asks the same sources in the same order (object_store, builder.rs).
"""

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable, Mapping
from contextlib import aclosing
from datetime import datetime
from enum import Enum
from pathlib import Path
from typing import Final
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree

import msgspec

from trizone.cluster.net.http_client import HttpClient
from trizone.cluster.objects.store import AccessDeniedError, StoreUnavailableError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.security.signing import SigningKey
from trizone.cluster.settings import Settings

RENEW_BEFORE_S: Final = 300.0
"""A temporary key is replaced so long before its end. An instance's next key is ready by then, as EC2's guide says."""
_TIMEOUT_S: Final = 10.0
_CONTAINER_HOST: Final = "http://169.254.170.2"
_INSTANCE_HOST: Final = "http://169.254.169.254"

_log = logging.getLogger(__name__)


class _AmbientSource(Enum):
    """The sources of ambient credentials in their order, each with the variables that select it."""

    VARIABLES = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
    WEB_IDENTITY = ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")
    TASK = ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",)
    POD = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
    INSTANCE = ()


class _TemporaryKey(msgspec.Struct, rename="pascal"):
    access_key_id: str
    secret_access_key: str
    token: str
    expiration: datetime


def _source() -> _AmbientSource:
    return next(source for source in _AmbientSource if all(map(os.environ.get, source.value)))


def is_switched_on(variable: str, *other_words: str) -> bool:
    """Return whether a variable has one of the words that obstore takes for true, or one of `other_words`."""
    return os.environ.get(variable, "").lower() in ("1", "true", "on", "yes", "y", *other_words)


def ambient_problem() -> str:
    """Return why nothing may fall back to the instance's role, or "" if there is no problem.

    obstore itself ignores AWS_EC2_METADATA_DISABLED and AWS_PROFILE.
    """
    if _source() is not _AmbientSource.INSTANCE:
        return ""
    if os.environ.get("AWS_EC2_METADATA_DISABLED", "").lower() == "true":
        return "s3_ambient_credentials finds no credentials in the environment, and AWS_EC2_METADATA_DISABLED is true"
    if os.environ.get("AWS_PROFILE"):
        _log.warning("s3_ambient_credentials does not read AWS_PROFILE, and uses the instance's role")
    return ""


class S3Keys:
    """The key of the settings, or the ambient one. `connect` returns a client for a server on the internet."""

    def __init__(self, settings: Settings, clock: Clock, connect: Callable[[str], HttpClient]) -> None:
        self._settings, self._clock, self._connect = settings, clock, connect
        self._source, self._variables = _source(), dict(os.environ)
        self._may_lack_session = is_switched_on("AWS_IMDSV1_FALLBACK")
        self._temporary: _TemporaryKey | None = None
        self._fetching = asyncio.Lock()

    async def current(self) -> SigningKey:
        """Return a valid key, which is empty for unsigned requests. Raises ObjectStoreError and HttpError."""
        settings = self._settings
        if not settings.s3_ambient_credentials:
            return SigningKey(settings.s3_access_key_id, settings.s3_secret_access_key, settings.s3_region, "s3")
        if self._source is _AmbientSource.VARIABLES:
            access_key, secret = (self._variables[name] for name in self._source.value)
            token = self._variables.get("AWS_SESSION_TOKEN", "")
            return SigningKey(access_key, secret, settings.s3_region, "s3", token)
        async with self._fetching:
            key = self._temporary
            if key is None or key.expiration.timestamp() - RENEW_BEFORE_S < self._clock.signing_time():
                key = self._temporary = await self._fetched()
        return SigningKey(key.access_key_id, key.secret_access_key, settings.s3_region, "s3", key.token)

    async def _fetched(self) -> _TemporaryKey:
        fetchers: dict[_AmbientSource, Callable[[], Awaitable[_TemporaryKey]]] = {
            _AmbientSource.WEB_IDENTITY: self._of_web_identity,
            _AmbientSource.TASK: self._of_task,
            _AmbientSource.POD: self._of_pod,
            _AmbientSource.INSTANCE: self._of_instance,
        }
        try:
            return await fetchers[self._source]()
        except OSError as error:
            raise StoreUnavailableError(f"The token for s3_ambient_credentials cannot be read: {error}") from error
        except ValueError, msgspec.DecodeError, ElementTree.ParseError:  # their texts may quote a secret
            raise StoreUnavailableError("s3_ambient_credentials has received no valid credentials") from None

    async def _of_web_identity(self) -> _TemporaryKey:
        form = {
            "Action": "AssumeRoleWithWebIdentity",
            "Version": "2011-06-15",
            "RoleArn": self._variables["AWS_ROLE_ARN"],
            "RoleSessionName": self._variables.get("AWS_ROLE_SESSION_NAME", "WebIdentitySession"),
            "WebIdentityToken": self._token_in("AWS_WEB_IDENTITY_TOKEN_FILE"),
        }
        url = self._variables.get("AWS_ENDPOINT_URL_STS") or f"https://sts.{self._settings.s3_region}.amazonaws.com"
        headers = {"content-type": "application/x-www-form-urlencoded"}
        body = await _call(self._connect, "POST", url, headers, urlencode(form).encode())
        found = ElementTree.fromstring(body).iterfind(".//{*}Credentials/*")
        fields = {each.tag.rpartition("}")[2].removeprefix("Session"): each.text for each in found}
        return msgspec.convert(fields, _TemporaryKey)

    async def _of_task(self) -> _TemporaryKey:
        return await _key_at(_CONTAINER_HOST + self._variables["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"], {})

    async def _of_pod(self) -> _TemporaryKey:
        headers = {"authorization": self._token_in("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")}
        return await _key_at(self._variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"], headers)

    async def _of_instance(self) -> _TemporaryKey:
        """Ask the instance metadata service for a session, the role's name, and that role's key."""
        base = self._variables.get("AWS_METADATA_ENDPOINT", _INSTANCE_HOST).rstrip("/") + "/latest"
        headers, roles = await self._session_headers(f"{base}/api/token"), f"{base}/meta-data/iam/security-credentials/"
        role = await _call(HttpClient, "GET", roles, headers)
        return await _key_at(roles + quote(role.strip(), safe="+=,@"), headers)

    async def _session_headers(self, url: str) -> dict[str, str]:
        """Start a session of version 2 of that service. If it is denied, AWS_IMDSV1_FALLBACK allows doing without."""
        try:
            session = await _call(HttpClient, "PUT", url, {"x-aws-ec2-metadata-token-ttl-seconds": "600"})
        except AccessDeniedError:
            if self._may_lack_session:
                return {}
            raise
        return {"x-aws-ec2-metadata-token": session.decode()}

    def _token_in(self, variable: str) -> str:
        return Path(self._variables[variable]).read_text("utf-8").strip()


async def _key_at(url: str, headers: Mapping[str, str]) -> _TemporaryKey:
    """Return the key that a service of this machine gives as JSON. No proxy sees it."""
    return msgspec.json.decode(await _call(HttpClient, "GET", url, headers), type=_TemporaryKey)


async def _call(
    connect: Callable[[str], HttpClient], method: str, url: str, headers: Mapping[str, str], body: bytes = b""
) -> bytes:
    """Return the body of a credential service's answer. Raises ObjectStoreError, HttpError and ValueError."""
    if not all(text.isascii() and text.isprintable() for text in (url, *headers.values())):
        raise ValueError("a token or URL has a control character")
    parts = urlsplit(url)
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    async with aclosing(connect(f"{parts.scheme}://{parts.netloc}")) as client:
        answer = await client.request(method, path, headers, body, _TIMEOUT_S)
    if answer.status != 200:
        kind = AccessDeniedError if answer.status in (401, 403) else StoreUnavailableError
        raise kind(f"{client.url} gives s3_ambient_credentials no credentials (status {answer.status})")
    return answer.body
