"""The connection by which a consumer in this process reaches a router."""

from __future__ import annotations

import os
from collections import ChainMap
from collections.abc import Mapping
from typing import Final

from trizone.cluster.catalog.mappings import HOST_PATH
from trizone.cluster.consumer.ports import WAIT_S
from trizone.cluster.net.aws_client import AwsClient, body_of
from trizone.cluster.net.http_client import HttpError
from trizone.cluster.runtime.clock import SystemClock
from trizone.dynamo.errors import unavailable
from trizone.toolkit.client.dynamo_client import signing_key_in, trusting
from trizone.toolkit.client.target import Endpoint

TIMEOUT_S: Final = 3 * WAIT_S


class HostConnection:
    """Carries the calls of a `RemoteHost`. It signs and trusts as a `RouterClient` does. `endpoint` has a scheme."""

    def __init__(self, endpoint: Endpoint, variables: Mapping[str, str]) -> None:
        self.environment = ChainMap(dict(variables), os.environ)
        self.ca_bundle = self.environment.get("AWS_CA_BUNDLE", "") if endpoint.scheme == "https" else ""
        trusted = trusting(self.ca_bundle) if self.ca_bundle else None
        self._client = AwsClient(str(endpoint), None, SystemClock(), trusted)

    async def send(self, uuid: str, method: str, body: bytes, *, signed: bool = True) -> bytes:
        """Call a method of the host of the mapping with this UUID, and return its encoded result. Raises ApiError."""
        self._client.key = signing_key_in(self.environment) if signed else None  # `send` signs before it first waits
        try:
            return body_of(await self._client.send("PUT", f"{HOST_PATH}{uuid}/{method}", {}, body, TIMEOUT_S))
        except HttpError as error:
            raise unavailable(str(error)) from None

    def close(self) -> None:
        """Close the idle connections."""
        self._client.close()
