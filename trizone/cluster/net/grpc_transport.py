"""The transport between real processes: grpc.aio with generic handlers that pass raw bytes.

Each stream message has a fixed CPU cost, so callers batch. No wait outlives the peer: a refused connection and a killed
process fail immediately, and keepalive detects an unresponsive machine.

A stream within one machine uses a cheaper Unix socket (local_streams.py). The caller first asks over gRPC for a
*ticket*, a one-time secret that it presents on that socket. The `Gate` authorizes every incoming call, by the cluster's
shared token and by the role in the caller's certificate. The service then checks the call's envelope.
"""

import asyncio
from collections.abc import Awaitable
from dataclasses import replace
from functools import partial
from typing import Any
from weakref import WeakSet

from trizone.cluster.net.grpc_security import (
    CallerCredentials,
    Gate,
    connection_problem,
    operator_of,
    secure_channel,
    server_credentials,
)  # isort: split

# Imported first: it must configure gRPC's core before that is loaded.
import grpc
import msgspec
from grpc import aio

from trizone.cluster.net.envelope import ANY_PEER, Envelope
from trizone.cluster.net.grpc_channels import Channels, ChannelTarget
from trizone.cluster.net.handler_tasks import HandlerTasks, guarded
from trizone.cluster.net.listener import bind_failure
from trizone.cluster.net.local_streams import LocalServer, LocalStream, connect
from trizone.cluster.net.transport import (
    CallFailedError,
    CallRefusedError,
    Handlers,
    Server,
    Stream,
    StreamHandler,
    TransportError,
    UnaryHandler,
    calling_operator,
)
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.security.own_credentials import Security
from trizone.cluster.system.sockets import has_abstract_sockets

MESSAGE_BYTES_MAX = 64 << 20
CONNECT_SECONDS = 2.0  # how long opening a stream may take
ATTEMPT_MS = 1_000  # how long one attempt to connect may take, which gRPC calls its minimal backoff
DELIVERY_SECONDS = 0.01  # for a reply that has arrived while the event loop was blocked
ACCEPTED = ("trizone-stream", "accepted")
"""The server's initial metadata on an accepted stream. It distinguishes an open stream from a rejected call."""
LOCAL = ".Local"
"""Suffix of a stream's method name: requests a ticket to open that stream over a Unix socket."""
CHECKED = ".Checked"
"""Suffix of a method's name that releases without envelopes do not know, so that they serve nothing."""
ENVELOPE_KEY = "trizone-envelope-bin"
REFUSED = grpc.StatusCode.FAILED_PRECONDITION
"""The status of a `CallRefusedError`. Its details are the cause, a space and the text."""
URGENT = ("Peer/Control", "Node/Probe", "Admin/Probe", "Regions/Probe")
"""Methods with a TCP connection of their own, so that their messages never queue behind data. Large probes are
bulk traffic too, which gives them yet another.
"""
LOOPBACK = ("127.", "localhost:")
RELOAD_SECONDS = 1.0  # how often certificate files are checked
RETIRE_SECONDS = 5.0  # grace period for calls that use an older certificate
KEEPALIVE_MS = 3_000
"""The pause before a silent peer is probed, and how long its kernel may take to acknowledge that.

Its process has a minute. A lower `grpc.http2.ping_timeout_ms` closes slow links, where pings wait behind messages.
"""

_COMMON_OPTIONS: list[tuple[str, int]] = [
    ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
    ("grpc.max_send_message_length", MESSAGE_BYTES_MAX),
    ("grpc.keepalive_time_ms", KEEPALIVE_MS),
    ("grpc.keepalive_timeout_ms", KEEPALIVE_MS),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
]
_CHANNEL_OPTIONS = [
    *_COMMON_OPTIONS,
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.initial_reconnect_backoff_ms", 100),  # gRPC raises any lower value to this one
    ("grpc.max_reconnect_backoff_ms", 200),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.dns_min_time_between_resolutions_ms", 500),  # a restarted container has a new address
]
_SERVER_OPTIONS = [
    *_COMMON_OPTIONS,
    ("grpc.so_reuseport", 0),
    ("grpc.http2.min_ping_interval_without_data_ms", 500),
    ("grpc.http2.max_ping_strikes", 0),
]

type _Call = aio.StreamStreamCall[bytes, bytes]


def _cancelled_by_caller() -> bool:
    """Whether a CancelledError is meant for the running task; grpc also raises it when the other side ends a call."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def _within(seconds: float, call: Awaitable[bytes | None]) -> bytes | None:
    """Return a call's reply, or cancel it and raise TimeoutError.

    gRPC's own deadlines depend on `time.time`, which may jump. The timeout fires `DELIVERY_SECONDS` late, so that a
    reply which has already arrived still counts.
    """
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(None) as limit:
        timer = loop.call_later(seconds, lambda: limit.reschedule(loop.time() + DELIVERY_SECONDS))
        try:
            return await call
        finally:
            timer.cancel()


class _ClientStream:
    """The caller's end of a stream."""

    def __init__(self, call: aio.StreamStreamCall[bytes, bytes], address: str) -> None:
        self._call = call
        self._address = address
        self._turn = asyncio.Lock()  # grpc takes one write at a time

    async def send(self, message: bytes) -> None:
        try:
            async with self._turn:
                await self._call.write(message)
        except (aio.AioRpcError, aio.UsageError, asyncio.InvalidStateError) as error:
            raise TransportError(f"the stream to {self._address} is broken") from error
        except asyncio.CancelledError:
            if _cancelled_by_caller():
                raise
            raise TransportError(f"the stream to {self._address} is closed") from None

    def send_at_once(self, _: bytes) -> bool:
        return False  # gRPC has no synchronous write

    async def receive(self) -> bytes | None:
        try:
            message = await self._call.read()
        except aio.AioRpcError, aio.UsageError, asyncio.InvalidStateError:
            return None
        except asyncio.CancelledError:
            if _cancelled_by_caller():
                raise
            return None
        return message if isinstance(message, bytes) else None

    def close(self) -> None:
        self._call.cancel()


class _ServerStream:
    """The server's end of a stream. `ended` is done once either side has closed it."""

    def __init__(self, context: aio.ServicerContext[bytes, bytes]) -> None:
        self._context = context
        self._turn = asyncio.Lock()
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def send(self, message: bytes) -> None:
        if self.ended.done():
            raise TransportError("the stream is closed")
        try:
            async with self._turn:
                await self._context.write(message)
        except asyncio.CancelledError:
            if _cancelled_by_caller():
                raise
            raise TransportError("the stream is closed") from None
        except Exception as error:
            raise TransportError("the stream is broken") from error

    def send_at_once(self, _: bytes) -> bool:
        return False  # gRPC has no synchronous write

    async def receive(self) -> bytes | None:
        if self.ended.done():
            return None
        try:
            message = await self._context.read()
        except asyncio.CancelledError:
            if _cancelled_by_caller():
                raise
            return None
        except Exception:
            return None
        return message if isinstance(message, bytes) else None

    def close(self) -> None:
        if not self.ended.done():
            self.ended.set_result(None)


class _Service(grpc.GenericRpcHandler):  # type: ignore[type-arg]
    """Finds the handler of a method."""

    def __init__(self, handlers: Handlers, gate: Gate) -> None:
        self.running = HandlerTasks()
        self.address = ""
        self.local = LocalServer(self._serve_local)
        self._gate = gate
        self._handlers = handlers
        self.streams: set[_ServerStream | LocalStream] = set()
        self._methods: dict[str, Any] = {
            f"/{method}": grpc.unary_unary_rpc_method_handler(self._unary(method, handler))
            for method, handler in handlers.unary.items()
        }
        for method, handler in handlers.streams.items():
            self._methods[f"/{method}"] = grpc.stream_stream_rpc_method_handler(self._stream(method, handler))
            offer = self._unary(method, partial(self._offer, method))
            self._methods[f"/{method}{LOCAL}"] = grpc.unary_unary_rpc_method_handler(offer)
        self._refusing: grpc.RpcMethodHandler[bytes, bytes] = grpc.stream_stream_rpc_method_handler(self._refuse)

    async def _refuse(self, _: object, context: aio.ServicerContext[bytes, bytes]) -> None:
        """Reject any call of an unauthenticated peer. It is a stream handler, so no message is read."""
        await self._gate.refuse("", context, known=False)

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler[bytes, bytes] | None:
        if not self._gate.knows_token(details):
            return self._refusing
        path = details.method.removesuffix(CHECKED)
        found: grpc.RpcMethodHandler[bytes, bytes] | None = self._methods.get(path)
        return found or grpc.stream_stream_rpc_method_handler(partial(self._lack, path[1:].removesuffix(LOCAL)))

    async def _lack(self, method: str, _: object, context: aio.ServicerContext[bytes, bytes]) -> None:
        """Reject an unknown method. If it is another service's, the refusal says whom the caller has reached."""
        if self._gate.lets_in(method, context):
            await self._admit(method, context)
        await context.abort(grpc.StatusCode.UNIMPLEMENTED, "Method not found!")

    async def _admit(self, method: str, context: aio.ServicerContext[bytes, bytes]) -> None:
        """Abort the call unless its certificate and its envelope are accepted."""
        if not self._gate.lets_in(method, context):
            await self._gate.refuse(method, context, known=True)
        encoded = next((value for key, value in context.invocation_metadata() or () if key == ENVELOPE_KEY), None)
        try:
            await self._handlers.admit(method, None if encoded is None else msgspec.json.decode(encoded, type=Envelope))
        except msgspec.DecodeError:
            await context.abort(grpc.StatusCode.INVALID_ARGUMENT, "its envelope cannot be read")
        except CallRefusedError as error:
            await context.abort(REFUSED, f"{error.cause} {error}")

    async def _offer(self, method: str, called: bytes) -> bytes:
        """A ticket for a local stream. A caller that dialled another address gets none, so that the stream does not
        bypass the proxy at that address.
        """
        return self.local.offer(method) if called == self.address.encode() else b""

    def _serve_local(self, method: str, stream: LocalStream) -> None:
        self.streams.add(stream)

        def ended(_: object) -> None:
            stream.close()
            self.streams.discard(stream)

        self.running.start(guarded(method, self._handlers.streams[method], stream)).add_done_callback(ended)

    def _unary(self, method: str, handler: UnaryHandler) -> Any:
        async def serve(message: bytes, context: aio.ServicerContext[bytes, bytes]) -> bytes:
            await self._admit(method, context)
            if method.startswith("Admin/"):
                calling_operator.set(operator_of(context))  # for auto-admin's audit log
            task = self.running.start(guarded(method, handler, message))
            answer = await asyncio.shield(task)  # a caller that disconnects must not interrupt the handler
            if answer is None:  # the handler has raised, which `guarded` turns into None
                await context.abort(grpc.StatusCode.INTERNAL, "the handler failed")
            return answer  # type: ignore[no-any-return]

        return serve

    def _stream(self, method: str, handler: StreamHandler) -> Any:
        async def serve(_: object, context: aio.ServicerContext[bytes, bytes]) -> None:
            await self._admit(method, context)
            await context.send_initial_metadata((ACCEPTED,))
            stream = _ServerStream(context)
            self.streams.add(stream)
            task = self.running.start(guarded(method, handler, stream))
            task.add_done_callback(lambda _: stream.close())
            try:
                await stream.ended
            finally:
                stream.close()
                self.streams.discard(stream)

        return serve


class _GrpcServer:
    """A listening server."""

    def __init__(self, server: aio.Server, service: _Service, serving: set[_GrpcServer]) -> None:
        self._server = server
        self._service = service
        self.address = service.address
        self._serving = serving
        serving.add(self)

    async def stop(self) -> None:
        self._serving.discard(self)
        self._service.local.stop()
        for stream in set(self._service.streams):
            stream.close()
        await self._server.stop(0)
        await self._service.running.finish()


class GrpcTransport:
    """Serves and calls over TCP.

    Connections open lazily, one per address and, with TLS, per expected server role. Streams within a machine bypass
    gRPC, except with TLS, which encrypts all traffic. Urgent and bulk traffic each have a further connection.
    """

    def __init__(
        self, security: Security | None = None, *, local_streams: bool = True, timer_scale: float = 1.0
    ) -> None:
        """Without `security`, the transport sends no credentials and accepts every caller."""
        self._security = security or Security()
        self._connect_s = CONNECT_SECONDS * timer_scale
        self._options = [*_CHANNEL_OPTIONS, ("grpc.min_reconnect_backoff_ms", round(ATTEMPT_MS * timer_scale))]
        self._local_streams = local_streams and self._security.credentials is None and has_abstract_sockets()
        self._opened: WeakSet[LocalStream] = WeakSet()
        self._caller = CallerCredentials(self._security)
        self._channels = Channels(self._dial)
        self._serving: set[_GrpcServer] = set()
        self._reloading: asyncio.Task[None] | None = None
        self._further: dict[str, UnaryHandler] = {}

    def also_serve(self, method: str, handler: UnaryHandler) -> None:
        """Add a method of the process itself to each server that starts from now on."""
        self._further[method] = handler

    async def serve(self, address: str, handlers: Handlers) -> Server:
        """Listen on "host:port"; port 0 picks a free one. Raises OSError when the port is taken."""
        service = _Service(replace(handlers, unary={**handlers.unary, **self._further}), Gate(self._security))
        server = aio.server(options=_SERVER_OPTIONS)
        server.add_generic_rpc_handlers((service,))
        credentials = self._security.credentials
        try:
            if credentials is None:
                port = server.add_insecure_port(address)
            else:
                port = server.add_secure_port(address, server_credentials(credentials))
        except RuntimeError:
            port = 0
        if port == 0:
            raise await bind_failure(address)
        await server.start()
        service.address = f"{address.rpartition(':')[0]}:{port}"
        if self._local_streams:
            await service.local.start()
        return _GrpcServer(server, service, self._serving)

    async def call(self, address: str, method: str, message: bytes, timeout: float, to: Envelope = ANY_PEER) -> bytes:  # noqa: ASYNC109
        """One request and its answer. Raises TransportError."""
        try:
            return await self._call(address, method, message, timeout, to)
        except TransportError, asyncio.CancelledError:  # a caller's own timeout cancels it
            self._channels.redial(self._target(address, method, to))
            raise

    async def open_stream(self, address: str, method: str, to: Envelope = ANY_PEER) -> Stream:
        """Open a stream; returns when the peer has accepted it. Raises TransportError."""
        try:
            return await self._open_stream(address, method, to)
        except TransportError, asyncio.CancelledError:
            self._channels.redial(self._target(address, method, to))
            raise

    def redial(self, address: str, method: str) -> None:
        """Resolve the name again, and use the new connection for later calls if it works."""
        self._channels.redial(self._target(address, method))

    async def _call(self, address: str, method: str, message: bytes, timeout_s: float, to: Envelope) -> bytes:
        try:
            connection = self._channels.get(self._target(address, method, to))
            path, metadata = self._addressed(method, to)
            call = connection.channel.unary_unary(path, None, None)(message, metadata=metadata)
            with connection.tracking(call):
                answer: bytes | None = await _within(timeout_s, call)
        except TimeoutError as error:
            raise CallFailedError(method, address, "no answer in time") from error
        except (aio.AioRpcError, aio.UsageError) as error:
            if isinstance(error, aio.AioRpcError):
                self._failed(address, error.code(), error.details() or "")
            raise CallFailedError(method, address, _reason(error)) from error
        except asyncio.CancelledError:
            if _cancelled_by_caller():
                raise
            raise TransportError(f"{method} at {address} was cut off") from None
        if answer is None:  # on an overloaded machine, gRPC can report success and deliver no message
            raise TransportError(f"{method} at {address} ended without a reply")
        return answer

    async def _open_stream(self, address: str, method: str, to: Envelope) -> Stream:
        if self._local_streams and address.startswith(LOOPBACK):
            local = await connect(await self._offered(address, method, to))
            if local is not None:
                self._opened.add(local)
                return local
        try:
            connection = self._channels.get(self._target(address, method, to))
            path, metadata = self._addressed(method, to)
            call: _Call = connection.track(connection.channel.stream_stream(path, None, None)(None, metadata=metadata))
        except aio.UsageError as error:
            raise TransportError(f"cannot open a stream to {address}: {_reason(error)}") from error
        try:
            async with asyncio.timeout(self._connect_s):
                accepted = ACCEPTED[0] in (await call.initial_metadata() or ())
        except TimeoutError:
            call.cancel()
            raise TransportError(f"{address} did not accept a stream within {self._connect_s:g} s") from None
        except asyncio.CancelledError:
            call.cancel()
            raise
        if not accepted:  # the call is over, or will be in a moment; its status says why
            self._failed(address, await call.code(), await call.details() or "")
            raise TransportError(f"cannot open a stream to {address}: {await call.details()}")
        return _ClientStream(call, address)

    async def _offered(self, address: str, method: str, to: Envelope) -> bytes:
        """A ticket for a local stream, if one is possible. Raises TransportError if the peer is unreachable."""
        try:
            return await self.call(address, method + LOCAL, address.encode(), self._connect_s, to)
        except TransportError as error:
            cause = error.__cause__
            if isinstance(cause, aio.AioRpcError) and cause.code() is not grpc.StatusCode.UNAVAILABLE:
                return b""  # the peer rejects us or has no local streams; the gRPC stream will show which
            raise

    def _addressed(self, method: str, to: Envelope) -> tuple[str, tuple[tuple[str, str | bytes], ...]]:
        """Return a call's path and metadata."""
        if to.must_be_checked:
            method += CHECKED
        return f"/{method}", (*(self._caller.metadata(method) or ()), (ENVELOPE_KEY, msgspec.json.encode(to)))

    def _failed(self, address: str, code: grpc.StatusCode, details: str) -> None:
        """Raise CallRefusedError if that is what a call's status means. Log a problem with the credentials."""
        if code is REFUSED:
            cause, _, text = details.partition(" ")
            raise CallRefusedError(cause, text) from None
        self._caller.failed(address, code, details)

    async def close(self) -> None:
        """End every stream and connection that this end opened, and servers that a failure left running."""
        for stream in list(self._opened):
            stream.close()
        if self._reloading is not None:
            self._reloading.cancel()
        for server in list(self._serving):
            await server.stop()
        await self._channels.close()

    def _target(self, address: str, method: str, to: Envelope = ANY_PEER) -> ChannelTarget:
        return ChannelTarget(address, self._caller.expected_name(method), method in URGENT, to.is_bulk)

    def _dial(self, target: ChannelTarget) -> aio.Channel:
        credentials = self._security.credentials
        if credentials is None:
            return aio.insecure_channel(target.address, options=self._options)
        if self._reloading is None:
            self._reloading = Tasks().restarting("peer_certificates", self._reload)
        return secure_channel(target.address, target.server_name, credentials, self._options)

    async def _reload(self) -> None:
        """Reconnect to all peers when the certificates change, to retire the old ones quickly."""
        credentials = self._security.credentials
        assert credentials is not None
        serial = credentials.material.serial
        while True:
            await asyncio.sleep(RELOAD_SECONDS)
            material = credentials.refresh()
            if material.serial != serial:
                serial = material.serial
                self._channels.renew_all(RETIRE_SECONDS)


def _reason(error: BaseException) -> str:
    """The short text of an error of grpc. Of a failed connection's long one, only the cause is kept."""
    if not isinstance(error, aio.AioRpcError):
        return str(error)
    details = error.details() or error.code().name
    if not details.startswith("failed to connect to all addresses"):
        return details
    return connection_problem(details.lower()) or f"no connection ({details.rpartition(': ')[2].partition(' (')[0]})"
