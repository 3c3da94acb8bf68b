"""An empty 200 is what `sam local start-lambda` answers when a function gives no response."""

from contextlib import aclosing

from tests.support.handlers import MAPPING
from tests.support.invoke_server import InvokeServer
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.triggers.batches import Raised, RecordBatch, Returned
from trizone.router.triggers.invoke import InvokeSink


async def test_an_empty_answer_fails_the_call():
    answers = [b"", b"", b"null"]
    with InvokeServer() as server:
        server.functions["count"] = lambda _: answers.pop(0)
        settings = RouterSettings(cluster_id="test", lambda_endpoint=server.url)
        async with aclosing(InvokeSink(settings, SystemClock())) as sink:
            outcomes = [type(await sink.deliver(RecordBatch(MAPPING, "shard", []))) for _ in range(3)]
    assert outcomes == [Raised, Raised, Returned]
