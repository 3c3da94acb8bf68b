"""Python and Node handlers in child processes, without a cluster."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import subprocess
import sys
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from tests.support.launching import eventually
from trizone.dynamo.triggers.batches import Batch, NotCalled, Raised, Record, Returned
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.errors import SetupError
from trizone.handlers.definition import ClusterAccess, find_handler
from trizone.handlers.process_sink import ProcessSink

MAPPING = EventSourceMapping("id", "table/orders/stream/1", "arn:aws:lambda:eu-west-1:1:function:count")
ACCESS = ClusterAccess("http://127.0.0.1:8123", "eu-west-1")
needs_node = pytest.mark.skipif(shutil.which("node") is None, reason="there is no node")


class Running:
    """A sink, and its observer."""

    def __init__(self, handler):
        self.lines, self.errors, self.reloads = [], [], 0
        self.output, self.not_loaded = self.lines.extend, self.errors.append
        self.sink = ProcessSink(handler, handler.environment("count", ACCESS, os.environ), self)

    def reloading(self):
        self.reloads += 1

    def calling(self, _batch):
        return lambda result, _seconds: isinstance(result, bytes) or self.errors.append(result)

    async def call(self, code=""):
        return await self.sink.deliver(Batch(MAPPING, "shard", [Record.of("1", 0, b"", {"code": code})]))

    async def result(self, code=""):
        outcome = await self.call(code)
        assert isinstance(outcome, Returned), outcome
        return json.loads(outcome.payload)


@asynccontextmanager
async def running(folder, files, name="app.handler", interpreter=sys.executable, **options):
    for path, text in files.items():
        (folder / path).parent.mkdir(exist_ok=True)
        (folder / path).write_text(text)
    is_python = next(iter(files)).endswith(".py")
    run = Running(replace(find_handler(name, folder, None, interpreter if is_python else None), **options))
    try:
        yield run
    finally:
        await run.sink.close()


EVALUATES = {
    "app.py": """import decimal, os, subprocess, sys, time
def handler(event, context):
    return eval(event["Records"][0]["code"])
"""
}


def is_gone(pid):
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True).stdout.strip()
    return state[:1] in ("", "Z")


async def check_python(folder, interpreter):
    """What holds with and without awslambdaric. Returns whether that was used."""
    async with running(folder, EVALUATES, interpreter=interpreter) as run:
        assert await run.result("{'total': decimal.Decimal('1.5')}") == {"total": 1.5}
        assert await run.result("[context.function_name, context.get_remaining_time_in_millis() > 0]") == ["count", 1]
        pid = await run.result("print('one\\ntwo', end='') or os.getpid()")
        assert run.lines == ["one", "two"]
        assert (await run.call("{}['price']")).error == "KeyError: 'price'"
        assert 'app.py", line 3, in handler' in run.errors[-1].details[0]
        assert (await run.call("{1}")).error.startswith("Runtime.MarshalError: Unable to marshal response")
        assert await run.result("os.getpid()") == pid
        used = await run.result("'awslambdaric' in sys.modules")
        for source, problem in [
            ("def handler(:", "Runtime.UserCodeSyntaxError"),
            ("def other(): pass", "Runtime.HandlerNotFound: Handler 'handler' missing on module 'app'"),
            ("import absent", "Runtime.ImportModuleError: Unable to import module 'app': No module named 'absent'"),
        ]:
            (folder / "app.py").write_text(source)
            outcome = await run.call()
            assert isinstance(outcome, NotCalled)
            assert outcome.error.startswith(problem)
    return used


async def test_python_without_awslambdaric(tmp_path):
    (tmp_path / "awslambdaric.py").write_text("raise ImportError")
    assert not await check_python(tmp_path, sys.executable)


async def test_a_process_that_misbehaves_is_an_error_and_is_replaced(tmp_path):
    async with running(tmp_path, EVALUATES) as run:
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
    async with running(tmp_path, EVALUATES, timeout_s=1.0) as run:
        outcome = await run.call("print(os.getpid(), subprocess.Popen(['sleep', '99']).pid) or time.sleep(99)")
        assert outcome.error == "The handler timed out after 1 s"
        eventually(lambda: all(map(is_gone, run.lines[0].split())))


async def test_calls_share_a_bounded_number_of_processes(tmp_path):
    meet = "open(f'{os.getpid()}.here', 'w') and any(len(os.listdir()) > 2 for _ in iter(int, 1)) and os.getpid()"
    async with running(tmp_path, EVALUATES, concurrency=2) as run:
        pids = set(await asyncio.gather(*(run.result(meet) for _ in range(5))))
    assert len(pids) == 2
    assert all(map(is_gone, pids))


async def test_the_next_call_runs_the_edited_code_of_any_module(tmp_path):
    files = {"src/app.py": "from src.part import N\nhandler = lambda *_: N", "src/part.py": "N = 1"}
    async with running(tmp_path, files, "src/app.handler") as run:
        assert await run.result() == 1
        (tmp_path / "src/part.py").write_text("N = 2")
        assert await run.result() == 2
        (tmp_path / "result.json").write_text("{}")
        assert (await run.result(), run.reloads) == (2, 1)


async def test_the_runtime_api_answers_only_with_the_secret(tmp_path):
    async with running(tmp_path, EVALUATES) as run:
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
    async with running(tmp_path, {"app.py": source}) as run:
        assert await run.result() == [ACCESS.endpoint, "eu-west-1", "local", None, "true"]


@needs_node
@pytest.mark.parametrize(
    ("file", "name", "source"),
    [
        ("app.js", "app.handler", "exports.handler = async (e, c) => [e.Records.length, c.functionName]"),
        ("app.cjs", "app.handler", "exports.handler = (e, c, done) => { setTimeout(done, 1, null, [1, 'count']) }"),
        ("src/a.mjs", "src/a.run", "const n = await 1; export const run = async () => [n, 'count']"),
        ("app.js", "app.on.change", "module.exports = (() => ({on: {change: async () => [1, 'count']}}))()"),
    ],
)
async def test_kinds_of_node_handlers(tmp_path, file, name, source):
    async with running(tmp_path, {file: source}, name) as run:
        assert [await run.result(), await run.result()] == [[1, "count"]] * 2


@needs_node
async def test_errors_of_node_handlers(tmp_path):
    async with running(tmp_path, {"app.js": "exports.handler = (e, c, done) => eval(e.Records[0].code)"}) as run:
        assert await run.result("console.log('seen')") is None
        assert run.lines == ["seen"]
        assert (await run.call("throw new RangeError('far')")).error == "RangeError: far"
        assert "app.js:1" in run.errors[-1].details[0]
        assert (await run.call("done('no')")).error == "string: no"
        assert (await run.call("setTimeout(() => { throw new Error('late') })")).error == "Error: late"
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
