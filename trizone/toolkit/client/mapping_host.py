"""Connects the consumer of an event source mapping, when it runs in a tool's process, to a router.

A *consumer* passes a stream's records to a handler. It reads them and saves its progress through a *host*, which is in
a router. `trizone.cluster.consumer.remote.RemoteHost` encodes those calls, and this module sends them over HTTP.
"""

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
from trizone.toolkit.client.dynamo_client import client_tls_context, signing_key_in
from trizone.toolkit.client.target import Endpoint

TIMEOUT_S: Final = 3 * WAIT_S


class HostConnection:
    """An asynchronous HTTP connection to the router at `endpoint`, which must have a scheme.

    Credentials and trusted authorities come from the environment's AWS variables, which `variables` override.
    """

    def __init__(self, endpoint: Endpoint, variables: Mapping[str, str]) -> None:
        self.environment = ChainMap(dict(variables), os.environ)
        self.ca_bundle = self.environment.get("AWS_CA_BUNDLE", "") if endpoint.scheme == "https" else ""
        trusted = client_tls_context(self.ca_bundle) if self.ca_bundle else None
        self._client = AwsClient(str(endpoint), None, SystemClock(), trusted)

    async def send(self, uuid: str, method: str, body: bytes, *, signed: bool = True) -> bytes:
        """Call a method of the host of the mapping with this UUID, and return its encoded result. Raises ApiError."""
        # Concurrent calls can share this attribute, because the client signs before its first await.
        self._client.key = signing_key_in(self.environment) if signed else None
        try:
            return body_of(await self._client.send("PUT", f"{HOST_PATH}{uuid}/{method}", {}, body, TIMEOUT_S))
        except HttpError as error:
            raise unavailable(str(error)) from None

    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()
