"""On an ext4 volume that can encrypt, the raw bytes show nothing of an encrypted cluster, which stays operable."""

import json
import os
import re
import shutil
import signal
import subprocess
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from random import Random
from urllib.error import HTTPError, URLError
from urllib.request import urlopen

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.support.call_filter import under_filter
from tests.support.encrypted_tables import INACCESSIBLE, await_items, await_status, connect, create
from tests.support.encrypting_volume import ext4_volume
from tests.support.launching import called, pids_of, running, trizone_command, version_at
from tests.support.programs import require
from tests.support.waiting import eventually
from trizone.cluster.system.fscrypt import FileState, file_state, key_of, remove_key

TABLE = "patients"
NAMES = PATIENT, ENTRY, WARD, MAIL, NOTE = "whoIsIll", "whatIsWrong", "whereTheyLie", "howToWrite", "whatWasSaid"
VALUES = ("PATIENT#4711", "DIAGNOSIS#hepatitis", "north-wing", "@example.com", "a-private-remark")
SORT_KEY = VALUES[1]
SECRETS = {
    *NAMES,
    *VALUES,
    SORT_KEY.encode().hex(),
    *(b64encode(SORT_KEY[at:][:15].encode()).decode() for at in range(3)),
}
"""The sort key is also sought in hexadecimal, and at each alignment of base64."""
QUICK = ("log_segment_bytes=1048576", "log_keep_seconds=1", "key_check_interval=0.05", "partitions_per_table=1")
NOBODY = 65534


@pytest.fixture
def volume(tmp_path):
    with ext4_volume(tmp_path) as made:
        yield made


@pytest.fixture
def data(volume):
    return volume.path / "data"


@pytest.fixture
def keys(tmp_path):
    for name in ([], ["mine"]):
        succeed("key", "create", *name, "--file", tmp_path / "keys")
    return tmp_path / "keys"


def succeed(*arguments):
    done = called(*map(str, arguments))
    assert done.returncode == 0, done.stderr
    return done.stdout


def options(data, keys, *more):
    """The archive, whose documents show the tables' definitions, lies outside the volume."""
    (archive := data.parents[1] / f"archive-of-{data.name}").mkdir(exist_ok=True)
    encryption = ["--encryption-key-file", str(keys)] if keys else []
    return [
        "--data",
        str(data),
        "--port",
        "0",
        f"--set=archive={archive.as_uri()}",
        *encryption,
        *(f"--set={each}" for each in QUICK),
        *more,
    ]


@contextmanager
def cluster(data, keys, *more, command=None):
    """Yield a client. No process may end meanwhile."""
    with running(*options(data, keys, *more), command=command) as up:
        yield connect(up)
    assert not [line for line in up.lines if "starting it again" in line]


def item(number, padding=b"."):
    values = (VALUES[0], f"{SORT_KEY}#{number:05}", VALUES[2], f"{number}{VALUES[3]}", VALUES[4])
    return {name: {"S": value} for name, value in zip(NAMES, values, strict=True)} | {"padding": {"B": padding}}


def key_schema(partition_key, sort_key):
    return [{"AttributeName": partition_key, "KeyType": "HASH"}, {"AttributeName": sort_key, "KeyType": "RANGE"}]


def fill(client, items=20):
    """Create a table with an index, a stream, and one item collection."""
    index = {"IndexName": "by-mail", "KeySchema": key_schema(WARD, MAIL), "Projection": {"ProjectionType": "KEYS_ONLY"}}
    client.create_table(
        TableName=TABLE,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=key_schema(PATIENT, ENTRY),
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in NAMES[:4]],
        GlobalSecondaryIndexes=[index],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
    )
    await_status(client, TABLE, "ACTIVE")
    for number in range(items):
        client.put_item(TableName=TABLE, Item=item(number))
    eventually(lambda: client.scan(TableName=TABLE, IndexName="by-mail")["Count"] == items)


def split(data):
    succeed("partition", "split", TABLE, "--at", VALUES[0], "--at", item(10)[ENTRY]["S"], "--data", data)


def logs(data):
    return "".join(path.read_text() for path in data.glob("logs/*.log"))


def file_states(data):
    """Return the states of the files that hold rows, log entries or the catalog."""
    states = set()
    for pattern in ("nodes/*/catalog", "nodes/*/log/*.s[ep]*", "nodes/*/*/*/data.mdb", "auto-admin*/state/data.mdb"):
        for path in data.glob(pattern):
            with suppress(FileNotFoundError):
                states.add(file_state(str(path)))
    return states


def revealing_files(data):
    """Return the plain files with a secret. Where a folder was plain, the volume's freed blocks show them too."""
    plain = [path for path in data.rglob("*") if path.is_file() and file_state(str(path)) is FileState.PLAIN]
    return [path for path in plain if re.search("|".join(map(re.escape, SECRETS)).encode(), path.read_bytes())]


def await_encryption(data):
    def is_done():
        are_marked = all((node / "encrypted").exists() for node in data.glob("nodes/*"))
        return are_marked and file_states(data) == {FileState.UNLOCKED}

    eventually(is_done, timeout=90)


def readiness(data, name):
    """Return what /readyz of a process answers, or "" while it does not listen."""
    try:
        processes = json.loads((data / "run.json").read_text())["processes"]
        address = next(each["metrics"] for each in processes if each["name"] == name)
        with urlopen(f"http://{address}/readyz") as answer:
            return answer.read().decode()
    except HTTPError as error:
        with error:
            return error.read().decode()
    except URLError, OSError:
        return ""


@pytest.mark.extended
def test_the_volume_shows_nothing_and_one_command_unlocks_it(volume, data, keys):
    with cluster(data, keys) as client:
        fill(client)
        split(data)
    assert volume.shows(SECRETS) == set()
    assert file_states(data) == {FileState.UNLOCKED}
    volume.remount()
    assert file_states(data) == {FileState.LOCKED}
    succeed("node", "unlock", "--data", data)
    assert file_states(data) == {FileState.UNLOCKED}
    shutil.copytree(data / "nodes/us-east-1a-1/partitions", volume.path / "copy")
    assert SORT_KEY in volume.shows(SECRETS)


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("is_encrypted", [True, False], ids=["encrypted", "control"])
def test_a_split_a_rebuild_and_a_compaction_leave_nothing_readable(volume, data, keys, is_encrypted):
    keys, random = keys if is_encrypted else None, Random(1)
    with cluster(data, keys) as client:
        fill(client)
        split(data)
        for number in range(20, 60):
            client.put_item(TableName=TABLE, Item=item(number, random.randbytes(100_000)))
        for number in range(20, 60):
            client.delete_item(TableName=TABLE, Key={name: item(number)[name] for name in (PATIENT, ENTRY)})
        eventually(lambda: "was compacted" in logs(data), timeout=90)
    shutil.rmtree(data / "nodes/us-east-1c-1")
    with cluster(data, keys, "--set=replace_after=3") as client:
        eventually(lambda: "by a snapshot" in (data / "logs/us-east-1c-1.log").read_text(), timeout=90)
        await_items(client, TABLE, 20)
    shown = volume.shows(SECRETS)
    assert shown == set() if is_encrypted else shown >= {*NAMES, *VALUES}


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_copy_encrypts_itself_under_its_own_key_while_it_serves(volume, data, keys):
    with cluster(data, keys) as client:
        fill(client)
        split(data)
    volume.remount()
    assert "of table patients" in succeed("node", "recover", "us-east-1a-1", "--data", data)
    succeed("node", "unlock", "--config", data / "config/auto-admin.toml")
    assert file_state(f"{data}/auto-admin/state/data.mdb") is FileState.UNLOCKED
    succeed("node", "unlock", "--data", data)
    subprocess.run(["cp", "-a", data, copy := volume.path / "experiment"], check=True)
    assert revealing_files(copy)
    assert all((node / "encrypted").exists() for node in copy.glob("nodes/*"))
    with cluster(copy, keys) as client:
        await_items(client, TABLE, 20)
        for number in range(20, 200):
            client.put_item(TableName=TABLE, Item=item(number))
        await_encryption(copy)
    assert revealing_files(copy) == []
    own_keys = {path.name for path in copy.glob("**/folder-keys/*")} - {
        path.name for path in data.glob("**/folder-keys/*")
    }
    assert len(own_keys) == 4
    volume.remount()
    with cluster(copy, keys) as client:
        await_items(client, TABLE, 200)


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("is_moving", [False, True], ids=["encrypted", "moving"])
def test_acknowledged_writes_survive_a_rotation_and_a_power_cut(volume, data, keys, is_moving):
    with cluster(data, None if is_moving else keys) as client:
        fill(client)
    acknowledged = []

    def write(endpoint):
        hasty = Config(retries={"total_max_attempts": 1}, read_timeout=3)
        dummy = {"region_name": "us-east-1", "aws_access_key_id": "any", "aws_secret_access_key": "any"}
        writer = boto3.client("dynamodb", endpoint_url=endpoint, config=hasty, **dummy)
        with suppress(BotoCoreError, ClientError):
            for number in count(20):
                writer.put_item(TableName=TABLE, Item=item(number))
                acknowledged.append(number)

    with ThreadPoolExecutor() as threads, running(*options(data, keys)) as up:
        await_items(client := connect(up), TABLE, 20)
        threads.submit(write, client.meta.endpoint_url)
        succeed("key", "rotate", "default", "--file", keys)
        eventually(lambda: len(acknowledged) > 20)
        if is_moving:
            eventually(lambda: FileState.UNLOCKED in map(file_state, map(str, data.glob("nodes/*/catalog"))))
        pids = pids_of(data).values()
        volume.cut_power()
        up.stop(signal.SIGKILL)
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
    eventually(lambda: subprocess.run(["umount", volume.path], capture_output=True).returncode == 0)
    volume.mount()
    with cluster(data, keys) as client:
        await_encryption(data)
        for number in acknowledged:
            key = {name: item(number)[name] for name in (PATIENT, ENTRY)}
            assert client.get_item(TableName=TABLE, Key=key, ConsistentRead=True)["Item"] == item(number)
    assert [path for path in revealing_files(data) if path.suffix != ".log"] == []  # a plain router's audit lines


@pytest.mark.slow
def test_a_disabled_key_locks_only_its_table_also_after_a_reboot(volume, data, keys):
    with cluster(data, keys) as client:
        create(client, "mine", "alias/mine")
        create(client, "others")
    succeed("key", "disable", "mine", "--file", keys)
    volume.remount()
    with cluster(data, keys) as client:
        await_items(client, "others")
        await_status(client, "mine", INACCESSIBLE)
        succeed("key", "enable", "mine", "--file", keys)
        await_items(client, "mine")


@pytest.mark.slow
def test_a_cluster_boots_on_a_full_volume_and_writes_again_once_it_has_room(volume, data, keys):
    with cluster(data, keys) as client:
        fill(client)
    filler = volume.fill()
    volume.remount()
    with cluster(data, keys) as client:
        await_items(client, TABLE, 20)
        filler.unlink()

        def has_written():
            with suppress(ClientError):
                return client.put_item(TableName=TABLE, Item=item(20))

        eventually(has_written)
    assert volume.shows(SECRETS) == set()


@pytest.mark.slow
def test_processes_that_boot_without_their_keys_wait_and_say_why(volume, data, keys):
    outdated = keys.read_text()
    succeed("key", "rotate", "default", "--file", keys)
    newest = keys.read_text()
    with cluster(data, keys) as client:
        create(client, TABLE)
    volume.remount()
    keys.write_text(outdated)
    assert "newest copy" in called("node", "unlock", "--data", str(data)).stderr
    for is_mended in (False, True):
        with running(*options(data, keys)) as up:
            for name in ("auto-admin", "us-east-1a-1"):
                eventually(lambda name=name: "waits for the key service" in readiness(data, name), timeout=60)
                assert "use the newest copy" in (data / f"logs/{name}.log").read_text()
            if is_mended:
                keys.write_text(newest)
                await_items(connect(up), TABLE)
            assert up.stop(timeout=4) == 0  # sooner than the launcher kills a process


@pytest.mark.slow
def test_the_status_says_why_a_node_waits(data, keys):
    outdated = keys.read_text()
    succeed("key", "rotate", "default", "--file", keys)
    newest, node = keys.read_text(), data / "nodes/us-east-1c-1"
    with running(*options(data, keys)) as up:
        create(connect(up), TABLE)
        keys.write_text(outdated)
        os.kill(pid := pids_of(data)[node.name], signal.SIGSTOP)
        remove_key(str(node), key_of(f"{node}/folder-keys/policy"))
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: "waits for the key service" in called("status", "--data", str(data)).stdout, timeout=40)
        keys.write_text(newest)
        eventually(lambda: readiness(data, node.name) == "ready\n")


@pytest.mark.slow
def test_an_unprivileged_cluster_under_the_units_filter_unlocks_its_own_folders(volume, data, keys):
    require("setpriv")
    os.chown(keys, NOBODY, NOBODY)
    os.chown(volume.path, NOBODY, NOBODY)
    # It may read all files, so that it finds Python and the test's folder wherever they are. That is no right to keys.
    reading = ("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search")
    user = ("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *reading)
    command = ["env", f"XDG_CONFIG_HOME={volume.path}", *user, *under_filter("current"), *trizone_command("up")]
    with cluster(data, keys, command=command) as client:
        fill(client)
    assert volume.shows(SECRETS) == set()
    volume.remount()
    with cluster(data, keys, command=command) as client:
        await_items(client, TABLE, 20)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_former_release_can_return_until_the_upgrade_is_finished(volume, data, keys, tmp_path):
    former = [*version_at("edc96e61", tmp_path / "former"), "up"]
    with cluster(data, keys, command=former) as client:
        fill(client)
        succeed("cluster", "upgrade", "hold", "--data", data)
    with cluster(data, keys) as client:
        client.put_item(TableName=TABLE, Item=item(20))
        split(data)
    assert file_states(data) == {FileState.PLAIN}
    volume.remount()
    with cluster(data, keys, command=former) as client:
        await_items(client, TABLE, 21)
    with cluster(data, keys) as client:
        succeed("cluster", "upgrade", "finish", "--data", data)
        await_encryption(data)
        await_items(client, TABLE, 21)
    assert [path for path in revealing_files(data) if path.suffix != ".log"] == []  # the former router's audit lines

    volume.remount()
    before = {path: path.stat().st_size for path in data.glob("nodes/*/*/**/*")}
    for name, module in (("us-east-1a-1", "storagenode"), ("auto-admin", "autoadmin")):
        refused = [*former[:-1], module, "--config", data / f"config/{name}.toml"]
        assert subprocess.run(refused, capture_output=True, timeout=60).returncode == 2
    assert {path: path.stat().st_size for path in data.glob("nodes/*/*/**/*")} == before
    with cluster(data, keys) as client:
        await_items(client, TABLE, 21)
