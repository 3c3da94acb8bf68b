"""Damaged pages, lost stores and restored disks, in the one zone whose disks may lose data."""

import struct
from contextlib import suppress
from typing import Final

from tests.simulation.faults.disks import unlucky_node
from tests.simulation.faults.lasting import machines_in
from tests.simulation.faults.lost_writes import roll_back
from tests.simulation.faults.storm import Fault, Storm
from tests.simulation.harness.cluster import Member, NodeMember
from tests.simulation.harness.copies import DiskImage
from tests.support.damage.pages import WRONG_TRANSACTIONS, Pages, change_last_transaction, damaged, put_back

LATER_PAGE, LOCK_FILE = "leaf of a later transaction", "lock file"
PAGE_DAMAGES: Final = (
    *(f"{field}: flipped" for field in ("leaf key", "leaf key kind", "leaf value", "branch key")),
    *(LATER_PAGE, LOCK_FILE),
)
"""Those that cannot crash LMDB, and with it the simulation."""
PAGE_TRANSACTION: Final = 8
"""An offset in a page's header."""
ROLL_CALL_S: Final = 30.0
"""A restored disk is safe if a peer that knows better answers during the roll call, so this outlasts a storm."""


def damage_page(storm: Storm, node: Member | None) -> None:
    """Damage one of the node's stores, perhaps one that it is still building."""
    if not _may_lose_data(storm, node):
        return
    if not (paths := sorted(path for path in node.folder.glob("partitions*/**/*.mdb") if path.name != "lock.mdb")):
        return
    path, damage = storm.random.choice(paths), storm.random.choice(PAGE_DAMAGES)
    storm.cluster.trace.note(f"{node.name} has damage in {path.relative_to(node.folder)}: {damage}")
    node.stores_are_damaged = True
    node.store_disk.note_damage(path)
    with suppress(struct.error, OverflowError, RecursionError, FileNotFoundError):  # it holds no tree
        pages = Pages(path.read_bytes())
        if pages.rows and storm.random.random() < 0.3:
            pages.aim_at(min(pages.rows))  # the rows that describe the store
        if damage == LOCK_FILE:
            change_last_transaction(path.with_name("lock.mdb"), storm.random.choice(WRONG_TRANSACTIONS))
        elif damage == LATER_PAGE:
            content = bytearray(pages.data)
            struct.pack_into("<Q", content, storm.random.choice(pages.pages["leaf"]) + PAGE_TRANSACTION, 1 << 40)
            put_back(path, content)
        else:
            put_back(path, damaged(pages, pages, damage, storm.random))
        storm.cluster.totals["damaged pages"] += 1


async def damaged_page(storm: Storm) -> None:
    """The node repairs its store from its own files, or after their damage from a peer."""
    node = unlucky_node(storm)
    damage_page(storm, node)
    if node is not None and storm.random.random() < 0.2:
        await node.crash()


async def damaged_checkpoint(storm: Storm) -> None:
    """After a power cut, the record of each checkpoint has a flipped bit."""
    if (node := unlucky_node(storm)) is None:
        return
    await node.crash(power_lost=True)
    for record in sorted(node.folder.glob("partitions/*/checkpoint")) if node.down else ():
        if content := bytearray(record.read_bytes()):
            content[storm.random.randrange(len(content))] ^= 1 << storm.random.randrange(8)
            node.store_disk.note_damage(record)
            put_back(record, content)


async def lost_stores(storm: Storm) -> None:
    """A power cut finds no stores. Outside the unlucky zone, that happens only while the logs could rebuild them."""
    node = storm.random.choice((storm.node(), unlucky_node(storm) or storm.node()))
    await node.crash(power_lost=True)
    if node.down and (node.zone == storm.unlucky_zone or node.durability.has_whole_logs):
        node._forget_stores()


async def restored_disk(storm: Storm) -> None:
    """A running node's volume is copied, and later put back. A node that then refuses to start gets an empty one."""
    if (node := unlucky_node(storm)) is None:
        return
    original, image = node.disk, DiskImage(node)
    if not await storm.last(0.05, 2.0) or not _may_lose_data(storm, node) or node.disk is not original:
        return
    await node.crash(power_lost=True)
    if not node.down:
        return
    storm.cluster.trace.note(f"{node.name} gets an older copy of its disk")
    node.configure(roll_call_seconds=ROLL_CALL_S)
    storm.cluster.restored.add(node.name)
    storm.cluster.totals["restored disks"] += 1
    roll_back(node, image)
    node.disk.fault = node.disk.capacity = None


async def wiped_auto_admin(storm: Storm) -> None:
    """It rejoins the other members, or takes the catalog from the nodes if there are none."""
    for member in machines_in(storm.cluster, storm.unlucky_zone):
        if member in storm.cluster.auto_admins:
            await member.crash(power_lost=True)
            if member.down:
                member.lose_disk()


def _may_lose_data(storm: Storm, node: Member | None) -> bool:
    return isinstance(node, NodeMember) and node.zone == storm.unlucky_zone and unlucky_node(storm) is not None


KINDS: Final[dict[str, Fault]] = {
    "damaged page": damaged_page,
    "lost stores": lost_stores,
    "restored disk": restored_disk,
    "wiped auto-admin": wiped_auto_admin,
    "damaged checkpoint": damaged_checkpoint,
}
