"""When the call of a Node handler ends, and with what. The source is AWS's runtime interface client for Node.js."""

import pytest

from tests.support.handlers import handler_in, has_printed, sam_function, sam_template, stack_run
from tests.support.programs import needs
from tests.support.strict import both_positions
from trizone import Cluster
from trizone.dynamo.strict import StrictRule, rules_in_force

pytestmark = needs("node")

PLAIN = {"app.js": "exports.handler = (event, context, callback) => eval(event.Records[0].code)"}
ASYNC = {"app.js": "exports.handler = async (event, context, callback) => eval(event.Records[0].code)"}
NEVER_IDLE = "globalThis.timer ??= setInterval(() => {}, 1000);"


@both_positions(StrictRule.KEPT_OPEN_AFTER_CALLBACK)
async def test_after_a_callback_the_call_lasts_until_nothing_is_pending(tmp_path, strict):
    async with handler_in(tmp_path, PLAIN, strict_rules=rules_in_force(is_strict=strict)) as run:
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
@both_positions(StrictRule.KEPT_OPEN_AFTER_CALLBACK)
async def test_a_timer_that_outlasts_the_call_is_explained(tmp_path, strict):
    async with handler_in(tmp_path, PLAIN, timeout_s=2.0, strict_rules=rules_in_force(is_strict=strict)) as run:
        outcome = await run.call(NEVER_IDLE + "callback(null, 1)")
    assert "timed out" in outcome.error if strict else outcome.payload == b"1"
    assert "callbackWaitsForEmptyEventLoop" in run.lines[0]


KEEPING = """
const net = require("net");
const serve = (path, answer) => net.createServer((peer) => peer.unref().on("data", () => answer(peer))).listen(path);
serve("echo", (peer) => setTimeout(() => peer.write("y"), 50).unref()).unref();
serve("mute", () => {}).unref();
const leak = {
  interval: () => setInterval(() => {}, 20),
  chain: () => setTimeout(leak.chain, 20),
  connect: () => net.connect("echo"),
  unanswered: () => net.connect("mute").write("x"),
};
"""
WORK = "const done = []; setTimeout(() => done.push(1), 50); callback(null, done);"
LATE = "setTimeout(() => done.push('waited for the timeout'), 500).unref();"


async def test_what_was_open_before_a_call_holds_it_up_only_for_a_reply(tmp_path):
    files = {"app.js": f"{KEEPING} leak.interval(); const kept = leak.connect(); {PLAIN['app.js']}"}
    async with handler_in(tmp_path, files) as run:
        assert await run.result(WORK + LATE) == [1]
        ask = "kept.once('data', () => done.push(2)).write('x')"
        assert await run.result(f"{WORK} setTimeout(() => {ask}, 60)") == [1, 2]
        stall = "process.once('beforeExit', () => { for (const end = Date.now() + 20; Date.now() < end; ); })"
        assert await run.result(f"{WORK} setTimeout(() => setImmediate(() => ({ask}, {stall})), 60)") == [1, 2]
        assert await run.result("new Promise((resolve) => kept.once('data', () => resolve(3)).write('x'))") == 3
        assert (await run.call(WORK + "setTimeout(() => { throw new Error('lost') }, 50)")).error == "Error: lost"
    assert ["counts as a success" in line for line in run.lines] == [True]


@pytest.mark.extended_once
@pytest.mark.parametrize("kind", ["interval", "chain", "connect", "unanswered"])
async def test_only_the_first_call_waits_for_what_each_call_leaves_open(tmp_path, kind):
    async with handler_in(tmp_path, {"app.js": KEEPING + PLAIN["app.js"]}, timeout_s=2.0) as run:
        results = [await run.result(f"leak.{kind}(); {WORK} {LATE}") for _ in range(3)]
    assert results == [[1, "waited for the timeout"], [1], [1]]


@both_positions(StrictRule.CALLBACK_ON_NODE_24)
async def test_node_24_takes_a_plain_result_and_has_no_context_methods(tmp_path, strict):
    files = {"app.js": "exports.handler = (event, context) => eval(event.Records[0].code)"}
    async with handler_in(
        tmp_path, files, lambda_runtime="nodejs24.x", strict_rules=rules_in_force(is_strict=strict)
    ) as run:
        assert (await run.result("({ batchItemFailures: [] })"), run.lines) == ({"batchItemFailures": []}, [])
        outcome = await run.call("context.succeed(1)")
    if strict:
        assert outcome.error == "TypeError: context.succeed is not a function"
    else:
        assert (outcome.payload, "no callbacks from Node.js 24" in run.lines[0]) == (b"1", True)


@pytest.mark.slow
@both_positions(StrictRule.CALLBACK_ON_NODE_24)
def test_the_clusters_setting_decides_on_a_callback_handler(tmp_path, strict):
    template = sam_template(Old=sam_function("nodejs22.x"), New=sam_function("nodejs24.x"))
    files = {"template.json": template, "app.js": "exports.handler = (e, c, done) => done(null, console.log('ran'))"}
    with Cluster(strict=strict) as cluster, stack_run(cluster, tmp_path, files) as run:
        lenient = ["[New]   | Warning: Lambda has no callbacks", "[New]   | ran"]
        has_printed(run, "[Old]   | ran", *(["records wait: Runtime.CallbackHandlerDeprecated"] if strict else lenient))
    assert not [line for line in run.lines if "[Old]" in line and "callbacks" in line]
