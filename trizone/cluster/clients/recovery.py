"""The operator's side of `trizone cluster recover`: it gets the plan, begins the recovery, and follows it to its end.

Any member of auto-admin answers (`autoadmin/recovery/calls.py`), because there may be no leader. All progress is in the
catalog, so the same call resumes after an interruption.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Literal

import msgspec

from trizone.cluster.archive.later_states import ArchivedState
from trizone.cluster.catalog.recoveries import PartitionLoss
from trizone.cluster.clients.survey import TIMEOUT_S, node_reports, take_survey
from trizone.cluster.identity.questions import first_reply
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import unavailable, validation

METHOD: Final = "Admin/Recover"
CALL_TIMEOUT_S: Final = 60.0
POLL_S: Final = 0.5
BRIEF_PATIENCE_S: Final = 10.0
"""How long a process may take to start, or to be missed after it has stopped."""
LONG_PATIENCE_S: Final = 90.0
"""How long auto-admin may take to elect a leader, and a node to miss one whose machine has frozen."""


class LostNode(msgspec.Struct, frozen=True):
    """A storage node that a recovery gives up."""

    id: int
    name: str
    zone: str
    address: str


class Takeover(msgspec.Struct, frozen=True):
    """Auto-admin has lost its majority or its catalog, and `member` continues. Members are named by address."""

    member: str
    catalog_of: str
    """The node that has the newest copy of the catalog; empty if the member's own is as new."""
    lost_members: tuple[str, ...]


class RecoveryReport(msgspec.Struct, frozen=True):
    """The plan, progress or result of a recovery. `trizone cluster recover --json` prints it."""

    state: Literal["planned", "running", "ended"]
    number: int
    lost_nodes: tuple[LostNode, ...]
    losses: tuple[PartitionLoss, ...] = ()
    untouched_tables: tuple[str, ...] = ()
    untouched_partitions: int = 0
    takeover: Takeover | None = None
    archived: tuple[ArchivedState, ...] = ()
    """What the archive had of each table with a recovery window, when the plan was made."""
    advice: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()
    started: float = 0.0
    ended: float = 0.0


class RecoveryRefusedError(Exception):
    """A step cannot be taken. If the cause may pass by itself, the step is worth repeating for `patience_s`."""

    def __init__(self, reason: str, patience_s: float = 0.0) -> None:
        super().__init__(reason)
        self.patience_s = patience_s


def still_running(names: str) -> RecoveryRefusedError:
    """Return the refusal for processes that were to be given up, and answer."""
    return RecoveryRefusedError(
        f"There is an answer from {names}, so nothing was changed. Name only nodes that are off and lost for good."
    )


async def recover_cluster(
    transport: Transport,
    cluster_id: str,
    auto_admins: Sequence[str],
    seeds: Sequence[str],
    *,
    nodes: Sequence[str] = (),
    zones: Sequence[str] = (),
    unsafe: bool = False,
    on_plan: Callable[[RecoveryReport], None] = lambda _: None,
    on_waiting: Callable[[Sequence[str]], None] = lambda _: None,
) -> RecoveryReport:
    """Return the plan for the loss of these nodes and zones or, with `unsafe`, carry it out and return the report.

    If they were given up before, that recovery takes the plan's place. `on_plan` gets a plan before it is begun, and
    `on_waiting` gets the causes of each pause. Raises ApiError.
    """
    request = admin_pb2.RecoveryRequest(cluster_id=cluster_id, nodes=nodes, zones=zones, seeds=seeds)
    client = _RecoveryClient(transport, auto_admins, request)
    plans: list[RecoveryReport] = []
    loop = asyncio.get_running_loop()
    began = loop.time()

    async def start() -> RecoveryReport:
        member, plan = await client.plan()
        if not unsafe or plan.state != "planned":
            return plan
        if plans and not _given_up(plan) <= _given_up(plans[0]):
            raise RecoveryRefusedError("More processes have fallen silent since the plan was shown. Check it again.")
        if _given_up(plan) and not plan.lost_nodes and loop.time() - began < LONG_PATIENCE_S:
            reason = "Auto-admin has lost its majority during the recovery. Its silent members are given up soon."
            raise RecoveryRefusedError(reason, 2 * LONG_PATIENCE_S)
        if plan not in plans:
            plans.append(plan)
            on_plan(plan)
        return await client.begin(member, plan)

    report = await _patiently(start, on_waiting)
    while unsafe and report.state == "running":
        on_waiting(report.waiting)
        await asyncio.sleep(POLL_S)
        report = await _patiently(client.progress, on_waiting)
    if plans:
        return msgspec.structs.replace(report, takeover=plans[-1].takeover, archived=plans[-1].archived)
    return report


def _given_up(plan: RecoveryReport) -> set[int | str]:
    """Return the nodes and the members of auto-admin that a plan gives up."""
    return {*(node.id for node in plan.lost_nodes), *(plan.takeover.lost_members if plan.takeover else ())}


async def _patiently(
    step: Callable[[], Awaitable[RecoveryReport]], on_waiting: Callable[[Sequence[str]], None]
) -> RecoveryReport:
    """Repeat a step until it succeeds, or one refusal has outlasted its patience. Raises ApiError."""
    loop = asyncio.get_running_loop()
    first_seen: dict[str, float] = {}
    while True:
        try:
            return await step()
        except RecoveryRefusedError as refusal:
            reason = str(refusal)
            if not refusal.patience_s:
                raise validation(reason) from None
            waited_s = loop.time() - first_seen.setdefault(reason, loop.time())
            if waited_s >= refusal.patience_s:
                raise unavailable(reason) from None
            if waited_s >= BRIEF_PATIENCE_S:
                on_waiting([reason])
        await asyncio.sleep(POLL_S)


class _RecoveryClient:
    """Makes one attempt at each step. All methods raise RecoveryRefusedError."""

    def __init__(self, transport: Transport, members: Sequence[str], request: admin_pb2.RecoveryRequest) -> None:
        self._transport = transport
        self._members = members
        self._request = request

    async def plan(self) -> tuple[str, RecoveryReport]:
        """Return the address of the member that leads or is to take over, and its plan."""
        cluster_id = self._request.cluster_id
        survey = await take_survey(self._transport, cluster_id, "", self._members, ())
        running = {at: admin_pb2.StatusReply.FromString(reply) for at, reply in survey.members.items() if reply}
        if not running:
            raise RecoveryRefusedError(
                f"No auto-admin answers at {', '.join(self._members)}. Start one member, on an empty data directory if "
                "all are lost. If one runs, check the join token and the certificates.",
                BRIEF_PATIENCE_S,
            )
        asked = [at for at, status in running.items() if status.member.serving] or list(running)
        replies = await asyncio.gather(*(self._call(at, admin_pb2.RecoveryRequest(step="PLAN")) for at in asked))
        # The other members only refer to the one that decides, with long patience.
        member, reply = min(zip(asked, replies, strict=True), key=lambda each: each[1].patience_s)
        plan = _report_in(reply)
        if plan.state == "planned":  # the operator's machine may reach what that member cannot
            lost = {node.id: node.address for node in plan.lost_nodes}
            reports = await node_reports(self._transport, cluster_id, list(lost.values()))
            answering = [each.node.name for each in reports if each.node.node in lost]
            if plan.takeover:
                answering += [f"auto-admin {at}" for at in plan.takeover.lost_members if at in running]
            if answering:
                raise still_running(", ".join(answering))
        return member, plan

    async def begin(self, member: str, plan: RecoveryReport) -> RecoveryReport:
        """Have the member begin its plan."""
        lost = [node.id for node in plan.lost_nodes]
        step = admin_pb2.RecoveryRequest(step="BEGIN", lost=lost, takes_over=plan.takeover is not None)
        return _report_in(await self._call(member, step))

    async def progress(self) -> RecoveryReport:
        """Return the state of the last recovery, from auto-admin's leader."""

        async def ask(member: str) -> bytes:
            return (await self._call(member, admin_pb2.RecoveryRequest(step="FOLLOW"), TIMEOUT_S)).report

        if report := await first_reply(ask, self._members):
            return msgspec.json.decode(report, type=RecoveryReport)
        raise RecoveryRefusedError(
            "Auto-admin has no leader. The recovery goes on once it has one, and the same command then follows it.",
            LONG_PATIENCE_S,
        )

    async def _call(
        self, member: str, step: admin_pb2.RecoveryRequest, timeout_s: float = CALL_TIMEOUT_S
    ) -> admin_pb2.RecoveryReply:
        step.MergeFrom(self._request)
        step.member = member
        try:
            reply = await self._transport.call(member, METHOD, step.SerializeToString(), timeout_s)
        except TransportError:
            reason = f"Auto-admin {member} does not answer this command."
            return admin_pb2.RecoveryReply(error_message=reason, patience_s=BRIEF_PATIENCE_S)
        return admin_pb2.RecoveryReply.FromString(reply)


def _report_in(reply: admin_pb2.RecoveryReply) -> RecoveryReport:
    if reply.error_message:
        raise RecoveryRefusedError(reply.error_message, reply.patience_s)
    return msgspec.json.decode(reply.report, type=RecoveryReport)
