"""Lets the processes that wait for an absent partner go on without it: the work of `trizone cluster accept-loss`.

Invariants:
- A process is told only about a wait that the plan has shown, and itself checks that it still waits for those.
- No partner is given up while it answers, or while too few others run to serve without it.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from copy import replace
from dataclasses import dataclass
from typing import Final, Literal

from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.clients.accepted_loss import MEMBER_METHOD, NODE_METHOD
from trizone.cluster.clients.recovery import BRIEF_PATIENCE_S, POLL_S
from trizone.cluster.clients.survey import TIMEOUT_S, Survey
from trizone.cluster.features import Feature
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.wire import admin_pb2, node_pb2
from trizone.errors import UnreachableError
from trizone.toolkit.client.partner_status import PartnerWait, describe_wait, grouped, listed, remedy_for
from trizone.toolkit.client.status_model import Status, health_of, status_of
from trizone.toolkit.local.data_directory import ProcessRecord

SERVING_PATIENCE_S: Final = 30.0
"""How long the elections may take once the loss is accepted."""


@dataclass(frozen=True)
class LossReport:
    """The plan or the result. `trizone cluster accept-loss --json` prints it."""

    state: Literal["nothing waits", "planned", "accepted", "blocked"]
    waits: tuple[PartnerWait, ...]
    obstacles: tuple[str, ...] = ()
    """Why the state is "blocked"."""
    older_processes: tuple[str, ...] = ()
    """Those of a release that never waits for a partner."""


async def accept_loss(
    transport: Transport,
    cluster_id: str,
    take_survey: Callable[[], Awaitable[Survey]],
    launched: Sequence[ProcessRecord] = (),
    *,
    unsafe: bool = False,
    on_plan: Callable[[LossReport], None] = lambda _: None,
) -> LossReport:
    """Return who waits for whom or, with `unsafe`, end those waits and return the result. Raises UnreachableError.

    `launched` are the processes of `trizone up`. `on_plan` gets the plan before anything is changed.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + BRIEF_PATIENCE_S
    while True:
        survey = await take_survey()
        if not survey.reports and not any(survey.members.values()):
            raise UnreachableError(
                f"No process of cluster {cluster_id} answers: they are down, or they refuse the join token or the "
                "certificate."
            )
        status = status_of("", survey, launched)
        if _is_settled(status) or loop.time() >= deadline:
            break
        await asyncio.sleep(POLL_S)
    if not status.partner_waits:
        return LossReport("nothing waits", (), older_processes=tuple(_older_processes(survey)))
    plan = LossReport("planned", status.partner_waits)
    if not unsafe:
        return plan
    on_plan(plan)
    accepted = [each for each in plan.waits if each.state == "absent"]
    deadline = loop.time() + (SERVING_PATIENCE_S if accepted else 0)
    while True:
        shown = [part for each in status.partner_waits if (part := _shown_part(each, accepted))]
        refusals = await asyncio.gather(*(_tell(transport, cluster_id, each) for each in shown))
        await asyncio.sleep(POLL_S)
        status = status_of("", await take_survey(), launched)
        if not any(_still_down(status, accepted)) or loop.time() >= deadline:
            break
    obstacles = [f"{describe_wait(group)} {remedy_for(group[0])}" for group in grouped(status.partner_waits)]
    if down := list(_still_down(status, accepted)):
        obstacles = [*filter(None, refusals), *down, *obstacles]
    return replace(plan, state="blocked" if obstacles else "accepted", obstacles=tuple(obstacles))


def _is_settled(status: Status) -> bool:
    """Return whether each group with a majority has a leader or reports its wait, as it does soon after a start."""
    waits = [each for each in status.partner_waits if each.state != "running"]
    waiting = {partition for each in waits for partition in each.partitions}
    if any(health_of(each, status) == "no leader" and each.partition not in waiting for each in status.partitions):
        return False
    roles = [member.role for member in status.auto_admins]
    has_majority = 2 * roles.count("unknown") < len(roles)
    return "leader" in roles or not has_majority or any(each.role == "autoadmin" for each in waits)


def _older_processes(survey: Survey) -> Iterator[str]:
    for report in map(node_pb2.Report.FromString, survey.reports):
        if report.supported_level < Feature.PARTNERS:
            yield report.node.name
    for address, reply in survey.members.items():
        if reply and admin_pb2.StatusReply.FromString(reply).member.supported_level < Feature.PARTNERS:
            yield f"auto-admin {address}"


def _shown_part(wait: PartnerWait, accepted: Sequence[PartnerWait]) -> PartnerWait | None:
    """Return as much of a present wait as the plan has shown, or None."""
    alike = [
        each for each in accepted if (each.role, each.state, each.awaited) == (wait.role, wait.state, wait.awaited)
    ]
    if wait.role == "autoadmin":
        return wait if alike else None
    shown = {partition for each in alike for partition in each.partitions}
    partitions = tuple(sorted(shown.intersection(wait.partitions)))
    return replace(wait, partitions=partitions) if partitions else None


async def _tell(transport: Transport, cluster_id: str, wait: PartnerWait) -> str:
    """Tell a process to go on. Return why it has not, or ""."""
    request = node_pb2.AcceptLossRequest(
        cluster_id=cluster_id, partitions=wait.partitions, nodes=wait.awaited_nodes, members=wait.awaited_members
    )
    method = MEMBER_METHOD if wait.role == "autoadmin" else NODE_METHOD
    try:
        reply = await transport.call(wait.address, method, request.SerializeToString(), TIMEOUT_S)
    except (TransportError, OSError) as error:
        return f"{wait.process} does not answer this command: {str(error).rstrip('.')}."
    reason = node_pb2.AcceptLossReply.FromString(reply).error_message
    return reason and f"{wait.process} refuses this command. {reason}"


def _still_down(status: Status, accepted: Sequence[PartnerWait]) -> Iterator[str]:
    """Yield a sentence for the tables, and one for auto-admin, if they have waited and do not work yet."""
    if any(each.role == "autoadmin" for each in accepted) and all(each.role != "leader" for each in status.auto_admins):
        yield "Auto-admin still has no leader."
    waited = {partition for each in accepted for partition in each.partitions}
    still_waiting = {partition for each in status.partner_waits for partition in each.partitions}
    down = {
        each.base_table or INTERNAL_NAME
        for each in (*status.partitions, *status.sealed_partitions)
        if each.partition in waited and (not each.leader or each.partition in still_waiting)
    }
    if down:
        yield f"Partitions of {listed(sorted(down))} still have no leader; `trizone status` says why."
