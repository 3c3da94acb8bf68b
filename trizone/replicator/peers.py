"""Calls the replicators of other regions, failing over between each region's addresses."""

import logging
from collections.abc import Collection
from typing import Final

from google.protobuf.message import DecodeError, Message

from trizone.cluster.features import FLOOR_LEVEL
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.link_probes import REGION_PROBE, ProbedLink
from trizone.cluster.net.transport import CallFailedError, Transport, TransportError
from trizone.cluster.wire import regions_pb2

CALL_TIMEOUT_S: Final = 20.0
"""How long a call may take: longer than a leader takes to be replaced."""

_log = logging.getLogger(__name__)


class PeerError(Exception):
    """Another region could not be reached, or reported a failure. The message is one plain sentence."""


class PeerRegions:
    """The client for other regions' replicators, any of which can serve a call for its region.

    `peers` has one `REGION=ADDRESS` per replicator, as in the setting of that name.
    """

    def __init__(self, transport: Transport, own_region: str, peers: Collection[str]) -> None:
        self._own_region = own_region
        self._transport = transport
        self._addresses: dict[str, list[str]] = {}
        self.levels = dict.fromkeys((peer.partition("=")[0] for peer in peers), 0)
        """The feature level that each region requires, or 0 until it has told."""
        self._admitted: set[str] = set()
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

    def is_admitted(self, region: str) -> bool:
        """Return whether the region is known to require the floor's level. An older one would lose definitions."""
        return region in self._admitted

    def hear_level(self, region: str, level: int) -> None:
        """Note the level that a region requires. It falls only if the region is restored under an older release."""
        if region in self.levels:
            self.levels[region] = level
        if level >= FLOOR_LEVEL:
            self._admitted.add(region)
        else:
            self._admitted.discard(region)

    async def admit(self, region: str, timeout_s: float = CALL_TIMEOUT_S) -> None:
        """Raise PeerError unless the region requires the floor's level. The question for that carries no tables."""
        if self.is_admitted(region):
            return
        question = regions_pb2.ExchangeRequest(region=self._own_region, to_region=region)
        reply = await self._call_any(region, "Exchange", question, regions_pb2.ExchangeReply, timeout_s)
        if reply.known or reply.required_level:
            self.hear_level(region, reply.required_level)
        if not self.is_admitted(region):
            too_low = f"it runs below feature level {FLOOR_LEVEL}, so upgrade it"
            has_told = reply.known or reply.required_level
            raise self._failure(region, reply.error or (too_low if has_told else "it has no catalog yet"))

    async def call[M: Message](
        self, region: str, method: str, request: Message, reply_type: type[M], timeout_s: float = CALL_TIMEOUT_S
    ) -> M:
        """Call `Regions/<method>` on the region's replicators in turn, starting with the last one that answered.

        `timeout_s` applies to each of them. Raises PeerError if none answers, or if the region is too old.
        """
        await self.admit(region, timeout_s)
        reply = await self._call_any(region, method, request, reply_type, timeout_s)
        self.errors.pop(region, None)
        return reply

    async def _call_any[M: Message](
        self, region: str, method: str, request: Message, reply_type: type[M], timeout_s: float
    ) -> M:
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
            return reply
        raise self._failure(region, reason)

    def _failure(self, region: str, reason: str) -> PeerError:
        if region not in self.errors:
            _log.warning("region %s cannot be reached: %s", region, reason)
        self.errors[region] = reason
        return PeerError(f"Region {region} cannot be reached: {reason}")
