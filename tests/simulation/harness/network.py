"""A network under virtual time: delay, broken connections, and cuts between machines, each from one seeded source.

Messages pass as bytes. A stream is like a TCP connection: in order and whole until it breaks; in bad weather it is
worse, repeats messages and mixes up their order. What is sent over a cut link, or to a machine that has lost power,
vanishes, and with it the connection, though neither end is told before it next speaks over the mended link, or its
keepalive does. A killed process's kernel, in contrast, tells the other end.
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextvars import Context
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Any

from tests.simulation.harness.names import Names, Resolver
from tests.simulation.harness.trace import Trace
from tests.support.simulated.process import Process, current_process
from trizone.cluster.net.envelope import ANY_PEER, Envelope
from trizone.cluster.net.transport import CallRefusedError, Handlers, Server, Stream, TransportError

CONNECT_SECONDS = 1.0
"""How long it takes to find out that a machine cannot be reached."""
OPEN_SECONDS = 2.0
"""How long a process may take to accept a stream, as in the real transport."""
KEEPALIVE_SECONDS = 6.0
"""How long an end that only listens takes to notice a lost connection: gRPC's pause before a probe, and its timeout."""
OVERTAKEN_SECONDS = 0.1
"""A message that is repeated, or overtaken, comes so much later at the most."""
MTU_BYTES, NARROW_BYTES_PER_SECOND, LOSSY_SHARE = 1400, 25_000, 0.1
NEVER_SECONDS = 3600.0
BUSY_SHARE = 0.1
"""Of messages on a stream, those that find no room in it at once."""


@dataclass
class Weather:
    """How bad the network is at the moment. Shares are of all messages."""

    delay_min: float = 0.0002
    delay_max: float = 0.002
    slow_share: float = 0.0
    slow_max: float = 0.3
    break_share: float = 0.0
    repeat_share: float = 0.0
    """Of messages on a stream, those that arrive twice."""
    overtake_share: float = 0.0
    """Of messages on a stream, those that later ones may overtake."""
    cut: set[tuple[str, str]] = field(default_factory=set)
    refused: set[tuple[str, str]] = field(default_factory=set)
    """Links on which a firewall answers each message with a reset, so that the sender knows at once."""
    small_only: set[tuple[str, str]] = field(default_factory=set)
    """Links with a wrong MTU: a message above `MTU_BYTES` never arrives, nor does anything behind it in its stream."""
    narrow: set[tuple[str, str]] = field(default_factory=set)
    """Links that carry `NARROW_BYTES_PER_SECOND` for each stream or call."""
    lossy: set[tuple[str, str]] = field(default_factory=set)
    """Links on which `LOSSY_SHARE` of the messages are lost, each together with its connection."""


class SimulatedNetwork:
    """All machines' wires. A machine is named by the host part of its addresses."""

    def __init__(self, random: Random, trace: Trace | None = None) -> None:
        self.random = random
        self._probe_random = Random(0)
        self.trace = trace
        self.weather = Weather()
        self.distance: Callable[[str, str], float] = lambda _source, _target: 0.0
        """The seconds that every message between two machines takes in addition, in any weather."""
        self.names = Names()
        self.messages = 0
        self.lost = 0
        self.context = Context()
        """In which the network itself acts: it is nobody's process."""
        self._slow: dict[str, float] = {}
        self._slow_links: dict[tuple[str, str], float] = {}
        self._held: dict[tuple[str, str], list[Callable[[], object]]] = {}  # by link: the deliveries that wait
        self._listening: dict[str, SimulatedServer] = {}
        self._next_port = 1000

    def transport(self, machine: str) -> SimulatedTransport:
        """The network as one life of a process on this machine sees it."""
        return SimulatedTransport(self, machine)

    def cut(self, first: str, second: str, *, both_ways: bool = True) -> None:
        """Nothing arrives from `first` at `second` any more."""
        self.weather.cut.add((first, second))
        if both_ways:
            self.weather.cut.add((second, first))

    def slow_down(self, machine: str, seconds: float) -> None:
        """Every message from and to this machine takes so much longer."""
        self._slow[machine] = seconds

    def slow_link(self, source: str, target: str, seconds: float) -> None:
        """So does every message from `source` to `target`, and none the other way."""
        self._slow_links[source, target] = seconds

    def mend(self) -> None:
        """All links work again."""
        self.weather = Weather()
        self._slow.clear()
        self._slow_links.clear()
        self.release(list(self._held))

    def hold(self, links: Iterable[tuple[str, str]]) -> None:
        """Keep what is about to arrive over these links until `release`, as TCP does by retransmitting it."""
        for link in links:
            self._held.setdefault(link, [])

    def release(self, links: Iterable[tuple[str, str]]) -> None:
        """Deliver what has waited on these links, in order."""
        for link in links:
            for deliver in self._held.pop(link, ()):
                self.context.copy().run(deliver)

    def holds_back(self, source: str, target: str, deliver: Callable[..., object], *arguments: object) -> bool:
        """Return whether the link is held. If so, call `deliver` once it no longer is."""
        if (waiting := self._held.get((source, target))) is None:
            return False
        waiting.append(partial(deliver, *arguments))
        return True

    async def until_released(self, source: str, target: str) -> None:
        """Wait while the link is held."""
        if self._held and self.holds_back(source, target, (released := asyncio.Event()).set):
            await released.wait()

    def is_cut(self, source: str, target: str) -> bool:
        """Whether what `source` sends to `target` vanishes."""
        return (source, target) in self.weather.cut

    def breaks(self, source: str, target: str) -> bool:
        """Whether the next message from `source` to `target` breaks its connection."""
        share = LOSSY_SHARE if (source, target) in self.weather.lossy else self.weather.break_share
        return (source, target) in self.weather.refused or (share > 0 and self.random.random() < share)

    def is_busy(self) -> bool:
        """Whether the next message has to wait for its connection."""
        return self.random.random() < BUSY_SHARE

    def repeats(self) -> bool:
        """Whether the next message arrives twice."""
        share = self.weather.repeat_share
        return share > 0 and self.random.random() < share

    def is_overtaken(self) -> bool:
        """Whether later messages may arrive before the next one."""
        share = self.weather.overtake_share
        return share > 0 and self.random.random() < share

    def delay(self, source: str, target: str) -> float:
        """How long the next message takes."""
        weather = self.weather
        more = self._slow.get(source, 0.0) + self._slow.get(target, 0.0) if self._slow else 0.0
        more += self._slow_links.get((source, target), 0.0) + self.distance(source, target)
        if weather.slow_share and self.random.random() < weather.slow_share:
            return more + self.random.uniform(weather.delay_max, weather.slow_max)
        return more + self.random.uniform(weather.delay_min, weather.delay_max)

    def transfer_s(self, source: str, target: str, size: int) -> float:
        """How long a message of this size occupies its connection."""
        weather = self.weather
        if size > MTU_BYTES and (source, target) in weather.small_only:
            return NEVER_SECONDS
        return size / NARROW_BYTES_PER_SECOND if (source, target) in weather.narrow else 0.0

    @contextlib.contextmanager
    def chance_for(self, method: str) -> Iterator[None]:
        """Give probes a source of chance of their own, so that a seed's other messages do not depend on them."""
        usual = self.random
        self.random = self._probe_random if method.endswith("/Probe") else usual
        try:
            yield
        finally:
            self.random = usual

    def later(self, when: float, function: Callable[..., object], *arguments: object) -> None:
        """Call `function` at `when`, whoever lives or dies until then."""
        asyncio.get_running_loop().call_at(when, function, *arguments, context=self.context)

    def sent(self, source: str, target: str, method: str, content: bytes, *, lost: bool) -> None:
        """Count and note a message."""
        self.messages += 1
        self.lost += lost
        if self.trace is not None:
            self.trace.message(source, target, method, content, " lost" if lost else "")

    def listen(self, server: SimulatedServer, machine: str, address: str) -> str:
        """Register a server; port 0 picks one."""
        port = address.rpartition(":")[2]
        if port == "0":
            self._next_port += 1
            port = str(self._next_port)
        full = f"{machine}:{port}"
        if full in self._listening:
            raise OSError(f"{full} is taken")
        self._listening[full] = server
        return full

    def forget(self, address: str) -> None:
        """A server is gone."""
        self._listening.pop(address, None)

    def server_at(self, address: str) -> SimulatedServer | None:
        """Who listens there."""
        return self._listening.get(address)


class SimulatedStream:
    """One end of a stream."""

    other: SimulatedStream

    def __init__(self, network: SimulatedNetwork, method: str, here: str, there: str) -> None:
        self._network = network
        self._method = method
        self._here = here
        self._there = there
        self._inbox: deque[bytes] = deque()
        self._arrived = asyncio.Event()
        self._broken = False
        self._dead = False
        self._powerless = False
        self._lost_something = False
        self._free_at = 0.0

    async def send(self, message: bytes) -> None:
        """Hand a message over."""
        await asyncio.sleep(0)
        self._send(message)

    def send_at_once(self, message: bytes) -> bool:
        """Hand a message over if there is room."""
        if self._network.is_busy():
            return False
        self._send(message)
        return True

    def _send(self, message: bytes) -> None:
        network = self._network
        if self._broken:
            raise TransportError(f"the stream from {self._here} to {self._there} is broken")
        vanishes = network.is_cut(self._here, self._there) or self.other._powerless
        has_gap = self._lost_something or self._was_not_heard()
        breaks = not vanishes and (has_gap or network.breaks(self._here, self._there))
        network.sent(self._here, self._there, self._method, message, lost=vanishes or breaks)
        if vanishes:
            self._lose()
        elif breaks:
            self._break_both()
        else:
            arrives = asyncio.get_running_loop().time() + network.delay(self._here, self._there)
            if transfer_s := network.transfer_s(self._here, self._there, len(message)):
                arrives = max(self._free_at, arrives) + transfer_s
            if network.repeats():
                network.later(arrives + network.random.uniform(0.0, OVERTAKEN_SECONDS), self.other._take, message)
            if network.is_overtaken():
                arrives += network.random.uniform(0.0, OVERTAKEN_SECONDS)
            else:
                self._free_at = arrives = max(self._free_at, arrives)
            network.later(arrives, self.other._take, message)

    def _lose(self) -> None:
        if not self._lost_something:
            self._lost_something = True
            self._probe_later()

    def _probe_later(self) -> None:
        self._network.later(asyncio.get_running_loop().time() + KEEPALIVE_SECONDS, self._probe)

    def _probe(self) -> None:
        """Real keepalive also ends a connection during a cut. Here, nothing may rely on that."""
        if self._broken and self.other._broken:
            return
        is_cut = self._network.is_cut
        if is_cut(self._here, self._there) or is_cut(self._there, self._here) or self.other._powerless:
            self._probe_later()
        else:
            self.break_here()
            self.other.break_here()

    def _was_not_heard(self) -> bool:
        """Whether the other end's messages got lost on a link that works again: no connection goes on without them."""
        return self.other._lost_something and not self._network.is_cut(self._there, self._here)

    def _take(self, message: bytes) -> None:
        if self._network.holds_back(self._there, self._here, self._take, message):
            return
        if self._network.is_cut(self._there, self._here):
            self._network.lost += 1
            self.other._lose()
        elif not self._broken:
            self._inbox.append(message)
            self._arrived.set()
        elif not self.other._broken and not self._network.is_cut(self._here, self._there):
            # It was closed while the other end could not be told; whoever speaks to it learns so.
            soonest = asyncio.get_running_loop().time() + self._network.delay(self._here, self._there)
            self._network.later(soonest, self.other.break_here)

    async def receive(self) -> bytes | None:
        """The next message; None at the end."""
        while not self._inbox:
            if self._broken:
                return None
            self._arrived.clear()
            await self._arrived.wait()
        return self._inbox.popleft()

    def close(self) -> None:
        """End the stream."""
        if not self._dead:
            self._break_both()

    def die(self, *, power_lost: bool) -> None:
        """The process at this end is gone. Its kernel tells the other end, unless that lost power too."""
        if power_lost:
            self.break_here()
        else:
            self._break_both()
        self._dead = True
        self._powerless = power_lost

    def restored(self) -> None:
        """This end's machine is up again: it knows nothing of the stream, and will say so when spoken to."""
        if self._powerless:
            self._powerless = False
            self.other._lose()

    def _break_both(self) -> None:
        if self._broken:
            return
        self.break_here()
        network = self._network
        if network.is_cut(self._here, self._there):
            self._probe_later()
        else:
            # Never before what was already on the way.
            soonest = asyncio.get_running_loop().time() + network.delay(self._here, self._there)
            network.later(max(soonest, self._free_at), self.other._take_end)

    def _take_end(self) -> None:
        if not self._network.holds_back(self._there, self._here, self._take_end):
            self.break_here()

    def break_here(self) -> None:
        """This end learns that the stream is over."""
        self._broken = True
        self._arrived.set()


class SimulatedServer:
    """A listening process."""

    def __init__(self, network: SimulatedNetwork, machine: str, address: str, handlers: Handlers) -> None:
        self._network = network
        self.machine = machine
        self.handlers = handlers
        self._process = current_process()
        self._ends: dict[SimulatedStream, None] = {}
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._address = network.listen(self, machine, address)

    @property
    def address(self) -> str:
        """Where it listens."""
        return self._address

    def start(self, work: Callable[[], Awaitable[None]]) -> asyncio.Task[None]:
        """Run `work` as the listening process."""

        async def run() -> None:
            with contextlib.suppress(TransportError):  # a handler may let a broken stream end it
                await work()

        process: Process | None = self._process
        task = process.start(run()) if process is not None else asyncio.get_running_loop().create_task(run())
        self._tasks[task] = None
        task.add_done_callback(lambda done: self._tasks.pop(done, None), context=self._network.context)
        return task

    def accept(self, caller: str, method: str) -> SimulatedStream:
        """A new stream; the caller's end of it."""
        near = SimulatedStream(self._network, method, caller, self.machine)
        far = SimulatedStream(self._network, method, self.machine, caller)
        near.other, far.other = far, near
        self._ends[far] = None

        async def serve() -> None:
            try:
                await self.handlers.streams[method](far)
            finally:
                far.close()
                self._ends.pop(far, None)

        self.start(serve)
        return near

    def answer(self, method: str, message: bytes) -> asyncio.Future[bytes]:
        """The answer to one call; TransportError if the process ends first."""
        return self._result(lambda: self.handlers.unary[method](message))

    async def admit(self, method: str, envelope: Envelope) -> None:
        """Have the process check a caller. Raises TransportError."""
        await self._result(lambda: self.handlers.admit(method, envelope))

    def _result(self, work: Callable[[], Awaitable[Any]]) -> asyncio.Future[Any]:
        answered: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

        async def serve() -> None:
            try:
                answer = await work()
                if not answered.done():
                    answered.set_result(answer)
            except CallRefusedError as error:
                fail(error)

        def fail(error: TransportError) -> None:
            if not answered.done():
                answered.set_exception(error)
                answered.exception()  # its caller may be dying too

        gone = TransportError(f"{self._address} went away")
        self.start(serve).add_done_callback(lambda _: fail(gone), context=self._network.context)
        return answered

    def die(self, *, power_lost: bool) -> list[SimulatedStream]:
        """The process is gone; the ends that it held."""
        self._network.forget(self._address)
        ends = list(self._ends)
        for end in ends:
            end.die(power_lost=power_lost)
        return ends

    async def stop(self) -> None:
        """Stop listening and end every stream."""
        self._network.forget(self._address)
        for task in list(self._tasks):
            task.cancel()
        for end in list(self._ends):
            end.close()


class SimulatedTransport:
    """trizone.cluster.net.transport.Transport of one life of one process."""

    def __init__(self, network: SimulatedNetwork, machine: str) -> None:
        self._network = network
        self._machine = machine
        self._ends: list[SimulatedStream] = []
        self._servers: list[SimulatedServer] = []
        self._resolver = Resolver(network.names)
        self._dark: list[SimulatedStream] = []
        self._dead = False

    async def serve(self, address: str, handlers: Handlers) -> Server:
        """Listen on this machine; the host part of `address` is replaced by the machine's name."""
        server = SimulatedServer(self._network, self._machine, address, handlers)
        self._servers.append(server)
        return server

    async def call(self, address: str, method: str, message: bytes, timeout: float, to: Envelope = ANY_PEER) -> bytes:  # noqa: ASYNC109
        """One request and its answer."""
        try:
            async with asyncio.timeout(timeout):
                server = await self._reach(address, method, message, to)
                if method not in server.handlers.unary:
                    raise TransportError(f"nobody serves {method} at {address}")
                answer = await server.answer(method, message)
                await self._cross(server.machine, self._machine, method, answer)
                return answer
        except TimeoutError as error:
            raise TransportError(f"{method} at {address} took longer than {timeout} s") from error

    async def open_stream(self, address: str, method: str, to: Envelope = ANY_PEER) -> Stream:
        """Open a stream."""
        try:
            async with asyncio.timeout(OPEN_SECONDS):
                server = await self._reach(address, method, b"", to)
        except TimeoutError:
            raise TransportError(f"{address} did not accept a stream in time") from None
        if method not in server.handlers.streams:
            raise TransportError(f"nobody serves {method} at {address}")
        end = server.accept(self._machine, method)
        self._ends = [end for end in self._ends if not end._broken]
        self._ends.append(end)
        return end

    def redial(self, address: str, _method: str) -> None:
        """Look the name up again."""
        self._resolver.redial(address)

    async def _reach(self, address: str, method: str, message: bytes, envelope: Envelope) -> SimulatedServer:
        """Carry a request to whichever server the address leads to, and return that once it has admitted it."""
        try:
            reached = self._resolver.resolve(address)
            await self._cross(self._machine, reached.rpartition(":")[0], method, message)
            server = self._network.server_at(reached)
            if server is None:
                raise TransportError(f"nobody serves {method} at {address}")
            await server.admit(method, envelope)
            if self._dead or self._network.server_at(reached) is not server:
                raise TransportError(f"the connection to {address} broke")
        except TransportError, asyncio.CancelledError:
            self.redial(address, method)
            raise
        return server

    async def _cross(self, source: str, target: str, method: str, message: bytes) -> None:
        """The time that one message takes; a cut is found out after a while."""
        network = self._network
        if self._dead:
            raise TransportError("this process is dead")
        is_cut = network.is_cut(source, target)
        with network.chance_for(method):
            breaks = not is_cut and network.breaks(source, target)
            network.sent(source, target, method, message, lost=is_cut or breaks)
            delay_s = 0.0 if is_cut else network.delay(source, target)
        if is_cut:
            await asyncio.sleep(CONNECT_SECONDS)
            raise TransportError(f"{target} cannot be reached")
        await asyncio.sleep(delay_s + network.transfer_s(source, target, len(message)))
        await network.until_released(source, target)
        if breaks:
            raise TransportError(f"the connection to {target} broke")
        if self._dead:
            raise TransportError("this process is dead")

    async def close(self) -> None:
        """End every stream that this end opened."""
        for end in self._ends:
            end.close()
        self._ends.clear()

    def die(self, *, power_lost: bool) -> None:
        """The process is gone. With the power of its machine lost nobody is told, until `restored`."""
        self._dead = True
        for end in self._ends:
            end.die(power_lost=power_lost)
        ends = list(self._ends)
        for server in self._servers:
            ends += server.die(power_lost=power_lost)
        self._dark += ends if power_lost else []
        self._ends.clear()
        self._servers.clear()

    def restored(self) -> None:
        """The machine is up again."""
        for end in self._dark:
            end.restored()
        self._dark.clear()
