"""Log commands for one step of several transactions.

In a two-phase commit, a *prepare* locks each item with a *mark*, which holds the pending write, and the commit applies
it. These commands let many transactions share a log entry; `transactions.py` has those for a single one.

After one byte of format version and one byte of command (`codec.py`), each is a MessagePack array of its fields. Their
order is stored: add new ones at the end, with a default.
"""

from itertools import islice

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.commands.transactions import Mark

PREPARES, COMMITS = 14, 15

_FORMAT_VERSION = 1


class PreparesCommand(msgspec.Struct, array_like=True):
    """The marks of several prepares by row key, in the order of their actions."""

    stamp: int
    marks: dict[bytes, Mark]
    operation_ids: list[int]
    counts: list[int]
    """How many of the marks each operation sets."""

    def reply_to(self, operation_id: int) -> storage_pb2.TransactReply:
        """The reply to a retry of one prepare."""
        index = self.operation_ids.index(operation_id)
        first = sum(self.counts[:index])
        marks = list(islice(self.marks.values(), first, first + self.counts[index]))
        return storage_pb2.TransactReply(
            old_sizes=[mark.old_size for mark in marks], new_sizes=[mark.size for mark in marks]
        )


class CommitsCommand(msgspec.Struct, array_like=True, omit_defaults=True):
    """Applies and removes marks. `attempts` names the attempt that holds each row key."""

    stamp: int
    attempts: dict[bytes, bytes]
    keeps_stamps: bool = False
    """Whether the items get the stamps of their marks (`transactions/prepare_stamps.py`), and not `stamp`."""


_encode = msgspec.msgpack.Encoder().encode
_decode_prepares = msgspec.msgpack.Decoder(PreparesCommand).decode
_decode_commits = msgspec.msgpack.Decoder(CommitsCommand).decode


def encode_group(command: PreparesCommand | CommitsCommand) -> bytes:
    """The payload of a PREPARES or COMMITS entry."""
    return bytes((_FORMAT_VERSION, PREPARES if isinstance(command, PreparesCommand) else COMMITS)) + _encode(command)


def decode_prepares(payload: bytes) -> PreparesCommand:
    """The command in the payload of a PREPARES entry."""
    return _decode_prepares(memoryview(payload)[2:])


def decode_commits(payload: bytes) -> CommitsCommand:
    """The command in the payload of a COMMITS entry."""
    return _decode_commits(memoryview(payload)[2:])
