"""When the call of a Node handler ends, and with what. The source is AWS's runtime interface client for Node.js."""

import pytest

from tests.support.handlers import handler_in, has_printed, sam_function, sam_template, stack_run
from tests.support.programs import needs
from trizone import Cluster

pytestmark = needs("node")

PLAIN = {"app.js": "exports.handler = (event, context, callback) => eval(event.Records[0].code)"}
ASYNC = {"app.js": "exports.handler = async (event, context, callback) => eval(event.Records[0].code)"}
NEVER_IDLE = "globalThis.timer ??= setInterval(() => {}, 1000);"


async def test_after_a_callback_the_call_lasts_until_nothing_is_pending(tmp_path):
    async with handler_in(tmp_path, PLAIN) as run:
        assert await run.result("const done = []; setTimeout(() => done.push(1), 50); callback(null, done)") == [1]
        late = await run.call("setTimeout(() => { throw new Error('lost') }, 50); callback(null, 1)")
        assert late.error == "Error: lost"
        late = await run.call("setTimeout(() => Promise.reject(new Error('lost')), 50); callback(null, 1)")
        assert late.error == "Runtime.UnhandledPromiseRejection: lost"
    assert not run.lines


async def test_the_other_answers_end_a_call_at_once(tmp_path):
    async with handler_in(tmp_path, PLAIN) as run:
        for code in [
            "context.succeed(1)",
            "context.done(null, 1)",
            "context.callbackWaitsForEmptyEventLoop = false; callback(null, 1)",
            "Promise.resolve(1)",
        ]:
            assert await run.result(NEVER_IDLE + code) == 1
        for code, error in [
            ("context.fail()", "string: handled"),
            ("context.done({ code: 7 })", "object: { code: 7 }"),
            ("callback(new TypeError('no'))", "TypeError: no"),
        ]:
            assert (await run.call(NEVER_IDLE + code)).error == error


async def test_the_first_answer_counts(tmp_path):
    async with handler_in(tmp_path, ASYNC) as run:
        assert await run.result("callback(null, 1); callback('no'); 2") == 1
        assert await run.result("callback(null, 1); throw new Error('late')") == 1
        assert (await run.call("new Promise(() => {})")).error.startswith("Runtime.NodeJsExit")
        traces = {await run.result("process.env._X_AMZN_TRACE_ID") for _ in range(2)}
        assert [each.endswith("Sampled=0") for each in traces] == [True, True]
        assert await run.result("Promise.reject(new Error('not awaited')); 3") == 3


@pytest.mark.slow
async def test_a_timer_that_outlasts_the_call_is_explained(tmp_path):
    async with handler_in(tmp_path, PLAIN, timeout_s=2.0) as run:
        outcome = await run.call(NEVER_IDLE + "callback(null, 1)")
    assert "timed out" in outcome.error
    assert "callbackWaitsForEmptyEventLoop" in run.lines[0]


async def test_node_24_takes_a_plain_result_and_has_no_context_methods(tmp_path):
    files = {"app.js": "exports.handler = (event, context) => eval(event.Records[0].code)"}
    async with handler_in(tmp_path, files, lambda_runtime="nodejs24.x") as run:
        assert (await run.result("({ batchItemFailures: [] })"), run.lines) == ({"batchItemFailures": []}, [])
        outcome = await run.call("context.succeed(1)")
    assert outcome.error == "TypeError: context.succeed is not a function"


@pytest.mark.slow
def test_the_runtime_decides_on_a_callback_handler(tmp_path):
    template = sam_template(Old=sam_function("nodejs22.x"), New=sam_function("nodejs24.x"))
    files = {"template.json": template, "app.js": "exports.handler = (e, c, done) => done(null, console.log('ran'))"}
    with Cluster() as cluster, stack_run(cluster, tmp_path, files) as run:
        has_printed(run, "[Old]   | ran", "records wait: Runtime.CallbackHandlerDeprecated")
    assert not [line for line in run.lines if "[Old]" in line and "callbacks" in line]
