"""Searches the disks of nodes, and archives, for items that are not encrypted."""

import re
import zlib
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from typing import Final

from tests.simulation.harness.cluster import NodeMember, SimulatedCluster
from tests.support.markers import decoded

MARKER: Final = b'{"S":"'
"""Every item has a string attribute, and nothing else on a node has this form."""
_DEFLATED_ITEM: Final = re.compile(rb"\x81(?=[\x00\x02].{5}\x00.{24}(.{1,400}))", re.DOTALL)
"""Its version, flags, origin, a size below 16 MiB, the rest of its head, and the start of its stream."""


def shows_item(data: bytes) -> bool:
    """Return whether the bytes hold an item as it is, or deflated."""
    for found in _DEFLATED_ITEM.finditer(data):
        with suppress(zlib.error):
            if MARKER in zlib.decompressobj(-15).decompress(found[1]):
                return True
    return MARKER in data


def plain_copies(member: NodeMember) -> Iterator[str]:
    """The files and stores of a node that show an item, also in free pages and spare segments."""
    for path in member.disk.files():
        with closing(member.disk.open(path)) as file:
            if shows_item(file.read_at(0, file.size())):
                yield f"{member.name} shows an item in {path}"
    for real in sorted(member.folder.rglob("*")):
        if real.is_file() and shows_item(real.read_bytes()):
            yield f"{member.name} shows an item in {real.parent.name}/{real.name}"


def plain_objects(objects: Mapping[str, bytes]) -> list[str]:
    """The objects of an archive that show an item."""
    return [key for key, data in objects.items() if any(MARKER in each for each in decoded(data))]


def claims_encryption(cluster: SimulatedCluster) -> bool:
    """Whether auto-admin knows of no node that may have a plain copy."""
    service = cluster.auto_admin.service
    return service is not None and service.serving and not service._control.view.unencrypted(service._control.topology)
