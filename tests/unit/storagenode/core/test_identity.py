"""Who a node is, over its restarts; and the small files that are replaced as a whole."""

from random import Random

import pytest

from tests.support.simulated.disk import SimulatedDisk
from tests.support.simulated.machine import SeededRandom
from trizone.cluster.catalog.topology import CatalogUpdate, NodePlace, Topology
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.storagenode.core.identity import FILE_NAME, DowngradeGuard, IdentityError, start_identity
from trizone.storagenode.storage.catalog_copy import load_catalog, save_catalog


def test_a_node_keeps_its_id_and_counts_its_starts() -> None:
    disk = SimulatedDisk()
    first = start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)
    second = start_identity(disk, "node", "c1", SeededRandom(2), lambda: None)
    assert (second.node, second.incarnation) == (first.node, first.incarnation + 1)


def test_the_identity_is_durable_before_it_is_used() -> None:
    disk = SimulatedDisk()
    first = start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)
    disk.crash(Random(3))
    assert start_identity(disk, "node", "c1", SeededRandom(2), lambda: None).node == first.node


def test_an_empty_disk_makes_a_new_node() -> None:
    one = start_identity(SimulatedDisk(), "node", "c1", SeededRandom(1), lambda: None)
    other = start_identity(SimulatedDisk(), "node", "c1", SeededRandom(2), lambda: None)
    assert one.node != other.node


def test_a_directory_of_another_cluster_is_refused() -> None:
    disk = SimulatedDisk()
    start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)
    with pytest.raises(IdentityError, match="belongs to cluster c1"):
        start_identity(disk, "node", "c2", SeededRandom(1), lambda: None)


def test_a_directory_with_data_but_no_identity_is_refused() -> None:
    disk = SimulatedDisk()
    disk.make_directory("node/log")
    with pytest.raises(IdentityError, match="holds 'log'"):
        start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)


def test_an_identity_that_cannot_be_read_is_refused() -> None:
    disk = SimulatedDisk()
    start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)
    replace_file(disk, "node", FILE_NAME, b"{")
    with pytest.raises(IdentityError, match=r"cannot be read.*start it with an empty one"):
        start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)


@pytest.mark.parametrize("seed", range(20))
def test_a_crash_leaves_the_old_content_or_the_new(seed: int) -> None:
    disk = SimulatedDisk()
    disk.make_directory("d")
    replace_file(disk, "d", "f", b"old")
    disk.crash(Random(seed))
    assert read_file(disk, "d/f") == b"old"
    replace_file(disk, "d", "f", b"new and longer")
    disk.crash(Random(seed))
    assert read_file(disk, "d/f") == b"new and longer"


def test_the_catalog_copy_comes_back() -> None:
    disk = SimulatedDisk()
    disk.make_directory("node")
    place = NodePlace(5, "n5", "r", "a", "127.0.0.1:1", version=3)
    topology = Topology().with_update(CatalogUpdate("c1", 1, 0, 3, nodes=(place,)))
    save_catalog(disk, "node", topology)
    disk.crash(Random(1))
    assert load_catalog(disk, "node").full() == topology.full()


def test_a_damaged_catalog_copy_counts_for_nothing() -> None:
    disk = SimulatedDisk()
    disk.make_directory("node")
    save_catalog(disk, "node", Topology().with_update(CatalogUpdate("c1", 1, 0, 3)))
    content = read_file(disk, "node/catalog")
    assert content is not None
    for damaged in (content[:3], content[:-1], bytes([content[0] ^ 1]) + content[1:]):
        replace_file(disk, "node", "catalog", damaged)
        assert load_catalog(disk, "node").version == 0


def test_the_mark_of_encrypted_data_survives_starts_and_changes_only_the_stored_cluster() -> None:
    disk = SimulatedDisk()
    first = start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)
    guard = DowngradeGuard(disk, "node", first)
    assert not guard.is_set
    guard.set()
    second = start_identity(disk, "node", "c1", SeededRandom(2), lambda: None)
    assert (second.cluster_id, second.node, second.incarnation) == ("c1", first.node, 2)
    assert DowngradeGuard(disk, "node", second).is_set
    with pytest.raises(IdentityError, match="belongs to cluster c1, and"):
        start_identity(disk, "node", "c2", SeededRandom(1), lambda: None)


@pytest.mark.parametrize("steps", [("set", "set_upgraded"), ("set_upgraded", "set")])
def test_each_mark_keeps_the_other(steps: tuple[str, str]) -> None:
    disk = SimulatedDisk()
    for step in steps:
        getattr(DowngradeGuard(disk, "node", start_identity(disk, "node", "c1", SeededRandom(1), lambda: None)), step)()
    assert start_identity(disk, "node", "c1", SeededRandom(2), lambda: None).cluster_id == "c1"
    content = read_file(disk, f"node/{FILE_NAME}") or b""
    assert (b"(encrypted:" in content, b"(upgraded:" in content) == (True, True)
