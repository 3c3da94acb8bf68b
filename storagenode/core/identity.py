"""Reads and writes the file that identifies a storage node's data directory.

It has the id generated at the node's first start on an empty disk, its cluster, and its *incarnation*, which counts its
starts. Other processes remember the incarnation, and how often the node has flushed its log, to detect that its disk
has lost data (`trizone/replication/roll_call.py`).
"""

import asyncio
import re
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial

import msgspec

from trizone.cluster.encryption.folder_keys import KEYS_FOLDER
from trizone.cluster.flush_counts import FlushCounts
from trizone.cluster.identity import set_aside
from trizone.cluster.ids import random_id
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.cluster.runtime.random_source import RandomSource
from trizone.replication.timing import DEFAULT_LEASE
from trizone.storagenode.core.log_errors import LogCorrupt

FILE_NAME = "identity.json"
FORGOTTEN_STARTS_MAX = 100_000
"""An accepted loss adds this to the incarnation, to pass those of any starts that the disk has forgotten."""
FLUSH_COUNT_BITS = 48
"""The bits of a flush count above these count the accepted losses."""
WATCH_INTERVAL_S = 1.0
_BEFORE_IDENTITY = ("lock", f"{FILE_NAME}.new", "lost+found", "ephemeral", "ephemeral.new", "crash", KEYS_FOLDER)
"""What an empty data directory may hold. The root of an ext4 volume has `lost+found`."""
_ENCRYPTED = " (encrypted: it needs a release after 0.2.0)"
_UPGRADED = " (upgraded: it needs release 0.7.0 or later)"
_LOCKABLE = " (lockable: it needs a release after 0.7.0)"
_MARKS = (_LOCKABLE, _UPGRADED, _ENCRYPTED)
"""They follow the cluster's id in the file. Older releases then take the folder for another cluster's, and say so."""


class IdentityError(Exception):
    """The data directory belongs to somebody else, or its identity cannot be read. The text is one plain sentence."""


class GivenUpError(IdentityError):
    """A recovery has given the node up as lost. `outcome` says what has become of its data."""

    def __init__(self, outcome: str = "") -> None:
        super().__init__(f"a recovery has given it up as lost, and the cluster has gone on without it. {outcome}")


class Identity(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of the identity file. `incarnation` is raised durably at each start, before anything is sent."""

    cluster_id: str
    node: int
    incarnation: int
    accepted_losses: int = 0
    """How often an operator has let the node go on after it lost data."""
    keeps_checkpoints: bool = False
    """Whether the release that ran last kept the stores' checkpoints valid. Older ones drop this field at start."""
    began_with_room: bool = False
    """Whether the node has kept room to recover since it was empty (`impairment/room.py`)."""
    lease: float = DEFAULT_LEASE
    """The lease that this incarnation promises to leaders."""

    def counted(self, log_flushes: int) -> int:
        """Return the node's flush count. An accepted loss lifts it above all that other processes have heard."""
        return (self.accepted_losses << FLUSH_COUNT_BITS) + log_flushes


class DowngradeGuard:
    """Keeps older releases out of a folder with data that they would destroy. Any thread may use it.

    They would delete encrypted data as damaged. They refuse a deflated store, but discard it at their fourth start.
    And they throw a store away after a power cut or a crash loop, although it may have no snapshot. None of them
    unlocks the files that the kernel encrypts.
    """

    def __init__(self, disk: Disk, directory: str, identity: Identity) -> None:
        """Read how the folder is already marked. Blocks. Raises OSError."""
        self._write = partial(_write, disk, directory, identity)
        self._marks = _marks_in(read_file(disk, f"{directory}/{FILE_NAME}"))
        self._writing = threading.Lock()
        self.is_set = _ENCRYPTED in self._marks
        """Whether the folder is marked as encrypted."""

    def set(self) -> None:
        """Mark the folder as encrypted, because it has such data or is about to. This blocks, once in its life."""
        self.is_set = self.is_set or self._add(_ENCRYPTED)

    @property
    def is_upgraded(self) -> bool:
        """Whether the folder may have deflated rows, and stores without snapshots."""
        return _UPGRADED in self._marks

    def set_upgraded(self) -> bool:
        """Mark the folder as upgraded, and return whether that has worked. This blocks, once in its life."""
        return self.is_upgraded or self._add(_UPGRADED)

    def set_lockable(self) -> bool:
        """Mark the folder as one with a key of its own, and return whether that has worked. This blocks."""
        return self._add(_LOCKABLE)

    def _add(self, mark: str) -> bool:
        with self._writing, suppress(OSError):  # callers are in the middle of a step; the next one tries again
            if mark not in self._marks:
                self._write(marks := self._marks | {mark})
                self._marks = marks
        return mark in self._marks


def former_lease(disk: Disk, directory: str) -> float:
    """Return the lease of the last incarnation, or 0 if there is none. `start_identity` reports an unreadable file."""
    try:
        return msgspec.json.decode(read_file(disk, f"{directory}/{FILE_NAME}") or b"", type=Identity).lease
    except OSError, msgspec.DecodeError:
        return 0.0


def start_identity(
    disk: Disk,
    directory: str,
    cluster_id: str,
    random: RandomSource,
    forget_checkpoints: Callable[[], None],
    lease: float = DEFAULT_LEASE,
) -> Identity:
    """Save and return the identity for this start: a new node on an empty directory, else the next incarnation.

    Calls `forget_checkpoints` first if an older release ran last. Raises IdentityError.
    """
    disk.make_directory(directory)
    set_aside.finish_setting_aside(disk, directory)
    content = read_file(disk, f"{directory}/{FILE_NAME}")
    if content is None:
        if others := _names_in_use(disk, directory):
            raise IdentityError(
                f"{directory} holds {others[0]!r} but no {FILE_NAME}: it is not a storage node's data directory, "
                "or its identity was lost; start on an empty directory to join as a new node."
            )
        identity = Identity(cluster_id, random_id(random), 1, began_with_room=True)
    else:
        identity = _next(directory, content, cluster_id)
        if has_outdated_records(identity, content):
            forget_checkpoints()
    identity = msgspec.structs.replace(identity, keeps_checkpoints=True, lease=lease)
    _write(disk, directory, identity, _marks_in(content))
    return identity


def is_empty(disk: Disk, directory: str) -> bool:
    """Return whether a start on this directory makes a new node. Raises OSError."""
    return not _names_in_use(disk, directory)


def _names_in_use(disk: Disk, directory: str) -> list[str]:
    names = [name for name in disk.list(directory) if not name.startswith(set_aside.PREFIX)]
    return [name for name in names if name not in _BEFORE_IDENTITY]


def has_outdated_records(identity: Identity, content: bytes) -> bool:
    """Return whether a release without checkpoints ran last, given the file's content. None opens a marked folder."""
    return not identity.keeps_checkpoints and _UPGRADED not in _marks_in(content)


def give_up(disk: Disk, directory: str) -> GivenUpError:
    """Set the data of a lost node aside, and return the error with which it stops. Blocks."""
    try:
        folder = set_aside.set_aside(disk, directory)
    except OSError as error:
        return GivenUpError(f"Its data cannot be set aside ({error.strerror}): move the content of {directory} away.")
    return GivenUpError(f"Its data is now in {folder}, and stays there. At its next start it joins as a new node.")


def check_identity(disk: Disk, directory: str) -> None:
    """Raise IdentityError if the directory was emptied or moved."""
    with suppress(OSError):  # a failing disk is not known to be empty
        if not disk.exists(f"{directory}/{FILE_NAME}"):
            raise IdentityError(
                f"{directory}/{FILE_NAME} was removed while the node ran: "
                "put the directory back, or start on an empty one to join as a new node."
            )


async def watch_identity(disk: Disk, directory: str) -> None:
    """Raise IdentityError once the directory was emptied or moved. Writes to its open files would still succeed."""
    while True:
        await asyncio.sleep(WATCH_INTERVAL_S)
        check_identity(disk, directory)


def accept_loss(disk: Disk, directory: str, cluster_id: str) -> None:
    """Let a stopped node start although it has forgotten flushes. Raises IdentityError, OSError."""
    content = read_file(disk, f"{directory}/{FILE_NAME}") or b""
    last = _next(directory, content, cluster_id)
    lifted = msgspec.structs.replace(
        last, incarnation=last.incarnation + FORGOTTEN_STARTS_MAX, accepted_losses=last.accepted_losses + 1
    )
    _write(disk, directory, lifted, _marks_in(content))
    with closing(FlushCounts(disk, directory)) as counts:
        counts.forget_evidence()


def unknown_mark(identity: Identity) -> str:
    """Return the mark by which a later release keeps this one out of the folder, or "" if there is none."""
    found = re.search(r"\(\w+: it needs [^)]*\)", _without_marks(identity.cluster_id))
    return found[0] if found else ""


def _without_marks(cluster_id: str) -> str:
    return cluster_id.removesuffix(_ENCRYPTED).removesuffix(_UPGRADED).removesuffix(_LOCKABLE)


def _marks_in(content: bytes | None) -> frozenset[str]:
    return frozenset(mark for mark in _MARKS if mark.encode() in (content or b""))


def _write(disk: Disk, directory: str, identity: Identity, marks: frozenset[str]) -> None:
    marked = identity.cluster_id + "".join(mark for mark in _MARKS if mark in marks)
    stored = msgspec.structs.replace(identity, cluster_id=marked)
    replace_file(disk, directory, FILE_NAME, msgspec.json.encode(stored))


def _next(directory: str, content: bytes, cluster_id: str) -> Identity:
    """Decode the file's content, and return it with the next incarnation. Raises IdentityError."""
    try:
        last = msgspec.json.decode(content, type=Identity)
    except msgspec.DecodeError as error:
        raise IdentityError(f"{directory}/{FILE_NAME} cannot be read ({error}): {LogCorrupt.REMEDY}") from error
    owner = _without_marks(last.cluster_id)
    if owner != cluster_id:
        raise IdentityError(
            f"{directory} belongs to cluster {owner}, and this process was started for cluster {cluster_id}."
        )
    return msgspec.structs.replace(last, cluster_id=cluster_id, incarnation=last.incarnation + 1)
