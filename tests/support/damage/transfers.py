"""Sends a store's pinned file as a rebuild does, with damage to the sender's file or to a piece on its way."""

import shutil
from contextlib import closing

from tests.support.damage import pages
from tests.support.damage.pages import Pages, damaged, put_back
from tests.support.damage.stores import OLDER, READS, WRITES, batch_at
from tests.support.walks import verified
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.storage.file_pieces import FileCheck, is_piece
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store

ON_THE_WAY = ("flipped", "truncated", "zeroed", "another piece")
DAMAGES = [
    *(f"file in transit, piece: {how}" for how in ON_THE_WAY),
    *(f"file in transit, sender's {damage}" for damage in pages.DAMAGES if damage != "file: missing"),
]


def received(size, pieces):
    """Return the file that a receiver writes, after the check of its pages."""
    check = FileCheck(size)
    data = b"".join(map(check.take, pieces))
    for _ in check.finish(check.read_free_list(lambda offset, length: data[offset : offset + length])):
        pass
    return data


def _changed(pieces, number, how, random):
    piece = bytearray(pieces[number])
    at = random.randrange(len(piece))
    if how == "flipped":
        piece[at] ^= 1 << random.randrange(8)
    elif how == "zeroed":
        piece[at : at + 512] = bytes(len(piece[at : at + 512]))
    return {"truncated": bytes(piece[:at]), "another piece": pieces[number - 1]}.get(how, bytes(piece))


class TransferTrials:
    """The trials share one process, because no damaged page may reach LMDB on the receiver."""

    def __init__(self, folder):
        self._folder, self._copy = folder / "sender", folder / "receiver"
        self._copy.mkdir()
        self._folder.mkdir()
        self._file, model = self._folder / "data.mdb", memory_store()
        with closing(LmdbStore(str(self._folder), 1, 1)) as store:
            for position in range(1, WRITES + 1):
                store.write(batch_at(position))
                model.write(batch_at(position))
                if position == OLDER:
                    self._older = Pages(self._file.read_bytes())
        self._now, self._answers = Pages(self._file.read_bytes()), [read(model) for read in READS]

    def outcome(self, damage, random):
        """A refused piece or file counts as repaired: the piece is sent again, or the sender is repaired."""
        target, how = damage.removeprefix("file in transit, ").split(": ")
        shutil.rmtree(self._folder)
        self._folder.mkdir()
        self._file.write_bytes(self._now.data)
        try:
            size, pieces = self._send(None if target == "piece" else damage.partition("sender's ")[2], random)
            if target == "piece":
                number = random.randrange(len(pieces))
                pieces[number] = _changed(pieces, number, how, random)
            if not all(is_piece(piece, number) for number, piece in enumerate(pieces)):
                return "repaired"
            (self._copy / "data.mdb").write_bytes(received(size, pieces))
            store = LmdbStore(str(self._copy), 1, 2, copied=True)
        except DAMAGE:
            return "repaired"
        with closing(store):
            return self._judge(store)

    def _send(self, damage, random):
        """The sender's own LMDB reads nothing after the damage. A meta page is damaged as the pin has found it."""
        with closing(LmdbStore(str(self._folder), 1, 1)) as store:
            store.prove()  # the file is still intact
            applied, environment = store.applied(), store._environment
            if damage and damage.startswith("meta"):
                put_back(self._file, damaged(self._now, self._older, damage, random))
            file = environment.pin_file(applied)
            if damage and not damage.startswith("meta"):
                put_back(self._file, damaged(self._now, self._older, damage, random))
            try:
                return file.size, [file.piece(number) for number in range(file.pieces)]
            finally:
                put_back(self._file, self._now.data)

    def _judge(self, store):
        try:
            verified(store)
        except DAMAGE:
            return "repaired"
        try:
            is_right = [read(store) for read in READS] == self._answers
            store.write(batch_at(WRITES + 1))
        except DAMAGE:
            return "wrong"  # the receiver has accepted a damaged store
        return "harmless" if is_right else "wrong"
