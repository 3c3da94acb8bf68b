"""`trizone up` on real file systems without a free block."""

import json
import os
import signal
import subprocess
import sys
from contextlib import closing, contextmanager

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.chaos.harness.real_cluster import free_port
from tests.chaos.harness.small_disks import small_disks
from tests.support.launching import Up, is_alive, status_of, trizone_command
from tests.support.waiting import eventually
from trizone.autoadmin.consensus.records import MemberRecord, StateWrite
from trizone.autoadmin.consensus.state import LmdbState
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.replication.messages import Entry
from trizone.storagenode.storage import stop_files
from trizone.toolkit.local.data_directory import DataDirectory

pytestmark = pytest.mark.timeout(400)
KINDS = ["tmpfs", "ext4", "xfs", "btrfs"]
RESERVE = 8 << 20
SETTINGS = ("--set", f"log_segment_bytes={8 << 20}", "--set", f"disk_reserve_bytes={RESERVE}")
TIMEOUT_S = 90


@pytest.fixture
def disks(tmp_path):
    with small_disks(tmp_path) as made:
        yield made


@contextmanager
def running(disks, data, port=0, *more):
    up = Up("--port", str(port), "--data", str(data), *SETTINGS, *more, command=[*disks.enter, *trizone_command("up")])
    try:
        client = boto3.client(
            "dynamodb",
            endpoint_url=up.endpoint(),
            region_name="us-east-1",
            aws_access_key_id="test",
            aws_secret_access_key="test",
            config=Config(retries={"total_max_attempts": 1}),
        )
        with closing(client):
            yield client
    finally:
        up.stop(signal.SIGTERM)
        sys.stdout.write("\n".join(up.lines))


def pids(disks, data):
    return {process.name: process.pid for process in DataDirectory(disks.outside(data)).run_file().processes}


def reported_free_bytes(disks, data):
    shown = disks.run(*trizone_command("node", "list", "--json", "--data", str(data)))
    return max(node["disk_free"] or 0 for node in json.loads(shown))


def have_applied_all(disks, data):
    status = json.loads(disks.run(*trizone_command("status", "--json", "--data", str(data))))
    positions = [{each[key] for each in p["replicas"] for key in ("position", "applied")} for p in status["partitions"]]
    return all(len(each) == 1 for each in positions)


def create(client, table):
    client.create_table(
        TableName=table,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    eventually(lambda: client.describe_table(TableName=table)["Table"]["TableStatus"] == "ACTIVE", timeout=TIMEOUT_S)


def accepts(client, table, count, size=10):
    """Whether all these puts succeed. The only refusal allowed is the one for lack of space."""
    try:
        for number in range(count):
            client.put_item(TableName=table, Item={"id": {"S": str(number)}, "data": {"B": os.urandom(size)}})
    except ClientError as error:
        if "short of disk space" not in str(error):
            raise
        return False
    return True


def count(client, table):
    pages = client.get_paginator("scan").paginate(TableName=table, Select="COUNT", ConsistentRead=True)
    return sum(page["Count"] for page in pages)


@pytest.mark.extended_once
@pytest.mark.parametrize(("kind", "encrypted"), [*((kind, False) for kind in KINDS), ("ext4", True)])
def test_all_disks_full(disks, tmp_path, kind, encrypted):
    disk, data = tmp_path / "disk", tmp_path / "disk/data"
    disks.mount(kind, disk, 600)
    port = free_port()
    keys = ("--encrypt", "--encryption-key-file", str(tmp_path / "keys")) if encrypted else ()
    with running(disks, data, port, *keys) as client:
        create(client, "small")
        create(client, "large")
        assert accepts(client, "small", 20)
        assert accepts(client, "large", 70, 300_000)
        # These small segments give a ballast of 2 MiB, which the last few puts would use up. The next test has them.
        eventually(lambda: have_applied_all(disks, data))
        before = pids(disks, data)
        filler = disks.fill(disk)
        eventually(lambda: not accepts(client, "small", 1))
        assert count(client, "small") == 20
        # Nodes free some space themselves, and they refuse writes before auto-admin has their next report.
        eventually(lambda: disks.fill(disk) and reported_free_bytes(disks, data) < RESERVE)
        with pytest.raises(ClientError, match="short of disk space"):
            create(client, "new")
        client.delete_item(TableName="small", Key={"id": {"S": "19"}})
        assert count(client, "small") == 19
        filler.unlink()
        eventually(lambda: accepts(client, "small", 30), timeout=TIMEOUT_S)
        disks.fill(disk)
        assert all(map(is_alive, before.values()))
    disks.fill(disk)
    with running(disks, data, port) as client:
        assert count(client, "small") == 30
        disks.fill(disk)
        eventually(lambda: not accepts(client, "small", 1))
        client.delete_table(TableName="large")
        eventually(lambda: accepts(client, "small", 40), timeout=TIMEOUT_S)
        assert count(client, "small") == 40


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_the_default_ballast_takes_the_writes_that_were_not_yet_applied(disks, tmp_path, kind):
    disks.mount(kind, disk := tmp_path / "disk", 900)
    keys = ("--encrypt", "--encryption-key-file", str(tmp_path / "keys"))
    with running(disks, disk / "data", 0, *keys, "--set", f"log_segment_bytes={64 << 20}") as client:
        create(client, "small")
        create(client, "large")
        assert accepts(client, "small", 20)
        assert accepts(client, "large", 70, 300_000)
        filler = disks.fill(disk)
        eventually(lambda: not accepts(client, "small", 1))
        client.delete_item(TableName="small", Key={"id": {"S": "19"}})
        assert (count(client, "small"), count(client, "large")) == (19, 70)
        filler.unlink()
        eventually(lambda: accepts(client, "small", 30), timeout=TIMEOUT_S)


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_auto_admin_writes_although_another_program_takes_what_it_frees(disks, tmp_path, monkeypatch, kind):
    disks.mount(kind, disk := tmp_path / "disk", 320)
    with closing(LmdbState(str(disks.outside(disk) / "admin"))) as state:
        commit, fills = state._commit, [disk] * 4

        def commit_after_filling(write):
            if fills:
                disks.fill(fills.pop())
            commit(write)

        monkeypatch.setattr(state, "_commit", commit_after_filling)
        entry = Entry(1, 1, os.urandom(100_000))
        state.write(StateWrite(MemberRecord("cluster", 1), (entry,)))
        assert (list(state.load().entries), fills) == ([entry], [])


@pytest.mark.extended_once
@pytest.mark.parametrize("kind", KINDS)
def test_one_disk_full(disks, tmp_path, kind):
    data, victim = tmp_path / "data", "us-east-1a-1"
    folder = data / "nodes" / victim
    with running(disks, data):
        pass
    saved = folder.rename(tmp_path / "saved")
    disks.mount(kind, folder, 320)
    disks.run("cp", saved / "identity.json", folder)
    with running(disks, data) as client:
        create(client, "items")
        assert victim in leaders(data)
        before = pids(disks, data)
        filler = disks.fill(folder)
        assert accepts(client, "items", 70, 300_000), "more than the full node's log can hold"
        eventually(lambda: not leaders(data) & {victim, None})
        assert pids(disks, data) == before
        os.kill(before[victim], signal.SIGKILL)
        assert accepts(client, "items", 80)
        filler.unlink()
        eventually(
            lambda: all(len({each["applied"] for each in p["replicas"]}) == 1 for p in partitions(data)),
            timeout=TIMEOUT_S,
        )
        assert count(client, "items") == 80


def partitions(data):
    return status_of(data)["partitions"]


def leaders(data):
    return {partition["leader"] for partition in partitions(data)}


STORES = """
import os, sys
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.storagenode.core.store_errors import is_out_of_space
from trizone.storagenode.storage.lmdb_stores import LmdbStores
stores = LmdbStores(LocalDisk(), sys.argv[1] + "/partitions", sys.argv[1] + "/trash", lambda: 0)
old = stores.open(1, 1)
segment = LocalDisk().open(sys.argv[1] + "/segment", create=True)
segment.allocate(8 << 20)
segment.write_at(0, os.urandom(8 << 20))
input("ready\\n")
print(old.get(b"key"))
segment.write_at(0, os.urandom(8 << 20))
segment.sync()
for make in (lambda: stores.open(2, 2), lambda: stores.stage(1, 1).open_empty()):
    try:
        make()
    except Exception as error:
        print(is_out_of_space(error))
"""


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_allocated_files_take_writes_and_new_stores_fail_without_sigbus(disks, tmp_path, kind):
    disk = tmp_path / "disk"
    disks.mount(kind, disk, 320)
    command = [*disks.enter, sys.executable, "-c", STORES, str(disk)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        assert child.stdout.readline() == "ready\n"
        disks.fill(disk)
        output, _ = child.communicate("\n", TIMEOUT_S)
    assert (child.returncode, output.split()) == (0, ["None", "True", "True"])


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_stores_are_not_trusted_after_their_volume_was_mounted_again(disks, tmp_path, kind):
    disk, container = tmp_path / "disk", tmp_path / "container"
    disks.mount(kind, disk, 320)
    stop_files.record_running(LocalDisk(), str(disks.outside(disk)))
    container.mkdir()
    disks.run("mount", "--bind", disk, container)
    assert stop_files.last_stop(LocalDisk(), str(disks.outside(container))) is stop_files.LastStop.PROCESS_CRASHED
    disks.run("umount", container, disk)
    disks.run("mount", "-o", "loop", disks.image(disk), disk)
    assert stop_files.last_stop(LocalDisk(), str(disks.outside(disk))) is stop_files.LastStop.MACHINE_CRASHED


@pytest.mark.rotating
@pytest.mark.parametrize("large_store_bytes", [1 << 30, 1 << 20], ids=["small", "large"])
def test_the_table_that_fills_the_disk_is_refused_alone_and_resumes_after_deletes(disks, tmp_path, large_store_bytes):
    disks.mount("tmpfs", tmp_path / "disk", 400)
    settings = ("--set", f"large_store_bytes={large_store_bytes}", "--set", "partitions_per_table=1")
    with running(disks, tmp_path / "disk/data", 0, *settings) as client:

        def put(number):
            assert accepts(client, "orders", 1)
            client.put_item(TableName="events", Item={"id": {"S": f"at {number}"}, "data": {"B": os.urandom(300_000)}})

        create(client, "events")
        create(client, "orders")
        with pytest.raises(ClientError, match="Table events fills the disks of us-east-1"):
            list(map(put, range(1000)))
        for number in range(count(client, "events") * 4 // 5):
            client.delete_item(TableName="events", Key={"id": {"S": f"at {number}"}})
            assert accepts(client, "orders", 1)
        eventually(lambda: accepts(client, "events", 5, 300_000), timeout=TIMEOUT_S)
