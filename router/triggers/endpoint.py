"""An AWS service that a setting names, such as Lambda or Kinesis."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from trizone.cluster.net.http_client import HttpAnswer, HttpClient
from trizone.cluster.security.signing import SigningKey, signed_headers
from trizone.cluster.settings import RouterSettings


class ServiceEndpoint(NamedTuple):
    """Emulators route by the signature's service and region, so requests are signed even without a real key."""

    client: HttpClient
    key: SigningKey

    @classmethod
    def of(cls, url: str, service: str, settings: RouterSettings) -> ServiceEndpoint:
        """The service at `url`, with connections of its own."""
        key, secret = settings.trigger_access_key_id or "trizone", settings.trigger_secret_access_key or "trizone"
        return cls(HttpClient(url), SigningKey(key, secret, settings.region, service))

    async def post(self, path: str, headers: Mapping[str, str], body: bytes, now: float, seconds: float) -> HttpAnswer:
        """`path` is percent-encoded, and `headers` are signed. Raises HttpError."""
        path = self.client.prefix + path
        signed = signed_headers(self.key, now, "POST", path, {"host": self.client.authority, **headers}, body)
        return await self.client.request("POST", path, signed, body, seconds)
