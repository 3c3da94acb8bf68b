"""Finds the storage nodes of `trizone up` that `trizone node remove` took out of the cluster."""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from trizone.cluster.settings import StorageNodeSettings
from trizone.cluster.wire import common_pb2
from trizone.operator_tools.launcher.composition import ProcessSpec
from trizone.storagenode.core.identity import FILE_NAME, Identity
from trizone.toolkit.client.direct_status import survey_as_operator


async def removed_nodes(members: Sequence[ProcessSpec]) -> list[StorageNodeSettings]:
    """Return the settings of the storage nodes that the catalog marks as removed.

    Nodes are matched by the id on their disk: with an empty folder, a node of the same name is a new one.
    """
    nodes = [member.settings for member in members if isinstance(member.settings, StorageNodeSettings)]
    admins = [member.record.address for member in members if member.record.role == "autoadmin"]
    # Ask only auto-admin, the control plane, for the catalog. Any node's settings will do for connecting to it.
    survey = await survey_as_operator(nodes[0], admins, ())
    removed = {node.node for node in common_pb2.CatalogUpdate.FromString(survey.catalog).nodes if node.removed}
    return [node for node in nodes if _id_in(Path(node.data)) in removed]


def _id_in(folder: Path) -> int | None:
    """Return the node id that is stored in a node's folder, or None if it cannot be read."""
    try:
        return msgspec.json.decode((folder / FILE_NAME).read_bytes(), type=Identity).node
    except OSError, msgspec.DecodeError:
        return None
