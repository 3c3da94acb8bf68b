"""Free ports are found, kept, and replaced when someone else took one."""

import socket
import subprocess
import sys

import pytest

from trizone.cluster.system.sockets import hold_port
from trizone.errors import CommandError
from trizone.toolkit.local import ports


def test_new_ports_are_free_and_differ() -> None:
    chosen = ports.choose({"a": ("listen", "metrics"), "b": ("listen", "metrics")}, {})
    numbers = [port for purposes in chosen.values() for port in purposes.values()]
    assert len(set(numbers)) == 4
    assert all(ports.is_free(port) for port in numbers)


def test_known_ports_are_kept_also_for_processes_that_rest() -> None:
    known = ports.choose({"a": ("listen",), "b": ("listen",)}, {})
    assert ports.choose({"a": ("listen",)}, known) == known


def test_a_port_that_someone_took_is_replaced() -> None:
    known = ports.choose({"a": ("listen",), "b": ("listen",)}, {})
    with socket.create_server((ports.HOST, known["a"]["listen"])):
        chosen = ports.choose({"a": ("listen",), "b": ("listen",)}, known)
    assert chosen["b"] == known["b"]
    assert chosen["a"] != known["a"]


def port_in_time_wait() -> int:
    with socket.create_server((ports.HOST, 0)) as server, socket.create_connection(server.getsockname()) as client:
        server.accept()[0].close()  # the end that closes first keeps the state
        assert client.recv(1) == b""
        return server.getsockname()[1]


@pytest.mark.parametrize("used_before", [False, True])
def test_a_held_port_is_closed_to_other_servers_and_open_to_routers(used_before) -> None:
    with ports.hold(port_in_time_wait() if used_before else 0) as holder:
        port = holder.getsockname()[1]
        assert not ports.is_free(port)
        with pytest.raises(CommandError, match="taken"), ports.hold(port):
            pass
        with socket.create_server((ports.HOST, port), reuse_port=True), socket.create_connection((ports.HOST, port)):
            pass


@pytest.mark.parametrize("shared", [False, True])
def test_the_port_of_a_running_server_is_refused(shared):
    with socket.create_server((ports.HOST, 0), reuse_port=shared) as server:
        port = server.getsockname()[1]
        with pytest.raises(CommandError, match="taken"), ports.hold(port):
            pass


@pytest.mark.parametrize("shared", [False, True], ids=["Cluster", "up"])
def test_the_port_of_a_cluster_that_starts_at_the_same_moment_is_refused(shared, monkeypatch):
    monkeypatch.setattr(ports, "probe_port", lambda *_: None)  # both have found it free
    with hold_port(ports.HOST, 0, shared=shared) as holder:
        port = holder.getsockname()[1]
        with pytest.raises(CommandError, match="taken"), ports.hold(port):
            pass


def test_clusters_that_start_at_once_get_different_ports(monkeypatch):
    monkeypatch.setattr("random.sample", lambda choices, _count: choices)
    assert ports.choose({"node": ("listen",)}, {}) != ports.choose({"node": ("listen",)}, {})


def test_a_copy_of_a_starting_cluster_does_not_reuse_its_ports():
    wanted = {"node": ("listen",)}
    known = ports.choose(wanted, {})
    copy = f"from trizone.toolkit.local import ports; print(ports.choose({wanted}, {known})['node']['listen'])"
    assert int(subprocess.check_output([sys.executable, "-c", copy])) != known["node"]["listen"]
