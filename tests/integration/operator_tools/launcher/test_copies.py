"""Copies of a data directory run beside their original, and other accounts stay out of a cluster with auth."""

import asyncio
import shutil
import stat
import subprocess
import tomllib

import pytest

from tests.integration.operator_tools.launcher.calls import connect, create_table, found, put
from tests.support.launching import Up, called, finished, running, status_of, version_at
from tests.support.waiting import eventually
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import TransportError

pytestmark = pytest.mark.extended
NODES = ("us-east-1a-1", "us-east-1b-1", "us-east-1c-1")


def options(folder):
    return "--data", str(folder), "--port", "0", "--set", "log_segment_bytes=1048576"


def copy(source, target):
    subprocess.run(["cp", "-a", source, target], check=True)


def fill_and_stop(up, key="old"):
    try:
        client = connect(up.endpoint())
        if not client.list_tables()["TableNames"]:
            create_table(client)
        put(client, key)
    finally:
        up.stop()


@pytest.mark.slow
@pytest.mark.parametrize("release", [None, "edb68f94"])
def test_a_copy_and_its_original_both_run(tmp_path, release):
    one, two = tmp_path / "one", tmp_path / "two"
    command = release and (*version_at(release, tmp_path / "release"), "up")
    fill_and_stop(Up(*options(one), command=command))
    copy(one, two)
    first = Up(*options(one), command=command)
    try:
        original = connect(first.endpoint())
        listed = called("node", "recover", NODES[0], "--data", str(two))
        assert "of table things" in listed.stdout, "the command must open the copy, whose settings name the original"
        with running(*options(two)) as second:
            copied = connect(second.endpoint())
            put(copied, "copy")
            put(original, "original")
            keys = ("old", "original", "copy")
            assert [found(original, key) for key in keys] == [True, True, False]
            assert [found(copied, key) for key in keys] == [True, False, True]
            assert ["problems" in status_of(folder) for folder in (one, two)] == [False, False]
    finally:
        first.stop()


@pytest.mark.slow
def test_a_folder_that_the_last_release_disabled_starts_again(tmp_path):
    one, two = tmp_path / "one", tmp_path / "two"
    command = (*version_at("edb68f94", tmp_path / "release"), "up")
    fill_and_stop(Up(*options(one), command=command))
    copy(one, two)
    first = Up(*options(one), command=command)
    try:
        put(connect(first.endpoint()), "original")
        # Without its auto-admin, the copy's nodes learn no new addresses before they meet their twins.
        second = Up(*options(two), "--set", "auto_admins=127.0.0.1:1", command=command)
        try:
            second.line_with("its disk is damaged")
        finally:
            second.stop()
    finally:
        first.stop()
    with running(*options(two)) as up:
        up.line_with("which an older release has disabled")
        client = connect(up.endpoint())
        assert (found(client, "old"), found(client, "original")) == (True, False)
        eventually(lambda: {each["state"] for each in status_of(two)["partitions"]} == {"ok"})


@pytest.mark.slow
def test_a_copy_whose_logs_disagree_names_a_remedy_that_works(tmp_path):
    data, older = tmp_path / "data", tmp_path / "older"
    fill_and_stop(Up(*options(data)))
    copy(data, older)
    with running(*options(data)) as up:
        put(connect(up.endpoint()), "later")
        run_file = (data / "run.json").read_bytes()
    (data / "run.json").write_bytes(run_file)
    for name in NODES[:2]:
        shutil.rmtree(data / "nodes" / name)
        copy(older / "nodes" / name, data / "nodes" / name)
    assert "copied while its cluster ran" in finished("up", *options(data), timeout=60).stderr
    for name in NODES[:2]:
        assert called("node", "recover", name, "--accept-loss", "--unsafe", "--data", str(data)).returncode == 0
    with running(*options(data)) as up:
        assert found(connect(up.endpoint()), "old")


async def call_without_token(address):
    transport = GrpcTransport()
    try:
        await transport.open_stream(address, "Storage/Requests")
    finally:
        await transport.close()


def test_auth_closes_the_ports_and_files_of_an_existing_folder(tmp_path):
    data = tmp_path / "data"
    fill_and_stop(Up(*options(data)))
    subprocess.run(["chmod", "-R", "go+rX", data], check=True)
    with running(*options(data), "--auth", "enforce", "--key-file", str(tmp_path / "key")) as up:
        up.endpoint()
        settings = tomllib.loads((data / "config" / f"{NODES[0]}.toml").read_text())
        with pytest.raises(TransportError, match="join token"):
            asyncio.run(call_without_token(settings["listen"]))
        assert status_of(data)["partitions"]
        readable = {each.name for each in data.iterdir() if each.stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO)}
        assert readable <= {".gitignore", "cluster.json", "lock", "ports.json", "run.json"}
