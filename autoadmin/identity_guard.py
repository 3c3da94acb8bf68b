"""Auto-admin's part in telling its cluster and its members from their copies (`trizone/cluster/identity/`)."""

import asyncio
from collections.abc import Sequence
from typing import Final

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.forking import with_fork
from trizone.autoadmin.consensus.member import AdminMember
from trizone.autoadmin.consensus.peers import METHOD as MEMBER_METHOD
from trizone.autoadmin.consensus.state import StateError
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.history import fork_problem
from trizone.cluster.identity import clones, vouching
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.identity.questions import Questions
from trizone.cluster.identity.refusals import SHOWN_S
from trizone.cluster.identity.rules import RefusalCause
from trizone.cluster.net.envelope import Introduction
from trizone.cluster.net.transport import CallRefusedError, TransportError, UnaryHandler
from trizone.cluster.settings import AutoAdminSettings
from trizone.cluster.wire import admin_pb2

PROBE_TIMEOUT_S: Final = 0.5


class MemberGivenUpError(StateError):
    """A recovery has given this member up. Its process sets the state aside, and exits."""


class MemberGuard:
    """Checks a member's callers, and stops the member if it is a clone or lost. Create it once that has loaded."""

    def __init__(
        self, settings: AutoAdminSettings, transport: CheckedTransport, member: AdminMember, control: Control
    ) -> None:
        self._settings = settings
        self._transport = transport
        self._member = member
        self._control = control
        self._roll_call = member.attester.roll_call
        self._probes: Questions[int] = Questions(clones.ANSWER_KEPT_S)
        self._reported: list[str] = []
        self._reported_until = 0.0
        self.callers: dict[int, tuple[str, float]] = {}
        """Each storage node's address, and when it last called. Nodes keep calling all members while none leads."""
        nodes = clones.Clones(transport, self._roll_call)
        self.handlers: dict[str, UnaryHandler] = {
            clones.ADMIN_METHOD: nodes.answer_claim,
            vouching.METHOD: self._answer_runs,
        }
        run = self._roll_call.run
        control.begin_run(run)
        transport.describe(member=member.record.replica, run=run, auto_admins=(settings.listen, *settings.peers))
        transport.leader.heard(run, on_stream=True)
        transport.checks = [nodes.check, self._check_member, self._note_caller]
        transport.on_refused = self._refused
        control.listen(self._check_fork)  # the saved catalog lags behind the log
        self._check_fork()

    def record_fork(self, catalog: Catalog) -> CatalogChange | None:
        """Record a new setting `fork` once a node has it too. So a mistake in one file changes nothing."""
        settings = self._settings
        if not self._control.view.nodes:
            return None
        return with_fork(catalog, settings.fork, {settings.region, *settings.fork_regions})

    def _check_fork(self) -> None:
        if problem := fork_problem(self._control.topology.history.fork, self._settings.fork):
            self._member.tasks.fail(StateError(problem))

    def note_refusals(self, texts: Sequence[str]) -> None:
        """Keep a replicator's refusals for the status, which does not ask replicators."""
        if texts:
            self._reported, self._reported_until = list(texts), self._control.now() + SHOWN_S

    def refusals(self) -> list[str]:
        """Return the refusals that the status should show."""
        reported = self._reported if self._control.now() < self._reported_until else []
        return [*self._transport.refusals.shown(), *reported]

    async def _answer_runs(self, _: bytes) -> bytes:
        heard = self._roll_call.heard
        others = [heard[peer.replica][0] for peer in self._member.peers if peer.replica in heard]
        runs = admin_pb2.MemberRuns(own=self._roll_call.run, others=others, leads=self._control.serving)
        return runs.SerializeToString()

    async def _note_caller(self, _method: str, sender: Introduction) -> None:
        if sender.node and sender.address:
            self.callers[sender.node] = sender.address, self._control.now()

    async def _check_member(self, method: str, sender: Introduction) -> None:
        """Refuse a new run of a member while its former run still answers at the address in the settings."""
        if method != MEMBER_METHOD or self._roll_call.knows(sender.member, sender.run):
            return
        own = self._transport.introduction()
        if self._roll_call.has_retired(sender.member, sender.run):
            raise clones.replaced_refusal(own, sender)
        if sender.member == own.member and sender.run != own.run:
            raise clones.clone_refusal(own, sender, own)
        if sender.member in self._roll_call.heard:
            # After this member's own start, it does not know yet which address is whose.
            addresses = [peer.address for peer in self._member.peers if peer.replica in (0, sender.member)]
            for address, run in zip(addresses, await asyncio.gather(*map(self._run_at, addresses)), strict=True):
                if run != sender.run and self._roll_call.knows(sender.member, run):
                    raise clones.clone_refusal(own, sender, f"auto-admin at {address}")

    async def _run_at(self, address: str) -> int:
        async def ask() -> int:
            try:
                reply = await self._transport.call(address, vouching.METHOD, b"", PROBE_TIMEOUT_S)
            except TransportError:
                return 0
            return admin_pb2.MemberRuns.FromString(reply).own

        return await self._probes.answer(address, ask)

    def _refused(self, _method: str, error: CallRefusedError) -> None:
        if error.cause == RefusalCause.LOST:
            self._member.tasks.fail(MemberGivenUpError(str(error)))
        elif error.cause == RefusalCause.REPLACED or (
            error.cause == RefusalCause.CLONE and not self._roll_call.answered
        ):
            self._member.tasks.fail(StateError(str(error)))
