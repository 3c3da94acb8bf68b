"""Tables, processes and commands for the tests of local handlers."""

import json
import os
import re
import subprocess
import sys
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace

import pytest

from tests.support.launching import Up, trizone_command
from tests.support.programs import path_of
from tests.support.waiting import eventually
from trizone.dynamo.triggers.batches import NotCalled, Record, RecordBatch, Returned
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.testing.handlers.definition import ClusterAccess, find_handler
from trizone.testing.handlers.process_sink import ProcessSink

MAPPING = EventSourceMapping("id", "table/orders/stream/1", "arn:aws:lambda:eu-west-1:1:function:count")
ACCESS = ClusterAccess("http://127.0.0.1:8123", "eu-west-1")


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
        return await self.sink.deliver(RecordBatch(MAPPING, "shard", [Record.of("1", 0, b"", {"code": code})]))

    async def result(self, code=""):
        outcome = await self.call(code)
        assert isinstance(outcome, Returned), outcome
        return json.loads(outcome.payload)


def write_files(folder, files):
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text if isinstance(text, str) else json.dumps(text))


@asynccontextmanager
async def running(handler):
    run = Running(handler)
    try:
        yield run
    finally:
        await run.sink.close()


def handler_in(folder, files, name="app.handler", interpreter=sys.executable, **options):
    write_files(folder, files)
    is_python = next(iter(files)).endswith(".py")
    return running(replace(find_handler(name, folder, None, interpreter if is_python else None), **options))


STREAM_TABLE = {
    "Type": "AWS::DynamoDB::Table",
    "Properties": {
        "TableName": "orders",
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "StreamSpecification": {"StreamViewType": "NEW_IMAGE"},
    },
}
STREAM_ARN = {"Fn::GetAtt": ["Orders", "StreamArn"]}


def sam_function(runtime="nodejs22.x", metadata=None, **properties):
    event = {"Type": "DynamoDB", "Properties": {"Stream": STREAM_ARN, "StartingPosition": "TRIM_HORIZON"}}
    properties = {"Runtime": runtime, "Handler": "app.handler", "Timeout": 60, "Events": {"On": event}, **properties}
    return {"Type": "AWS::Serverless::Function", "Properties": properties, "Metadata": metadata or {}}


def sam_template(**resources):
    return {"Transform": "AWS::Serverless-2016-10-31", "Resources": {"Orders": STREAM_TABLE, **resources}}


def serverless_service(function, **sections):
    stream = {"type": "dynamodb", "arn": STREAM_ARN}
    return {
        "service": "shop",
        "provider": {"name": "aws", "runtime": "nodejs22.x", "timeout": 60},
        "functions": {"watch": {"events": [{"stream": stream}], **function}},
        "resources": {"Resources": {"Orders": STREAM_TABLE}},
        **sections,
    }


@contextmanager
def stack_run(cluster, folder, files, *options):
    """Deploy the project, put one item, and run its handlers."""
    write_files(folder, files)
    cluster.deploy(folder)
    put(cluster.client(), "first")
    run = Up(
        "--stack", str(folder), "--endpoint", cluster.endpoint, *options, command=trizone_command("trigger", "run")
    )
    try:
        yield run
    finally:
        run.stop()


def has_printed(run, *texts):
    """Wait for lines with these texts, in any order."""
    try:
        eventually(lambda: all(any(text in line for line in run.lines) for text in texts), timeout=60)
    except AssertionError:
        pytest.fail("\n".join([f"not all of {texts} in:", *run.lines]))


EVALUATES = {
    "app.py": """import decimal, os, subprocess, sys, time
def handler(event, context):
    return eval(event["Records"][0]["code"])
"""
}


def is_gone(pid):
    shown = subprocess.run([path_of("ps"), "-o", "stat=", "-p", str(pid)], capture_output=True, text=True)
    return shown.stdout.strip()[:1] in ("", "Z")


async def check_python(folder, interpreter):
    """What holds with and without awslambdaric. Returns whether that was used."""
    async with handler_in(folder, EVALUATES, interpreter=interpreter) as run:
        assert await run.result("{'total': decimal.Decimal('1.5')}") == {"total": 1.5}
        assert await run.result("[context.function_name, context.get_remaining_time_in_millis() > 0]") == ["count", 1]
        pid = await run.result("print('one\\ntwo', end='') or os.getpid()")
        assert run.lines == ["one", "two"]
        assert (await run.call("{}['price']")).error == "KeyError: 'price'"
        assert 'app.py", line 3, in handler' in run.errors[-1].details[0]
        assert (await run.call("{1}")).error.startswith("Runtime.MarshalError: Unable to marshal response")
        assert await run.result("os.getpid()") == pid
        traces = [await run.result("os.environ['_X_AMZN_TRACE_ID']") for _ in range(2)]
        assert len(set(traces)) == 2
        assert re.fullmatch(r"Root=1-[0-9a-f]{8}-[0-9a-f]{24};Parent=[0-9a-f]{16};Sampled=0", traces[0])
        assert await run.result("[sys.exc_info()[0], context.identity.cognito_identity_id]") == [None, None]
        assert await run.result("[context.log('noted'), b'bytes']") == [None, "bytes"]
        assert await run.result("b'{}'") == {}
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


@contextmanager
def trigger_run(endpoint, *options, handler="app.handler"):
    command = trizone_command("trigger", "run", "orders", "--handler", handler, "--endpoint", endpoint, *options)
    run = Up(command=command)
    try:
        run.line_with("Running")
        yield run
    finally:
        run.process.kill()
        run.process.wait()


def seen(run):
    return [line.split()[2] for line in run.lines if "| saw" in line]


def create(client, table="orders", *, stream=True):
    client.create_table(
        TableName=table,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
        **({"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}} if stream else {}),
    )


def put(client, *ids, table="orders"):
    for id_ in ids:
        client.put_item(TableName=table, Item={"id": {"S": id_}})


def ids_in(event):
    return [record["dynamodb"]["Keys"]["id"]["S"] for record in event["Records"]]
