"""Keeps the cluster's injected faults, counts their hits, and sends them to every process.

Users inject faults to test their applications. Routers pass their commands to this controller, which runs in
auto-admin. The *agent* in each process (trizone/cluster/faults/agent.py) keeps a stream open, receives every new
`FaultState` and acknowledges its version. Nodes are killed and frozen through their supervisor. A *hit* is a request
that a fault affects. A *transition* is a change of a table that the fault slow-table shows as unfinished. A *lease*
is a name that a client keeps renewing; the faults that it sets under that name end when it stops.

Processes use the auto-admin member with the lowest address. One counter for all routers makes "the next N requests"
exact. Faults live in memory only, so they need no quorum or disk space, and they end with this process.
"""

import asyncio
import logging
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Iterable
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import count
from typing import Final

import msgspec

from trizone.cluster.faults import messages
from trizone.cluster.faults.messages import TRANSITIONS_MAX, FaultState, NodeLocation, StoppedNodes, Transition
from trizone.cluster.faults.model import (
    KINDS,
    LEASE_S,
    LINK_KINDS,
    REQUEST_KINDS,
    Fault,
    FaultError,
    FaultStatus,
    check_known,
)
from trizone.cluster.faults.network import check_link
from trizone.cluster.net.sender import Sender
from trizone.cluster.net.transport import Handlers, Stream
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.security.access import REPLICATOR, ROUTER
from trizone.cluster.timekeeping.keeper import CALL_TIMEOUT_S as TIME_CALL_TIMEOUT_S
from trizone.cluster.timekeeping.reporting import is_called
from trizone.cluster.wire import admin_pb2

ACTIVE_MAX: Final = 100
LEASES_MAX: Final = 100
ENDED_MAX: Final = 1_000
"""Ended faults are kept so that tests can read their hits."""
FIRST_ATTEMPTS_MAX: Final = 10_000
"""The latest calls without numbered attempts whose retries are recognised."""
RECENT_S: Final = 10.0
"""Two scrapes of Prometheus, which would otherwise miss a short fault."""
CONNECT_TIMEOUT_S: Final = 2.0
ACKNOWLEDGE_TIMEOUT_S: Final = 10.0
NODE_START_TIMEOUT_S: Final = 30.0

type Supervise = Callable[[StoppedNodes], Awaitable[None]]
"""Stops these nodes and starts all others. Raises FaultError."""

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _FaultEntry:
    """A fault and its state. `ends_at` (boot time) and `timer` are set if it lasts for a given time."""

    id: int
    fault: Fault
    lease: str = ""
    hits: int = 0
    recent_until: float = 0.0
    ends_at: float | None = None
    timer: asyncio.TimerHandle | None = None


@dataclass(slots=True)
class _TransitionEntry:
    """A transition's fault, its remaining phases, and the timer that ends the first of them."""

    owner: _FaultEntry
    phases: list[Transition]
    timer: asyncio.TimerHandle


@dataclass(slots=True, eq=False)
class _AgentSession:
    """The open stream of one process. `name` and `process` are those of its `AgentHello`."""

    name: str
    process: str
    sender: Sender
    acknowledged: int = -1
    """The version of the last `FaultState` that the process has put into effect."""


class FaultController:
    """Serves the fault commands and the agents' streams, through `handlers`.

    Adding or clearing a fault returns once every running process has put the change into effect. If one has not
    acknowledged it within `ACKNOWLEDGE_TIMEOUT_S`, the command succeeds anyway.

    A restart is a kill that ends at once: `_add` publishes it, which kills the node, and then publishes its end, which
    starts the node and waits for it. `shares_loop` means that the whole cluster runs on this event loop.
    """

    def __init__(self, cluster_id: str, clock: Clock, supervise: Supervise, *, shares_loop: bool = False) -> None:
        self.handlers = Handlers({messages.COMMAND: self._serve_command}, {messages.WATCH: self._serve_agent})
        self._cluster_id = cluster_id
        self._clock = clock
        self._supervise = supervise
        self._shares_loop = shares_loop
        self._ids = count(1)
        self._active: dict[int, _FaultEntry] = {}
        self._ended: dict[int, _FaultEntry] = {}
        self._leases: dict[str, asyncio.TimerHandle] = {}
        self._nodes: dict[str, NodeLocation] = {}  # by address, as the last `AddFault` listed them
        self._first_attempts: OrderedDict[str, str] = OrderedDict()  # request ids, by the digest of their call
        self._expired_iterators: deque[str] = deque(maxlen=ENDED_MAX)  # digests of streams' shard iterators
        self._transitions: dict[str, _TransitionEntry] = {}  # by request id
        self._state = FaultState()  # as last published
        self._stopped = StoppedNodes()  # as the supervisor last confirmed
        self._supervising = asyncio.Lock()
        self._shifted_zone = ""  # the last one in which a storage node got a wrong clock
        self._shifting = asyncio.Lock()
        self._sessions: set[_AgentSession] = set()
        self._sessions_changed = asyncio.Event()
        self._tasks = Tasks()

    @property
    def is_unused(self) -> bool:
        """Whether no fault was ever set or cleared."""
        return not self._state.version

    def recent_faults(self) -> list[Fault]:
        """Return the faults that are active, or began within `RECENT_S`."""
        now = self._clock.boottime()
        ended = (entry for entry in self._ended.values() if now < entry.recent_until)
        return [entry.fault for entry in (*self._active.values(), *ended)]

    def active_faults(self) -> list[admin_pb2.ActiveFault]:
        """Return the active faults for the status."""
        return [
            admin_pb2.ActiveFault(id=each.id, kind=each.fault.kind, target=each.fault.target, left_s=each.seconds_left)
            for each in map(self._status, self._active.values())
        ]

    async def close(self) -> None:
        """Cancel the timers, so that no node starts while the cluster stops."""
        self._end(self._active)
        for timer in self._leases.values():
            timer.cancel()
        async with self._supervising:  # a node must not be left half started
            self._tasks.cancel()
        await self._tasks.stop()

    async def forget_all(self) -> list[FaultStatus]:
        """End all faults, and return those that were set since the previous call.

        The single-process server calls it when a test suite ends its faults (trizone/testing/suite_control.py).
        """
        await self._perform(messages.FaultCommand(self._cluster_id, messages.ClearFaults(None)))
        ended, self._ended = self._ended, {}
        return list(map(self._status, ended.values()))

    async def end_transitions(self) -> None:
        """End all transitions, for a reset that keeps the faults."""
        if self._transitions:
            for request_id in list(self._transitions):
                self._end_transition(request_id)
            await self._publish()

    async def _serve_command(self, message: bytes) -> bytes:
        try:
            entries = await self._perform(msgspec.json.decode(message, type=messages.FaultCommand))
        except (FaultError, msgspec.DecodeError) as error:
            return msgspec.json.encode(messages.FaultReply(error=str(error)))
        faults = list(map(self._status, entries))
        return msgspec.json.encode(messages.FaultReply(faults, version=self._state.version, leases=list(self._leases)))

    async def _perform(self, command: messages.FaultCommand) -> list[_FaultEntry]:
        """Execute a command, and return the faults that its reply describes. Raises FaultError."""
        if command.cluster_id != self._cluster_id:
            raise FaultError("This auto-admin belongs to another cluster.")
        match command.action:
            case messages.CountHit(ids, iterator, call):
                if call is not None and self._is_retry(call):
                    ids = [id_ for id_ in ids if id_ in self._active and self._active[id_].fault.attempts != "first"]
                entries = self._count_hit(ids)
                if entries and entries[0].fault.kind == "expired-iterator":
                    self._expired_iterators.append(iterator)  # it stays expired, on every router
                    await self._publish()
                return entries
            case messages.BeginTransition(ids, request_id, phases):
                has_room = len(self._transitions) < TRANSITIONS_MAX and request_id not in self._transitions
                if entries := self._count_hit(ids if has_room else []):
                    self._begin_phase(request_id, entries[0], phases)
                    await self._publish()
                return entries
            case messages.CancelTransition(request_id):
                if held := self._transitions.get(request_id):
                    held.owner.hits -= 1  # give back the hit that `BeginTransition` counted
                    self._end_transition(request_id)
                    await self._publish()
                return []
            case messages.AddFault(fault, nodes, lease):
                self._nodes = nodes
                add = self._add_wrong_clock if fault.kind == "wrong-clock" else self._add
                return [await add(await self._resolved(fault), lease)]
            case messages.CheckFault(fault, nodes):
                self._nodes = nodes
                await self._check(fault)
                return []
            case messages.RenewLease(name, clears):
                return await self._renew(name, clears=clears)
            case messages.ListFaults(id_):
                return self._select(id_)
            case messages.ClearFaults(id_):
                entries = self._select(id_)
                self._end(entry.id for entry in entries)
                if id_ is None:
                    self._expired_iterators.clear()
                await self._publish()
                return entries

    def _is_retry(self, call: messages.UnnumberedCall) -> bool:
        """Return whether another request of this call came first, through any router. Otherwise remember this one."""
        first = self._first_attempts.setdefault(call.digest, call.request_id)
        if len(self._first_attempts) > FIRST_ATTEMPTS_MAX:
            self._first_attempts.popitem(last=False)
        return first != call.request_id

    async def _resolved(self, fault: Fault) -> Fault:
        """Return the fault with the full names of its processes. Raises FaultError if they cannot have it."""
        if fault.kind == "slow-node" and self._shares_loop:
            raise FaultError(
                "The fault slow-node would stall this whole cluster, which runs in one process; use slow-disk or "
                "freeze, or start separate processes with trizone up."
            )
        process, peer = [name and await self._find_process(name) for name in (fault.process, fault.peer)]
        if process and peer:
            check_link(process, peer, {node.name for node in self._nodes.values()})
        return msgspec.structs.replace(fault, process=process, peer=peer)

    async def _check(self, fault: Fault) -> None:
        """Raise FaultError if the fault's processes cannot have it, or if no supervisor can kill its node."""
        await self._resolved(fault)
        if fault.kind in ("kill", "restart"):
            names = [fault.node] if fault.node else [node.name for node in self._nodes.values()]
            async with self._supervising:
                # A dry run: `killable` only asks whether these nodes could be killed.
                await self._supervise(msgspec.structs.replace(self._stopped, killable=frozenset(names)))

    async def _renew(self, lease: str, *, clears: bool) -> list[_FaultEntry]:
        """Start or extend a lease, and return its faults. With `clears`, also end them. Raises FaultError."""
        if lease in self._leases:
            self._leases[lease].cancel()
        elif len(self._leases) >= LEASES_MAX:
            raise FaultError(f"There are {LEASES_MAX} leases already; try again later.")
        self._leases[lease] = asyncio.get_running_loop().call_later(LEASE_S, self._end_lease, lease)
        entries = [entry for entry in (self._ended | self._active).values() if entry.lease == lease]
        if clears and entries:
            self._end(entry.id for entry in entries)
            await self._publish()
        return entries

    def _end_lease(self, lease: str) -> None:
        """End its faults. They leave the lease, so that a client that comes back sees that they were cut short."""
        del self._leases[lease]
        for entry in list(self._active.values()):
            if entry.lease == lease:
                entry.lease = ""
                self._expire(entry.id)

    def _select(self, id_: int | None) -> list[_FaultEntry]:
        """Return the fault with this id, active or ended, or all active faults for None. Raises FaultError."""
        if id_ is None:
            return list(self._active.values())
        if (entry := self._active.get(id_) or self._ended.get(id_)) is None:
            raise FaultError(f"There is no fault {id_}.")
        return [entry]

    def _status(self, entry: _FaultEntry) -> FaultStatus:
        is_active, left_s = entry.id in self._active, None
        if is_active and entry.ends_at is not None:
            left_s = round(max(0.0, entry.ends_at - self._clock.boottime()), 3)
        return FaultStatus(entry.id, entry.fault, is_active, entry.hits, left_s)

    async def _add(self, fault: Fault, lease: str) -> _FaultEntry:
        """Activate a fault, wait until it is in effect, and schedule its end. Raises FaultError."""
        await self._await_agents(fault)
        if len(self._active) >= ACTIVE_MAX:
            raise FaultError(f"There are {ACTIVE_MAX} faults already; clear some.")
        if lease and lease not in self._leases:
            raise FaultError(f"There is no lease {lease}; it ends {LEASE_S:g} s after its last renewal.")
        entry = _FaultEntry(next(self._ids), fault, lease)
        self._active[entry.id] = entry
        _log.info("fault %d begins: %r", entry.id, str(fault))
        try:
            await self._publish()
        except FaultError:
            self._expire(entry.id)
            raise
        entry.recent_until = self._clock.boottime() + RECENT_S
        # A restart has killed its node by now. It also ends the faults that keep it down: under a lease, only its own.
        if fault.kind == "restart":
            stops = [each for each in self._active.values() if each.fault.kind in ("kill", "freeze")]
            self._end(each.id for each in stops if each.fault.node == fault.node and lease in ("", each.lease))
        # A kind without a duration happens once, and ends immediately.
        if "seconds" not in KINDS[fault.kind].optional:
            self._end([entry.id])
            await self._publish()
        elif fault.seconds is not None and entry.id in self._active:
            entry.ends_at = self._clock.boottime() + fault.seconds
            entry.timer = asyncio.get_running_loop().call_later(fault.seconds, self._expire, entry.id)
        return entry

    async def _add_wrong_clock(self, fault: Fault, lease: str) -> _FaultEntry:
        """Add the fault, unless two zones would then be wrong. Raises FaultError."""
        async with self._shifting:
            zone = next((node.zone for node in self._nodes.values() if node.name == fault.process), "")
            if zone and self._shifted_zone not in ("", zone):
                await self._await_right_clocks(self._shifted_zone)
            self._shifted_zone = zone or self._shifted_zone
            return await self._add(fault, lease)

    async def _find_process(self, wanted: str) -> str:
        """Return the full name of the one process with this name or address. Raises FaultError."""
        if node := self._nodes.get(wanted):
            return node.name

        def known() -> set[str]:
            connected = {each.process for each in self._sessions if each.process}
            return connected | {each.name for each in self._nodes.values()}

        def matches() -> list[str]:
            return sorted(process for process in known() if is_called(process, wanted))

        await self._wait_until(lambda: bool(matches()), CONNECT_TIMEOUT_S)
        if not (found := matches()):
            check_known("process", wanted, known())
        if len(found) > 1:
            raise FaultError(f"Several processes are called {wanted!r}; give the address of one: {', '.join(found)}.")
        return found[0]

    async def _await_right_clocks(self, zone: str) -> None:
        """Wait until no process can count a shifted clock of this zone any more. Raises FaultError if one may stay."""
        names = {node.name for node in self._nodes.values() if node.zone == zone}
        for entry in self._active.values():
            if entry.fault.process in names:
                raise FaultError(
                    f"Clear fault {entry.id} in {zone} first: wrong clocks in two zones would become the region's "
                    "time, and delete data."
                )
        version = self._state.version + 1
        await self._publish()
        hanging = self._stopped.frozen | {each.name for each in self._sessions if each.acknowledged < version}
        if doubtful := names & hanging:
            raise FaultError(f"The node {min(doubtful)} hangs, and its clock may still be wrong; let it run first.")
        await asyncio.sleep(TIME_CALL_TIMEOUT_S)  # a comparison under way may have read the shifted clock

    async def _await_agents(self, fault: Fault) -> None:
        """Give the processes that must enforce this fault time to connect, in case they have just started.

        Only replicators enforce `LINK_KINDS`, the faults between regions. `REQUEST_KINDS`, which count hits, need no
        storage node. A new agent wakes this wait when it acknowledges its first state.
        """
        names = {ROUTER, REPLICATOR} if fault.kind in LINK_KINDS else {ROUTER}
        if fault.kind not in REQUEST_KINDS:
            names |= {node.name for node in self._nodes.values()} - self._stopped.killed - self._stopped.frozen
        await self._wait_until(lambda: names <= {each.name for each in self._sessions}, CONNECT_TIMEOUT_S)

    def _count_hit(self, ids: list[int]) -> list[_FaultEntry]:
        """Count a hit for the first of these faults that has any left, and return it in a list, which may be empty.

        A fault for "the next N requests" ends with its Nth hit, except that slow-table waits for its transitions. N is
        `fault.next`, which is None if there is no limit.
        """
        entries = filter(None, map(self._active.get, ids))
        entry = next((each for each in entries if each.hits != each.fault.next), None)
        if entry is None:
            return []
        entry.hits += 1
        if entry.hits == entry.fault.next and entry.fault.kind != "slow-table":
            self._expire(entry.id)
        return [entry]

    def _begin_phase(self, request_id: str, owner: _FaultEntry, phases: list[Transition]) -> None:
        timer = asyncio.get_running_loop().call_later(owner.fault.delay or 0.0, self._end_phase, request_id)
        self._transitions[request_id] = _TransitionEntry(owner, phases, timer)

    def _end_phase(self, request_id: str) -> None:
        """Go on to a transition's next phase or end it, and publish that in the background."""
        held = self._transitions[request_id]
        if later := held.phases[1:]:
            self._begin_phase(request_id, held.owner, later)
        else:
            self._end_transition(request_id)
        self._expire()  # without ids, it only publishes

    def _end_transition(self, request_id: str) -> None:
        """End a transition, and its fault if that has no hits and no other transition left."""
        held = self._transitions.pop(request_id)
        held.timer.cancel()
        owner = held.owner
        if owner.hits == owner.fault.next and all(each.owner is not owner for each in self._transitions.values()):
            self._end([owner.id])

    def _end(self, ids: Iterable[int]) -> None:
        """Move these faults from the active to the ended ones. The processes learn of it with the next `_publish`."""
        for id_ in list(ids):
            if (entry := self._active.pop(id_, None)) is None:
                continue
            if entry.timer is not None:
                entry.timer.cancel()
            for request_id in [key for key, each in self._transitions.items() if each.owner is entry]:
                self._transitions.pop(request_id).timer.cancel()
            _log.info("fault %d ends", id_)
            self._ended[id_] = entry
            if len(self._ended) > ENDED_MAX:
                del self._ended[next(iter(self._ended))]

    def _expire(self, *ids: int) -> None:
        """End these faults, and publish the state in the background."""

        async def publish() -> None:
            try:
                await self._publish()
            except FaultError as error:
                _log.warning("a fault did not end cleanly: %s", error)

        self._end(ids)
        self._tasks.restarting("fault_expiry", publish)  # a new task, which runs again after an unexpected error

    async def _publish(self) -> None:
        """Send the active faults to all agents, stop or start nodes to match, and wait for the acknowledgements.

        A process that hangs gets the faults when it resumes. Raises FaultError if the supervisor fails, or if a node
        that it starts does not report in time.
        """
        version = self._state.version + 1
        faults = {id_: entry.fault for id_, entry in self._active.items()}
        transitions = {request_id: held.phases[0] for request_id, held in self._transitions.items()}
        self._state = FaultState(version, faults, self._nodes, frozenset(self._expired_iterators), transitions)
        for session in self._sessions:
            session.sender.wake()
        started = await self._apply_node_faults()

        def starting() -> frozenset[str]:
            """Return the nodes that were started again, are meant to run, and have not acknowledged yet."""
            running = {each.name for each in self._sessions if each.acknowledged >= version}
            return started - running - self._stopped.killed - self._stopped.frozen

        def all_acknowledged() -> bool:
            stopped = self._stopped.killed | self._stopped.frozen
            return all(each.acknowledged >= version or each.name in stopped for each in self._sessions)

        await self._wait_until(all_acknowledged, ACKNOWLEDGE_TIMEOUT_S)
        await self._wait_until(lambda: not starting(), NODE_START_TIMEOUT_S)
        if late := starting():
            raise FaultError(f"The node {min(late)} has not started within {NODE_START_TIMEOUT_S:g} s; see its log.")

    async def _apply_node_faults(self) -> frozenset[str]:
        """Have the supervisor kill, freeze and start nodes as the faults demand.

        Return the killed nodes that it starts.
        """
        async with self._supervising:
            killed = frozenset(str(fault.node) for fault in self._state.of_kind("kill", "restart"))
            frozen = frozenset(str(fault.node) for fault in self._state.of_kind("freeze"))
            before, wanted = self._stopped, StoppedNodes(killed, frozen - killed)
            if wanted != before:
                await self._supervise(wanted)
                self._stopped = wanted
                self._sessions_changed.set()
            return before.killed - killed

    async def _wait_until(self, condition: Callable[[], bool], timeout_s: float) -> None:
        """Wait until `condition` holds, checking it whenever a session changes. A timeout returns without an error."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while not condition():
                    self._sessions_changed.clear()
                    await self._sessions_changed.wait()

    async def _serve_agent(self, stream: Stream) -> None:
        """Serve one agent's stream: send it each new state, and record the versions that it acknowledges."""
        if (message := await stream.receive()) is None:
            return
        hello = msgspec.json.decode(message, type=messages.AgentHello)
        if hello.cluster_id != self._cluster_id:
            return
        sent: FaultState | None = None

        def unsent() -> list[bytes]:
            """Return the current state as a message, unless this agent has been sent it already."""
            nonlocal sent
            before, sent = sent, self._state
            return [] if before is sent else [msgspec.json.encode(sent)]

        with closing(Sender(stream, unsent, stream.close)) as sender:
            session = _AgentSession(hello.name, hello.process, sender)
            self._sessions.add(session)
            sender.wake()
            try:
                while (message := await stream.receive()) is not None:
                    session.acknowledged = int(message)
                    self._sessions_changed.set()
            finally:
                self._sessions.discard(session)
                self._sessions_changed.set()
