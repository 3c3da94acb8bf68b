"""Copies of simulated disks, and the machines that start from them."""

from copy import deepcopy

from tests.simulation.harness.cluster import NodeMember, Place, SimulatedCluster


class DiskImage:
    """What a node's data directory holds at one moment. Of a running node, it is a snapshot of the file system."""

    def __init__(self, node):
        self._disk, self._stores = deepcopy(node.disk), node.store_disk.image()
        self._disk.changed = lambda _path: None

    def put_on(self, node):
        """Replace a stopped node's disk with a copy. What was not synced in the image is not durable there either."""
        node.disk, node.store_disk = deepcopy(self._disk), node.store_disk.replaced_by(self._stores)
        node.disk.kill()


def disks_of(cluster):
    """Return the images of the nodes' disks, and the states of auto-admin's members."""
    return [DiskImage(node) for node in cluster.nodes], deepcopy([admin._state for admin in cluster.auto_admins])


def put_disks(cluster, disks, *, as_files=False):
    """Restore the snapshots of whole volumes, or copy their files back."""
    images, states = disks
    for node, image in zip(cluster.nodes, images, strict=True):
        image.put_on(node)
        if as_files:
            node.disk.become_copy()
    for admin, state in zip(cluster.auto_admins, deepcopy(states), strict=True):
        admin._state = state


def clone_of(cluster, original, name):
    """Return a stopped machine with a copy of the node's disk."""
    clone = NodeMember(cluster, name, original.zone)
    DiskImage(original).put_on(clone)
    clone.may_be_refused = clone.log_is_damaged = True
    cluster.clones.append(clone)
    return clone


def copy_of(original, prefix="copy-"):
    """Return a stopped copy on the same network, whose settings name only its own machines."""
    alike = {"shape": original.shape, "network": original.network, "small_stores": original.small_stores}
    copy = SimulatedCluster(original.seed, routers=1, place=Place(prefix=prefix), **alike)
    put_disks(copy, disks_of(original))
    for node in copy.nodes:
        node.may_be_refused = True
    return copy
