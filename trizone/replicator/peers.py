"""Calls the replicators of other regions, failing over between each region's addresses."""

import logging
from collections.abc import Iterable
from typing import Final

from google.protobuf.message import DecodeError, Message

from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.link_probes import REGION_PROBE, ProbedLink
from trizone.cluster.net.transport import CallFailedError, Transport, TransportError

CALL_TIMEOUT_S: Final = 20.0
"""How long a call may take: longer than a leader takes to be replaced."""

_log = logging.getLogger(__name__)


class PeerError(Exception):
    """Another region could not be reached, or reported a failure. The message is one plain sentence."""


class PeerRegions:
    """The client for other regions' replicators, any of which can serve a call for its region.

    `peers` has one `REGION=ADDRESS` per replicator, as in the setting of that name.
    """

    def __init__(self, transport: Transport, peers: Iterable[str]) -> None:
        self._transport = transport
        self._addresses: dict[str, list[str]] = {}
        self.errors: dict[str, str] = {}  # by region: why its last call failed; absent after a success
        for peer in peers:
            region, _, address = peer.partition("=")
            self._addresses.setdefault(region, []).append(address)

    def probed_links(self) -> dict[str, ProbedLink]:
        """Return a new link to each replicator of the other regions, by a name for operators."""
        return {
            f"the replicator of {region} at {address}": ProbedLink(
                self._transport, address, REGION_PROBE, Envelope(region=region)
            )
            for region, addresses in self._addresses.items()
            for address in addresses
        }

    @property
    def regions(self) -> list[str]:
        """The names of all other regions, sorted."""
        return sorted(self._addresses)

    def addresses(self, region: str) -> list[str]:
        """Return the addresses of the region's replicators."""
        return list(self._addresses.get(region, []))

    async def call[M: Message](
        self, region: str, method: str, request: Message, reply_type: type[M], timeout_s: float = CALL_TIMEOUT_S
    ) -> M:
        """Call `Regions/<method>` on the region's replicators in turn, starting with the last one that answered.

        `timeout_s` applies to each of them. Raises PeerError if none answers.
        """
        addresses = self._addresses.get(region, [])
        message, reason = request.SerializeToString(), "it is not among the settings"
        for address in list(addresses):
            try:
                answer = await self._transport.call(
                    address, f"Regions/{method}", message, timeout_s, Envelope(region=region)
                )
                reply = reply_type()
                reply.ParseFromString(answer)
            except (TransportError, OSError, DecodeError) as error:
                reason = f"{error.problem} at {address}" if isinstance(error, CallFailedError) else str(error)
                # The next call begins with another one.
                addresses.append(addresses.pop(addresses.index(address)))
                continue
            self.errors.pop(region, None)
            return reply
        if region not in self.errors:
            _log.warning("region %s cannot be reached: %s", region, reason)
        self.errors[region] = reason
        raise PeerError(f"Region {region} cannot be reached: {reason}")
