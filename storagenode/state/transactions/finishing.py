"""Commits and cancels prepared transactions.

This is the second phase of a two-phase commit, on a partition's leader. The prepare has locked each item with a *mark*,
which holds the pending write and names its *attempt*, one try of a transaction. Changes are put *in flight*, so that
later writes see them before their log entry is applied.

Unlike writes, these requests are not deduplicated: they act on whichever marks exist by then, so a repeat may matter.
"""

from collections.abc import Mapping, Sequence

from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.commands.transaction_groups import CommitsCommand, encode_group
from trizone.storagenode.state.commands.transactions import Mark, OnCommit, encode_finish
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.transactions.prepare_stamps import dated_by_prepare
from trizone.storagenode.state.writes.decisions import Answer, Propose
from trizone.storagenode.state.writes.evaluation import Changed


def finish(
    items: Items, finishes: Sequence[storage_pb2.Finish], wall_ms: int, position: int, *, keeps_stamps: bool
) -> Propose | Answer:
    """Decide one cancel, or as many commits as fit into the log entry at `position`.

    An entry's size is limited because indexes and other regions take its changes as a whole. If the attempts hold no
    mark, there is no entry, and the answer only waits for the entries in flight that change these items' marks.
    With `keeps_stamps`, the items get the stamps of their prepares.
    """
    held: dict[bytes, Mark] = {}
    depends_on = size = count = 0
    for each in finishes:
        count += 1
        for key in each.keys[:]:
            mark, changed_at = items.marks.current(key)  # the position of an entry in flight, or 0
            if mark is not None and mark.attempt == each.attempt:
                held[key] = mark
                size += max(mark.old_size, mark.size)
            else:
                depends_on = max(depends_on, changed_at)
        if size >= GROUP_BYTES_MAX:
            break
    reply, first = storage_pb2.TransactReply(), finishes[0]
    if not held:
        return Answer(reply, depends_on, calls=count)
    stamp = items.clock.next_stamp(wall_ms)
    release(items, held, stamp, position, commit=first.commit, keeps_stamps=keeps_stamps)
    if count == 1 and not (first.commit and keeps_stamps):
        return Propose(encode_finish(first.commit, stamp, first.attempt, list(held)), reply)
    attempts = {key: mark.attempt for key, mark in held.items()}
    return Propose(encode_group(CommitsCommand(stamp, attempts, keeps_stamps)), reply, count)


def release(
    items: Items, held: Mapping[bytes, Mark], stamp: int, position: int, *, commit: bool, keeps_stamps: bool
) -> None:
    """Put the removal of these marks in flight, and with `commit` their writes.

    All items are read first, so nothing has changed if a damaged one raises CorruptItem.
    """
    writes = []
    for key, mark in held.items():
        if commit and mark.on_commit is not OnCommit.NOTHING:
            changed = Changed(None if mark.on_commit is OnCommit.DELETE else mark.body, mark.size, b"")
            writes.append((key, changed, items.growth(key, changed)))
    for key in held:
        items.marks.change(key, None, position)
    for key, changed, growth in writes:
        flags, item_stamp = dated_by_prepare(held[key], stamp) if keeps_stamps else (0, stamp)
        items.put_in_flight(key, changed, growth, item_stamp, position, flags)
