"""An empty 200 is what `sam local start-lambda` answers when a function gives no response."""

from contextlib import aclosing

from tests.support.handlers import MAPPING
from tests.support.invoke_server import InvokeServer
from tests.support.strict import both_positions
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.strict import StrictRule, rules_in_force
from trizone.dynamo.triggers.batches import Raised, RecordBatch, Returned
from trizone.router.triggers.invoke import InvokeSink


@both_positions(StrictRule.EMPTY_INVOKE_RESPONSE)
async def test_an_empty_answer_fails_the_call_or_is_a_warning(strict, caplog):
    answers = [b"", b"", b"null"]
    with InvokeServer() as server:
        server.functions["count"] = lambda _: answers.pop(0)
        settings = RouterSettings(cluster_id="test", lambda_endpoint=server.url)
        async with aclosing(InvokeSink(settings, SystemClock(), rules_in_force(is_strict=strict))) as sink:
            outcomes = [type(await sink.deliver(RecordBatch(MAPPING, "shard", []))) for _ in range(3)]
    assert outcomes == [Raised if strict else Returned] * 2 + [Returned]
    assert caplog.text.count("200 without a result") == (0 if strict else 1)
