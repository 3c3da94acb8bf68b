"""`trizone up` and `trizone status` on real processes."""

import os
import signal
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.integration.operator_tools.launcher.calls import connect, create_table, found, put
from tests.support.launching import Up, called, finished, is_alive, pids_of, running, status_of
from tests.support.waiting import eventually

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def data(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The data directory of the cluster that the tests of this module share."""
    return tmp_path_factory.mktemp("launcher") / "data"


@pytest.fixture(scope="module")
def up(data: Path) -> Iterator[Up]:
    """A cluster with two routers."""
    with running("--port", "0", "--data", str(data), "--routers", "2") as up:
        up.endpoint()
        yield up


@pytest.fixture(scope="module")
def client(up: Up, data: Path) -> Any:
    """A client of the shared cluster, with a table in it."""
    assert up.process.poll() is None
    client = connect(status_of(data)["endpoint"])
    create_table(client)
    return client


@pytest.mark.usefixtures("client")
def test_a_new_cluster_is_small_and_hidden_from_git(data: Path) -> None:
    assert sum(path.lstat().st_blocks * 512 for path in data.rglob("*")) < 64 << 20
    assert (data / ".gitignore").read_text() == "*\n"


def test_status_shows_every_process(client: Any, data: Path) -> None:
    status = status_of(data)
    assert list(status) == ["endpoint", "processes", "partitions", "auto_admins"]
    assert [(member["name"], member["role"]) for member in status["auto_admins"]] == [("auto-admin", "leader")]
    roles = [(process["role"], process["zone"]) for process in status["processes"]]
    zones = ["us-east-1a", "us-east-1b", "us-east-1c"]
    assert sorted(roles, key=str) == sorted(
        [("autoadmin", None), ("router", None), ("router", None), *(("storagenode", zone) for zone in zones)], key=str
    )
    assert all(is_alive(process["pid"]) for process in status["processes"])
    assert all(process["region"] == "us-east-1" for process in status["processes"])
    assert client.list_tables()["TableNames"] == ["things"]


def test_status_shows_partitions_with_replicas_in_three_zones(client: Any, data: Path) -> None:
    put(client, "seen by status")
    listed = eventually(lambda: _led(status_of(data)["partitions"]))
    partitions, of_ledger = listed[:3], listed[3:]
    assert {partition["table"] for partition in of_ledger} == {""}
    assert partitions[0]["range"][0] == "00" * 16
    assert partitions[-1]["range"][1] == "ff" * 16
    for partition in partitions:
        assert partition["table"] == "things"
        assert {replica["zone"] for replica in partition["replicas"]} == {"us-east-1a", "us-east-1b", "us-east-1c"}
        assert partition["leader"] in {replica["node"] for replica in partition["replicas"]}


def _led(partitions: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The partitions if each has a leader, else none."""
    return partitions if all(partition["leader"] for partition in partitions) else []


def test_status_for_people(client: Any, data: Path) -> None:  # noqa: ARG001 (there is a table)
    shown = called("status", "--data", str(data))
    assert shown.returncode == 0
    assert all(text in shown.stdout for text in ("us-east-1a-1", "router-2", "things"))


def test_routers_share_the_port_and_have_their_own(client: Any, data: Path) -> None:
    put(client, "through any router")
    routers = [process for process in status_of(data)["processes"] if process["role"] == "router"]
    assert len({router["address"] for router in routers}) == 2
    assert all(found(connect(f"http://{router['address']}"), "through any router") for router in routers)


def test_the_data_directory_is_taken(up: Up, data: Path) -> None:
    assert up.process.poll() is None
    second = finished("up", "--port", "0", "--data", str(data))
    assert second.returncode == 2
    assert second.stderr == f"The data directory {data} is in use by another Trizone.\n"


def test_the_port_is_taken(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        refused = finished("up", "--port", str(port), "--data", str(tmp_path / "data"))
    assert refused.returncode == 2
    assert refused.stderr == f"Port {port} of 127.0.0.1 is taken; name another with --port.\n"
    assert not (tmp_path / "data" / "cluster.json").exists()


def test_a_port_of_another_cluster_is_taken(client: Any, data: Path, tmp_path: Path) -> None:
    port = client.meta.endpoint_url.rpartition(":")[2]
    assert str(data) != str(tmp_path)
    refused = finished("up", "--port", port, "--data", str(tmp_path / "data"))
    assert refused.returncode == 2


@pytest.mark.parametrize("name", ["us-east-1b-1", "auto-admin", "router-1"])
def test_a_killed_process_is_restarted(client: Any, up: Up, data: Path, name: str) -> None:
    put(client, f"before {name}")
    before = pids_of(data)
    os.kill(before[name], signal.SIGKILL)
    up.line_with(f"{name} was ended by SIGKILL; starting it again now.")
    after = eventually(lambda: pids if name in (pids := pids_of(data)) else {})
    assert after[name] != before[name]
    assert {other: pid for other, pid in after.items() if other != name} == {
        other: pid for other, pid in before.items() if other != name
    }
    put(client, f"after {name}")
    assert found(client, f"before {name}")
    assert found(client, f"after {name}")


def test_status_without_auto_admin_asks_the_nodes(client: Any, up: Up, data: Path) -> None:
    put(client, "still here")
    pid = pids_of(data)["auto-admin"]
    os.kill(pid, signal.SIGSTOP)
    try:
        partitions = status_of(data)["partitions"]
    finally:
        os.kill(pid, signal.SIGCONT)
    assert up.process.poll() is None
    assert [partition["table"] for partition in partitions if partition["table"]] == ["things"] * 3


def test_data_survives_a_killed_launcher_and_no_child_survives_a_kill_or_a_stop(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with running("--port", "0", "--data", str(data)) as up:
        client = connect(up.endpoint())
        create_table(client)
        put(client, "kept")
        pids = pids_of(data)
        up.stop(signal.SIGKILL)
        eventually(lambda: not [pid for pid in pids.values() if is_alive(pid)])
    with running("--port", "0", "--data", str(data)) as up:
        assert found(connect(up.endpoint()), "kept")
        pids = pids_of(data)
        assert up.stop(signal.SIGINT) == 0
    assert not [pid for pid in pids.values() if is_alive(pid)]
    assert called("status", "--data", str(data)).returncode == 1


@pytest.mark.slow
def test_an_ephemeral_cluster_leaves_nothing() -> None:
    with running("--port", "0", "--ephemeral") as up:
        create_table(connect(up.endpoint()))
        pid = up.process.pid
        (data,) = _ephemeral_folders(pid)
        assert up.stop(signal.SIGTERM) == 0
    assert not data.exists()


def _ephemeral_folders(pid: int) -> list[Path]:
    """The data directory that the process holds locked."""
    links = [Path(f"/proc/{pid}/fd/{entry}") for entry in os.listdir(f"/proc/{pid}/fd")]
    targets = {Path(os.readlink(link)) for link in links if link.is_symlink()}
    return [target.parent for target in targets if target.name == "lock"]


def test_settings_that_do_not_exist_stop_a_service(tmp_path: Path) -> None:
    settings = tmp_path / "router.toml"
    settings.write_text('cluster_id = "c"\nspeed = "ludicrous"\n')
    ended = finished("router", "--config", str(settings))
    assert ended.returncode == 2
    assert ended.stderr.count("\n") == 1
    assert "speed" in ended.stderr


@pytest.mark.parametrize("lose", [lambda segment: os.truncate(segment, 0), os.unlink], ids=["emptied", "deleted"])
@pytest.mark.slow
def test_a_node_whose_log_was_lost_says_so(tmp_path: Path, lose: Callable[[Path], None]) -> None:
    data = tmp_path / "data"
    with running("--port", "0", "--data", str(data)) as up:
        client = connect(up.endpoint())
        create_table(client)
        for number in range(20):  # some in every partition
            put(client, f"before {number}")
        assert up.stop() == 0
    for segment in (data / "nodes" / "us-east-1b-1" / "log").iterdir():
        lose(segment)
    with running("--port", "0", "--data", str(data)) as up:
        said = up.line_with("us-east-1b-1: ")
        assert "log is lost" in said
        assert "move the node's data folder away" in said
        client = connect(up.endpoint())  # the others serve
        assert all(found(client, f"before {number}") for number in range(20))
        (data / "nodes" / "us-east-1b-1").rename(tmp_path / "away")
        eventually(lambda: pids_of(data).get("us-east-1b-1"))


@pytest.mark.slow
def test_a_record_that_rotted_in_every_store_comes_back_from_the_log(tmp_path: Path) -> None:
    data, name = tmp_path / "data", "to be damaged " * 10
    with running("--port", "0", "--data", str(data)) as up:
        client = connect(up.endpoint())
        create_table(client)
        item = {"id": {"S": "one"}, "name": {"S": name}}
        client.put_item(TableName="things", Item=item)
        eventually(lambda: _applied_everywhere(data))
        assert up.stop() == 0
    for store in (data / "nodes").glob("*/partitions/*/data.mdb"):
        store.write_bytes(store.read_bytes().replace(name.encode(), name.upper().encode()))
    with running("--port", "0", "--data", str(data)) as up:
        client = connect(up.endpoint())
        assert client.get_item(TableName="things", Key={"id": {"S": "one"}}, ConsistentRead=True)["Item"] == item
        up.line_with("the replica's rows are rebuilt")
        up.line_with("is whole again")


def _applied_everywhere(data: Path) -> bool:
    """Whether all replicas of each partition are equally far."""
    partitions = status_of(data)["partitions"]
    ends = [{(replica["position"], replica["applied"]) for replica in each["replicas"]} for each in partitions]
    return all(len(end) == 1 and len(set(*end)) == 1 for end in ends)
