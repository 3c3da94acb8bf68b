"""Copies of simulated disks, and the machines that start from them."""

from copy import deepcopy
from unittest.mock import patch

from tests.simulation.harness.cluster import NodeMember, Place, SimulatedCluster
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys
from trizone.storagenode.storage.large_stores import LargeStores


def _copied(disks):
    """A store's keys, and the rules for large stores, are in the memory of its process, not on its disk."""
    with (
        patch.object(ReplicaKeys, "__deepcopy__", lambda *_: ReplicaKeys(), create=True),
        patch.object(LargeStores, "__deepcopy__", lambda *_: LargeStores(), create=True),
    ):
        return deepcopy(disks)


def disks_of(cluster):
    """What a copy of the data directory holds. Of a running cluster, it is a snapshot of the file system."""
    nodes = [(node.disk, node.memory_stores) for node in cluster.nodes]
    return _copied((nodes, [admin._state for admin in cluster.auto_admins]))


def put_disks(cluster, disks, *, as_files=False):
    """Restore the snapshots of whole volumes, or copy their files back."""
    nodes, states = _copied(disks)
    for node, (disk, stores) in zip(cluster.nodes, nodes, strict=True):
        node.disk, node.memory_stores = disk, stores
        disk.kill()
        if as_files:
            disk.become_copy()
    for admin, state in zip(cluster.auto_admins, states, strict=True):
        admin._state = state


def clone_of(cluster, original, name):
    """Return a stopped machine with a copy of the node's disk."""
    clone = NodeMember(cluster, name, original.zone, None, cluster.shape.settings)
    clone.disk, clone.memory_stores = _copied((original.disk, original.memory_stores))
    clone.disk.kill()
    clone.may_be_refused = clone.log_is_damaged = True
    cluster.clones.append(clone)
    return clone


def copy_of(original, prefix="copy-"):
    """Return a stopped copy on the same network, whose settings name only its own machines."""
    place = Place(prefix=prefix)
    copy = SimulatedCluster(original.seed, None, routers=1, shape=original.shape, place=place, network=original.network)
    put_disks(copy, disks_of(original))
    for node in copy.nodes:
        node.may_be_refused = True
    return copy
