"""The console's import, which runs in a worker process with the signed-in user's credentials."""

import asyncio
import gzip
import json
import os
import signal
import sys
import zipfile
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.launching import running
from trizone.console.session import ConsoleSession
from trizone.console.transfers import REPORT_LINES_MAX, import_upload
from trizone.data_tools.loading import worker
from trizone.data_tools.loading.options import ImportOptions
from trizone.errors import CommandError
from trizone.faults import Faults
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.rotating

ADMIN, READER, SECRET = "TRIZEXAMPLEEXAMPLE01", "TRIZEXAMPLEEXAMPLE02", "a-secret-for-this-test"
READS = {"Effect": "Allow", "Action": ["dynamodb:Describe*", "dynamodb:Scan"], "Resource": "*"}
USERS = f"""
[users.root]
admin = true
keys = {{ {ADMIN} = "{SECRET}" }}
[users.reader]
keys = {{ {READER} = "{SECRET}" }}
policies = {{ reads = '{json.dumps({"Version": "2012-10-17", "Statement": [READS]})}' }}
"""
REGION = "eu-west-1"
AS_ADMIN = {"AWS_ACCESS_KEY_ID": ADMIN, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": REGION}
KEYED = ImportOptions(key=("id", "S"), append=True)


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory):
    users = tmp_path_factory.mktemp("users") / "users.toml"
    users.write_text(USERS)
    users.chmod(0o600)
    with running(
        "--port", "0", "--ephemeral", "--auth", "enforce", "--credentials", str(users), "--region", REGION
    ) as up:
        yield up.endpoint()


@pytest.fixture
def started(monkeypatch):
    """The command and the process of each worker."""

    async def start(*command, **options):
        started.append((command, process := await create(*command, **options)))
        return process

    started, create = [], asyncio.create_subprocess_exec
    monkeypatch.setattr(asyncio, "create_subprocess_exec", start)
    return started


async def upload(endpoint, key, file, text):
    file.write_text(text)
    with closing(ConsoleSession(parse_endpoint(endpoint), REGION, (key, SECRET, ""))) as session:
        return await import_upload(session, file, KEYED)


def writes_throttled(endpoint):
    """Keeps a worker from ending by itself."""
    return Faults(endpoint, (ADMIN, SECRET), REGION).throttle(operation="BatchWriteItem")


def job_for(endpoint, name):
    return worker.ImportJob(parse_endpoint(endpoint), AS_ADMIN, Path(name), KEYED)


async def test_the_report_has_the_result_and_a_limited_number_of_warnings(endpoint, tmp_path, started):
    complete, report = await upload(endpoint, ADMIN, tmp_path / "-rows.csv", "id,v\na,x\n" + ",x\n" * 300)
    lines = report.splitlines()
    assert not complete
    assert lines[0] == "Imported 1 row from 1 file into -rows; skipped 300 bad rows."
    assert [lines[1][:12], lines[-2], lines[-1][:14]] == ["-rows.csv:3:", "...", "-rows.csv:302:"]
    assert len(lines) == REPORT_LINES_MAX + 3
    assert not any(SECRET in word or ADMIN in word for word in started[0][0])


@pytest.mark.parametrize(("key", "refusal"), [(READER, "dynamodb:BatchWriteItem"), ("", "AWS_ACCESS_KEY_ID")])
async def test_a_user_who_may_not_write_does_not_get_the_consoles_rights(endpoint, tmp_path, monkeypatch, key, refusal):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ADMIN)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET)
    assert (await upload(endpoint, ADMIN, tmp_path / "guarded.csv", "id\na\n"))[0]
    complete, report = await upload(endpoint, key, tmp_path / "guarded.csv", "id\nb\n")
    assert not complete
    assert refusal in report.splitlines()[-1]
    with closing(RouterClient(parse_endpoint(endpoint), AS_ADMIN)) as client:
        assert client.call("Scan", TableName="guarded", ConsistentRead=True)["Items"] == [{"id": {"S": "a"}}]


async def test_cancelling_kills_the_worker_and_leaves_its_files_in_the_folder(endpoint, tmp_path, started):
    with zipfile.ZipFile(tmp_path / "held.zip", "w") as archive:
        archive.writestr("rows.csv", "id\na\n")
    with writes_throttled(endpoint):
        job = job_for(endpoint, "held.zip")
        task = asyncio.create_task(worker.import_in_worker(job, tmp_path, lambda _: task.cancel()))
        with pytest.raises(asyncio.CancelledError):
            await task
    assert started[0][1].returncode == -signal.SIGKILL
    assert list(tmp_path.glob("*/held/rows.csv"))


async def test_a_worker_that_dies_is_reported(endpoint, tmp_path, started):
    (tmp_path / "dying.csv").write_text("id\na\n")
    with writes_throttled(endpoint), pytest.raises(CommandError, match="ended unexpectedly"):
        await worker.import_in_worker(
            job_for(endpoint, "dying.csv"), tmp_path, lambda _: os.kill(started[0][1].pid, signal.SIGKILL)
        )


async def test_a_worker_that_writes_without_end_is_killed(endpoint, tmp_path, started, monkeypatch):
    monkeypatch.setattr(worker, "COMMAND", (sys.executable, "-c", "while True: print('x' * 9999, end='')"))
    with pytest.raises(CommandError, match="ended unexpectedly"):
        await worker.import_in_worker(job_for(endpoint, "any.csv"), tmp_path, print)
    assert started[0][1].returncode == -signal.SIGKILL


async def test_a_damaged_upload_is_incomplete(endpoint, tmp_path):
    (file := tmp_path / "upload.json.gz").write_bytes(gzip.compress(b'{"id": "a"}\n')[:-1])
    with closing(ConsoleSession(parse_endpoint(endpoint), REGION, (ADMIN, SECRET, ""))) as session:
        complete, report = await import_upload(session, file, KEYED)
    assert (complete, "nothing was changed" in report) == (False, True)
