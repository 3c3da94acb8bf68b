"""A gRPC call can end with status OK and no message. Callers must get a transport error, not None."""

import asyncio

import grpc
import pytest

from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import TransportError


async def call_server_that_sends(*replies):
    async def serve(_, context):
        for reply in replies:
            await context.write(reply)

    handler = grpc.method_handlers_generic_handler("Test", {"Ask": grpc.unary_stream_rpc_method_handler(serve)})
    server, transport = grpc.aio.server(handlers=[handler]), GrpcTransport()
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    try:
        return await transport.call(f"127.0.0.1:{port}", "Test/Ask", b"request", 30)
    finally:
        await transport.close()
        await server.stop(0)


def test_a_missing_reply_is_a_transport_error():
    with pytest.raises(TransportError, match="without a reply"):
        asyncio.run(call_server_that_sends())


def test_an_empty_reply_is_returned():
    assert asyncio.run(call_server_that_sends(b"")) == b""
