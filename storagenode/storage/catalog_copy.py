"""Loads and saves a node's copy of the catalog, which lets nodes and routers start while every auto-admin is down."""

from google.protobuf.message import DecodeError

from trizone.cluster.catalog import convert
from trizone.cluster.catalog.encoder import CatalogEncoder
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import check_level
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.cluster.wire import common_pb2
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout

FILE_NAME = "catalog"


def load_catalog(disk: Disk, directory: str) -> Topology:
    """Return the saved catalog, or an empty one if the file is missing or damaged.

    The copy is only a hint, and auto-admin sends it again. Raises TooOldError if it requires a newer release.
    """
    content = read_file(disk, f"{directory}/{FILE_NAME}")
    try:  # `unchecked` verifies and strips the checksum that `checked` has added
        update = common_pb2.CatalogUpdate.FromString(layout.unchecked(content or b""))
    except StoreBroken, DecodeError:
        return Topology()
    check_level(update.required_level)
    return Topology().with_update(convert.update_from_wire(update))


def save_catalog(disk: Disk, directory: str, topology: Topology, encoder: CatalogEncoder | None = None) -> None:
    """Durably replace the copy. Blocks. Raises OSError."""
    body = (encoder or CatalogEncoder()).encode(topology)
    replace_file(disk, directory, FILE_NAME, layout.checked(body))
