"""A client's connection to a simulated router's HTTP server, with back-pressure."""

import asyncio

from tests.simulation.harness.cluster import RouterMember
from tests.support.fakes.router_http import FakeTransport, post


class SimulatedSocket(FakeTransport):
    """Carries one request. Its bytes arrive one read at a time, while the router reads."""

    def __init__(self, router: RouterMember, operation: str, body: bytes) -> None:
        super().__init__()
        self.answer: asyncio.Future[tuple[int, bytes]] = asyncio.get_running_loop().create_future()
        self.connection = None
        self._router = router
        self._unsent = memoryview(post(body, X_Amz_Target=f"DynamoDB_20120810.{operation}"))
        router.process.call(self._connect)

    def _connect(self) -> None:
        self.connection = self._router.router._http()
        self.connection.connection_made(self)
        self._read()

    def _read(self) -> None:
        if self.reading and self._unsent and not self.closed:
            size = len(self.connection.get_buffer(-1))
            data, self._unsent = self._unsent[:size], self._unsent[size:]
            self.connection.data_received(data)
            self._router.process.call(self._read)

    def resume_reading(self) -> None:
        self.reading = True
        self._router.process.call(self._read)

    def write(self, data: bytes) -> None:
        if not self.answer.done():
            self.answer.set_result((int(data[9:12]), data.partition(b"\r\n\r\n")[2]))

    def leave(self) -> None:
        """The client resets the connection."""
        self.closed = True
        self._router.process.call(lambda: self.connection.connection_lost(None))

    @property
    def held_bytes(self) -> int:
        """Of its body, in the router."""
        if self.connection is None:
            return 0
        return self.connection._body_size + sum(
            len(each.request.body) for each in self.connection._pending if each.request
        )
