"""Python and Node handlers in child processes, without a cluster."""

import asyncio
import sys

import pytest

from tests.support.handlers import (
    ACCESS,
    EVALUATES,
    check_python,
    handler_in,
    is_gone,
)
from tests.support.programs import needs
from tests.support.waiting import eventually
from trizone.dynamo.triggers.batches import NotCalled, Raised
from trizone.errors import SetupError
from trizone.testing.handlers.attachment import function_name_for
from trizone.testing.handlers.definition import find_handler

pytestmark = pytest.mark.extended


async def test_python_without_awslambdaric(tmp_path):
    (tmp_path / "awslambdaric.py").write_text("raise ImportError")
    assert not await check_python(tmp_path, sys.executable)


async def test_a_process_that_misbehaves_is_an_error_and_is_replaced(tmp_path):
    async with handler_in(tmp_path, EVALUATES) as run:
        for code, error in [
            ("os._exit(3)", "The handler exited with code 3"),
            ("os.kill(os.getpid(), 9)", "The handler got the signal 9"),
            ("'x' * 7_000_000", "The handler returned 7,000,002 bytes, and Lambda allows 6,291,556"),
            ("[print('x' * 99_999) for _ in iter(int, 1)]", "The handler printed more than 16 MiB"),
        ]:
            outcome = await run.call(code)
            assert isinstance(outcome, Raised)
            assert outcome.error.startswith(error)
        assert await run.result("1") == 1


async def test_a_timeout_kills_all_that_the_handler_has_started(tmp_path):
    async with handler_in(tmp_path, EVALUATES, timeout_s=1.0) as run:
        outcome = await run.call("print(os.getpid(), subprocess.Popen(['sleep', '99']).pid) or time.sleep(99)")
        assert outcome.error == "The handler timed out after 1 s"
        eventually(lambda: all(map(is_gone, run.lines[0].split())))


async def test_calls_share_a_bounded_number_of_processes(tmp_path):
    meet = "open(f'{os.getpid()}.here', 'w') and any(len(os.listdir()) > 2 for _ in iter(int, 1)) and os.getpid()"
    async with handler_in(tmp_path, EVALUATES, concurrency=2) as run:
        pids = set(await asyncio.gather(*(run.result(meet) for _ in range(5))))
    assert len(pids) == 2
    assert all(map(is_gone, pids))


async def test_the_next_call_runs_the_edited_code_of_any_module(tmp_path):
    files = {"src/app.py": "from src.part import N\nhandler = lambda *_: N", "src/part.py": "N = 1"}
    async with handler_in(tmp_path, files, "src/app.handler") as run:
        assert await run.result() == 1
        (tmp_path / "src/part.py").write_text("N = 2")
        assert await run.result() == 2
        (tmp_path / "result.json").write_text("{}")
        assert (await run.result(), run.reloads) == (2, 1)


async def test_the_runtime_api_answers_only_with_the_secret(tmp_path):
    async with handler_in(tmp_path, EVALUATES) as run:
        address, secret = (await run.result("os.environ['AWS_LAMBDA_RUNTIME_API']")).split("/")
        for prefix, header in [("", ""), (f"/{secret[::-1]}", ""), (f"/{secret}", "Origin: null\r\n")]:
            reader, writer = await asyncio.open_connection(*address.split(":"))
            writer.write(f"GET {prefix}/2018-06-01/runtime/invocation/next HTTP/1.1\r\n{header}\r\n".encode())
            assert (await reader.read()).startswith(b"HTTP/1.1 403")
            writer.close()
        assert await run.result("1") == 1


async def test_the_sdk_sees_nothing_of_the_users_account(tmp_path, monkeypatch):
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/config").write_text("[default]\nignore_configured_endpoint_urls = true\n[profile work]\n")
    inherited = {"HOME": str(tmp_path), "AWS_PROFILE": "work", "AWS_SESSION_TOKEN": "t", "AWS_ACCESS_KEY_ID": "mine"}
    for name, value in {**inherited, "AWS_ENDPOINT_URL_DYNAMODB": "http://127.0.0.1:8124"}.items():
        monkeypatch.setenv(name, value)
    source = """import boto3, os
def handler(*_):
    session = boto3.Session()
    meta, key = session.client("dynamodb").meta, session.get_credentials()
    return meta.endpoint_url, meta.region_name, key.access_key, key.token, os.environ["AWS_EC2_METADATA_DISABLED"]
"""
    async with handler_in(tmp_path, {"app.py": source}) as run:
        assert await run.result() == [ACCESS.endpoint, "eu-west-1", "local", None, "true"]


@pytest.mark.rotating_repeats
@needs("node")
@pytest.mark.parametrize(
    ("file", "name", "source"),
    [
        ("app.js", "app.handler", "exports.handler = async (e, c) => [e.Records.length, c.functionName]"),
        ("app.cjs", "app.handler", "exports.handler = (e, c, done) => { setTimeout(done, 1, null, [1, 'count']) }"),
        ("src/a.mjs", "src/a.run", "const n = await 1; export const run = async () => [n, 'count']"),
        ("app/index.js", "app.handler", "exports.handler = async () => [1, 'count']"),
        ("app.js", "app.handler", "awslambda.streamifyResponse(() => {}); exports.handler = async () => [1, 'count']"),
        ("app.js", "app.on.change", "module.exports = (() => ({on: {change: async () => [1, 'count']}}))()"),
    ],
)
async def test_kinds_of_node_handlers(tmp_path, file, name, source):
    async with handler_in(tmp_path, {file: source}, name) as run:
        assert [await run.result(), await run.result()] == [[1, "count"]] * 2


async def test_the_surroundings_are_lambdas(tmp_path, monkeypatch):
    monkeypatch.setenv("TZ", "EST5")
    async with handler_in(tmp_path, EVALUATES, lambda_runtime="python3.13", memory_mb=512) as run:
        assert await run.result("time.strftime('%F %H', time.localtime(0))") == "1970-01-01 00"
        assert await run.result("[os.environ['AWS_EXECUTION_ENV'], context.memory_limit_in_mb]") == [
            "AWS_Lambda_python3.13",
            "512",
        ]
        assert "/[$LATEST]" in await run.result("context.log_stream_name")
    async with handler_in(tmp_path, EVALUATES, variables={"TZ": "EST5"}) as run:
        assert await run.result("time.localtime(0).tm_hour") == 19


async def test_a_handler_may_replace_the_http_client(tmp_path):
    source = "import http.client\nhttp.client.HTTPConnection.request = None\nhandler = lambda *_: 1"
    async with handler_in(tmp_path, {"app.py": source, "awslambdaric.py": "raise ImportError"}) as run:
        assert await run.result() == 1


@pytest.mark.rotating
@needs("node")
async def test_errors_of_node_handlers(tmp_path):
    async with handler_in(tmp_path, {"app.js": "exports.handler = (e, c, done) => eval(e.Records[0].code)"}) as run:
        assert await run.result("console.log('seen')") is None
        assert run.lines == ["seen"]
        assert (await run.call("throw new RangeError('far')")).error == "RangeError: far"
        assert "app.js:1" in run.errors[-1].details[0]
        assert await run.result("new Promise(() => {})") is None  # Lambda fails only an async function for this
        assert (await run.call("done('no')")).error == "string: no"
        assert (await run.call("setTimeout(() => { throw new Error('late') })")).error == "Error: late"
        (tmp_path / "app.js").unlink()
        (tmp_path / "app.mjs").write_text("\nexport const handler = (;")
        assert (await run.call()).error.startswith("Runtime.UserCodeSyntaxError")
        assert run.errors[-1].details[0].endswith("app.mjs:2")
        (tmp_path / "app.js").write_text("require('@aws-sdk/client-absent')")
        assert isinstance(await run.call(), NotCalled)
        assert "must be installed: npm install" in run.errors[-1].details[-1]


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("app", "is not FILE.FUNCTION"),
        ("app.py", "name its function, as in app.handler"),
        ("app.handler", "both Python and JavaScript"),
        ("typed.handler", "compile the TypeScript"),
        ("absent.handler", "has no file absent.py"),
    ],
)
def test_a_handler_that_cannot_be_found(tmp_path, name, problem):
    for file in ("app.py", "app.js", "typed.ts"):
        (tmp_path / file).touch()
    with pytest.raises(SetupError, match=problem):
        find_handler(name, tmp_path)


def test_different_handlers_get_different_function_names():
    names = ["订单.handler", "用户.handler", "a-b.run", "a/b.run", "x" * 60 + ".run", "y" + "x" * 60 + ".run"]
    assert len(set(map(function_name_for, names))) == len(names)
    assert (function_name_for("app.handler"), max(len(function_name_for(each)) for each in names)) == (
        "app-handler",
        57,
    )


@pytest.mark.parametrize(
    ("name", "cause"), [("/abs/app.handler", "--folder"), ("src\\app.handler", "slashes"), ("app.handler", "UTF-16")]
)
def test_a_handler_that_can_never_load_is_refused(tmp_path, name, cause):
    (tmp_path / "app.py").write_text("handler = print", encoding="utf-16")
    with pytest.raises(SetupError, match=cause):
        find_handler(name, tmp_path)


async def test_an_error_with_a_lone_surrogate_is_readable(tmp_path):
    async with handler_in(tmp_path, {"app.py": "def handler(*_): raise ValueError(chr(0xD800))"}) as run:
        assert (await run.call()).error == "ValueError: \\ud800"


@needs("node")
async def test_the_sdk_v2_gets_the_endpoint_beside_the_functions_own_node_options(tmp_path):
    files = {
        "region_config.js": "exports.configureEndpoint = (service) => (service.config.endpoint = 'of AWS');",
        "app.js": """exports.handler = async () => {
            const service = { api: { endpointPrefix: "dynamodb" }, config: {} };
            require("./region_config").configureEndpoint(service);
            return [service.config.endpoint, process.title, process.env.AWS_SDK_LOAD_CONFIG];
        };""",
    }
    async with handler_in(tmp_path, files, "app.handler", variables={"NODE_OPTIONS": "--title=own"}) as run:
        assert await run.result() == [ACCESS.endpoint, "own", "1"]
