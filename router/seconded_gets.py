"""Confirms the leaders of consistent gets with the replies that a router gets anyway.

A leader without a lease needs a follower's word that its epoch still holds. Asking for that would double the messages
of a busy cluster. But a busy router sends a group of keys to each node at the same moment, a *round*, and so can ask
each node to *second* the leaders of the other groups. Leader and follower each name their epoch and members
(`State.term_token`). Both do so after the clients' requests have arrived, and if they agree, they are a majority.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, unavailable

type Finish = Callable[[storage_pb2.Reply | ApiError], None]
type _Tokens = set[tuple[int, int]]
"""Partitions, each with the token of an epoch and its members."""

_UNSECONDED: Final = unavailable("No follower has confirmed the leader")


class SecondedRound:
    """The groups that leave together, one for each node in `partitions`, which lists the partitions of its runs.

    A group is seconded only if all its followers are asked, so that a frozen one delays nothing. The leader of any
    other group has itself confirmed as usual.
    """

    def __init__(self, partitions: Mapping[int, Sequence[Partition]]) -> None:
        self._asked: defaultdict[int, list[int]] = defaultdict(list)
        self._followers: dict[int, set[int]] = {}  # the nodes that are asked, by the node of a seconded group
        for leader, led in partitions.items():
            places = [(place.node, partition.id) for partition in led for place in partition.replicas]
            if all(node in partitions for node, _ in places):
                self._followers[leader] = {node for node, _ in places} - {leader}
                for node, partition_id in places:
                    if node != leader:
                        self._asked[node].append(partition_id)
        self._unanswered = set(partitions)
        self._seconds: _Tokens = set()
        self._held: list[tuple[int, _Tokens, storage_pb2.Reply | ApiError, Finish]] = []

    def join(self, node: int, gets: storage_pb2.Gets, finish: Finish) -> Finish:
        """Add this round's questions to the node's request. Return what takes its result in place of `finish`."""
        gets.is_seconded = node in self._followers
        gets.to_second.extend(self._asked[node])
        return partial(self._answered, node, gets, finish)

    def _answered(
        self, node: int, gets: storage_pb2.Gets, finish: Finish, result: storage_pb2.Reply | ApiError
    ) -> None:
        """Finish the groups whose leaders are confirmed by now. One fails once all its followers have answered."""
        self._unanswered.discard(node)
        needed: _Tokens = set()
        if not isinstance(result, ApiError):
            reply = result.items
            self._seconds.update(zip(gets.to_second, reply.seconds, strict=False))
            needed = {each for each in zip(gets.partitions, reply.unconfirmed, strict=False) if each[1]}
        held, self._held = [*self._held, (node, needed, result, finish)], []
        for leader, tokens, kept, done in held:
            if tokens <= self._seconds:
                done(kept)
            elif self._unanswered & self._followers[leader]:
                self._held.append((leader, tokens, kept, done))
            else:
                done(_UNSECONDED)
