"""Checks who calls a replicator, so that of a region and its copy only one is accepted.

The one that counts is at the addresses in the setting `peers`. So a caller from another region is presented to the
replicators there, which say whether it is of their cluster. While none of them answers, their last answer holds. If
there is none, the caller counts as a region that has moved.
"""

from functools import partial
from typing import Final

import msgspec

from trizone.cluster.features import FLOOR_LEVEL
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.identity.questions import Questions, first_reply
from trizone.cluster.identity.rules import RefusalCause, check_cluster, refusal
from trizone.cluster.identity.vouching import Vouching
from trizone.cluster.net.envelope import Envelope, Introduction
from trizone.cluster.net.transport import CallRefusedError
from trizone.cluster.security.access import REGIONS
from trizone.replicator.peers import PeerError, PeerRegions

METHOD: Final = "Regions/Vouch"
CALL_TIMEOUT_S: Final = 3.0
ASK_INTERVAL_S: Final = 2.0
"""How often the question is repeated while the caller goes on calling. Only the first answer is waited for."""
CALLERS_KEPT: Final = 256
OURS, NOT_OURS = b"yes", b"no"


class Callers:
    """The check of one replicator."""

    def __init__(self, transport: CheckedTransport, peers: PeerRegions) -> None:
        self._transport = transport
        self._peers = peers
        self._vouching = Vouching(transport)
        self._questions: Questions[None] = Questions(ASK_INTERVAL_S)
        self._answers: dict[int, bytes] = {}  # by the caller's run

    async def check(self, method: str, sender: Introduction) -> None:
        """Raise CallRefusedError if the sender belongs to a copy of this region or of another."""
        if not method.startswith(REGIONS):
            await self._vouching.check(sender)
        elif method != METHOD:
            await self._check_region(sender)
            await self._check_level(method, sender)

    async def vouch(self, message: bytes) -> bytes:
        """Regions/Vouch: say whether the process that the message introduces is of this cluster."""
        process, own = msgspec.json.decode(message, type=Introduction), self._transport.introduction()
        if process.run != own.run:
            if not self._transport.topology().version:
                return b""  # it cannot tell yet
            try:
                check_cluster(own, process)
                await self._vouching.check(process)
            except CallRefusedError:
                return NOT_OURS
        return OURS

    async def _check_region(self, sender: Introduction) -> None:
        if sender.run in self._answers:
            self._questions.begin(sender.run, partial(self._ask, sender))
        else:
            await self._questions.answer(sender.run, partial(self._ask, sender))
        if self._answers.get(sender.run) == NOT_OURS:
            listed = ", ".join(sorted(self._peers.addresses(sender.region)))
            finding = f"region {sender.region} is the cluster at {listed}, and it belongs to another"
            raise refusal(RefusalCause.COPY, self._transport.introduction(), sender, finding)

    async def _check_level(self, method: str, sender: Introduction) -> None:
        """Refuse a region below the floor. An exchange passes, since regions ask for each other's level with it."""
        if sender.required_level:
            self._peers.hear_level(sender.region, sender.required_level)
        if method != "Regions/Exchange":
            try:
                await self._peers.admit(sender.region, CALL_TIMEOUT_S)
            except PeerError as error:
                finding = f"its region may run below feature level {FLOOR_LEVEL}. {error}"
                raise refusal(RefusalCause.TOO_OLD, self._transport.introduction(), sender, finding) from None

    async def _ask(self, sender: Introduction) -> None:
        message, to = msgspec.json.encode(sender), Envelope(region=sender.region)
        answer = await first_reply(
            lambda address: self._transport.call(address, METHOD, message, CALL_TIMEOUT_S, to),
            self._peers.addresses(sender.region),
        )
        last = self._answers.pop(sender.run, b"")
        self._answers[sender.run] = answer or last
        if len(self._answers) > CALLERS_KEPT:
            del self._answers[next(iter(self._answers))]
