"""Which processes share leases."""

import pytest

from trizone.cluster.lease_clock import lease_clock
from trizone.cluster.runtime.clock import AdvancingClock, SystemClock
from trizone.cluster.settings import StorageNodeSettings
from trizone.cluster.system import kernel
from trizone.replication.lease import ANY_CLOCK, NO_CLOCK


def name(address="127.0.0.1:1", clock=SystemClock, **settings):
    return lease_clock(StorageNodeSettings(cluster_id="c", name="n", zone="z", data="d", **settings), clock(), address)


def test_only_processes_on_one_boots_loopback_share_a_clock(monkeypatch):
    monkeypatch.setattr(kernel, "kernel_boot_id", lambda: "first")
    first = name()
    assert first == name("localhost:2") != NO_CLOCK
    assert name("10.0.0.1:1") == name("0.0.0.0:1") == NO_CLOCK  # a cloned machine has the same boot id
    monkeypatch.setattr(kernel, "kernel_boot_id", lambda: "second")
    assert name() not in (first, NO_CLOCK)


def test_a_time_namespace_has_its_own_clock(monkeypatch, tmp_path):
    monkeypatch.setattr(kernel, "kernel_boot_id", lambda: "boot")
    outside = name()
    (tmp_path / "time").symlink_to("time:[1]")
    monkeypatch.setattr(kernel, "_TIME_NAMESPACE", tmp_path / "time")
    assert name() != outside


def test_where_the_boot_is_hidden_only_the_services_of_one_process_share_a_clock(monkeypatch):
    monkeypatch.setattr(kernel, "kernel_boot_id", lambda: "")
    assert name() == NO_CLOCK
    assert name(clock=AdvancingClock) == name(clock=AdvancingClock) != NO_CLOCK


@pytest.mark.parametrize("address", ["127.0.0.1:1", "10.0.0.1:1"])
def test_the_setting_forces_either_way(address):
    assert name(address, consistent_reads="confirm") == NO_CLOCK
    assert name(address, consistent_reads="lease") == ANY_CLOCK
