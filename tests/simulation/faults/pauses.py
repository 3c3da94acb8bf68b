"""A hypervisor pauses a machine together with its clocks, so nothing on it can tell that time has passed."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from tests.simulation.harness.cluster import Member
from tests.simulation.harness.region_cluster import ReplicatorMember

if TYPE_CHECKING:
    from tests.simulation.faults.storm import Storm

PAUSE_S: Final = (1.0, 3.0)
"""Most pauses outlast an election."""
RETRANSMISSION_S_MAX: Final = 0.6
"""What was sent to a paused machine arrives at most this long after it wakes."""
CALENDAR_SET_S: Final = (0.0, 2.0)
"""After this long, a time service corrects the calendar of a machine that has woken."""


@contextmanager
def paused(members: Sequence[Member]) -> Iterator[None]:
    """Pause the processes and the clocks of these members during the block."""
    for member in members:
        member.pause()
    try:
        yield
    finally:
        for member in members:
            member.wake()


def links_from(senders: Sequence[Member], receivers: Sequence[Member]) -> list[tuple[str, str]]:
    """Return the links from each sender to each receiver."""
    return [(sender.name, receiver.name) for sender in senders for receiver in receivers]


async def paused_server(storm: Storm) -> None:
    """Pause a server with a leading node, a router, and perhaps auto-admin's leader and a replicator."""
    if (leader := storm.leader()) is None:
        return
    cluster, random = storm.cluster, storm.random
    others = [cluster.auto_admin, *(each for each in cluster.members if isinstance(each, ReplicatorMember))]
    await _pause(storm, [leader, random.choice(cluster.routers), *(each for each in others if random.random() < 0.4)])


async def paused_machine(storm: Storm) -> None:
    """Pause any one machine. Requests from the others wait in its queues, or arrive after it has woken."""
    await _pause(storm, [storm.machine()])


async def _pause(storm: Storm, members: list[Member]) -> None:
    """Each sender's messages stop arriving just before the pause, and arrive at a time of their own after it.

    So answers to earlier heartbeats may follow new requests, and the news of a new leader may come last.
    """
    cluster, random = storm.cluster, storm.random
    if storm.over or any(member.is_paused for member in members):
        return
    others = [each for each in cluster.members if each not in members]
    senders = [each for each in others if each in cluster.nodes or random.random() < 0.5]
    for sender in senders:
        cluster.network.hold(links_from([sender], members))
    if not await storm.last(0.0, 0.2):
        return
    lags_before = [member.clock.paused_s for member in members]
    with paused(members):
        await storm.last(*PAUSE_S)
    for member, before in zip(members, lags_before, strict=True):
        cluster.start_work(_correct_calendar(storm, member, member.clock.paused_s - before))
    for sender in random.sample(senders, len(senders)):
        await storm.last(0.0, RETRANSMISSION_S_MAX / len(senders))
        cluster.network.release(links_from([sender], members))


async def _correct_calendar(storm: Storm, member: Member, lag_s: float) -> None:
    await asyncio.sleep(storm.random.uniform(*CALENDAR_SET_S))
    member.clock.skew += lag_s


KINDS: Final = {"paused server": paused_server, "paused machine": paused_machine}
