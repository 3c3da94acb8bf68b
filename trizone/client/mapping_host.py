"""The connection by which a consumer in this process reaches a router."""

from __future__ import annotations

import os
from collections import ChainMap
from collections.abc import Mapping
from typing import Final

from trizone.client.router_client import error_in, signed_headers, trusting
from trizone.client.target import Endpoint
from trizone.cluster.catalog.mappings import HOST_PATH
from trizone.cluster.consumer.ports import WAIT_S
from trizone.cluster.net.http_client import HttpClient, HttpError
from trizone.dynamo.errors import unavailable

TIMEOUT_S: Final = 3 * WAIT_S


class HostConnection:
    """It signs and trusts as a `RouterClient` does. The `endpoint` must have a scheme."""

    def __init__(self, endpoint: Endpoint, variables: Mapping[str, str]) -> None:
        self.environment = ChainMap(dict(variables), os.environ)
        self.ca_bundle = self.environment.get("AWS_CA_BUNDLE", "") if endpoint.scheme == "https" else ""
        trusted = trusting(self.ca_bundle) if self.ca_bundle else None
        self._http = HttpClient(str(endpoint), trusted)

    async def send(self, uuid: str, method: str, body: bytes, *, signed: bool = True) -> bytes:
        """For `RemoteHost`. Raises ApiError."""
        path = f"{HOST_PATH}{uuid}/{method}"
        headers = signed_headers(self._http.authority, path, self.environment, "PUT", body) if signed else {}
        try:
            answer = await self._http.request("PUT", path, headers, body, TIMEOUT_S)
        except HttpError as error:
            raise unavailable(str(error)) from None
        if answer.status == 200:
            return answer.body
        raise error_in(answer.status, answer.body)

    def close(self) -> None:
        """Close the idle connections."""
        self._http.close()
