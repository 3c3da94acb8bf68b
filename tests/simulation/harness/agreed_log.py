"""What the replicas of each partition agreed on: every entry that any of them ever applied.

No two may apply different entries at one position, at whatever time; and as logs are trimmed, only this remembers
everything that a partition's rows have to add up to.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from unittest.mock import patch

from trizone.replication.messages import MEMBERSHIP, NORMAL, Entry
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.lineage import SEAL, SealCommand, decode_seal


class AgreedLog:
    """The entries of every partition. `wrong`: what was applied differently."""

    def __init__(self) -> None:
        self.wrong: list[str] = []
        self.seals: dict[int, SealCommand] = {}
        """By parent."""
        self.on_seal: Callable[[HostedReplica], None] = lambda _: None
        """Called with the first replica that knows its partition's seal to be committed."""
        self._parents: dict[int, int] = {}
        self._entries: dict[int, dict[int, Entry]] = {}

    @contextmanager
    def watch(self) -> Iterator[None]:
        """See what is applied, as long as this holds."""
        with watching(lambda: self):
            yield

    def note(self, hosted: HostedReplica, entries: tuple[Entry, ...]) -> None:
        """A replica applies these."""
        known = self._entries.setdefault(hosted.partition_id, {})
        for entry in entries:
            if entry.kind == NORMAL and entry.payload[1] == SEAL and hosted.partition_id not in self.seals:
                seal = self.seals[hosted.partition_id] = decode_seal(entry.payload)
                self._parents |= dict.fromkeys((seal.split.left, seal.split.right), hosted.partition_id)
                self.on_seal(hosted)
            agreed = known.setdefault(entry.position, entry)
            if agreed is not entry and agreed != entry and len(self.wrong) < 10:
                self.wrong.append(
                    f"partition {hosted.partition_id}: replica {hosted.replica.replica} applies {entry}, and {agreed} "
                    "was applied before"
                )

    @property
    def membership_changes(self) -> int:
        """How often the members of a partition changed."""
        return sum(entry.kind == MEMBERSHIP for known in self._entries.values() for entry in known.values())

    def of(self, partition: int, position: int) -> tuple[Entry, ...]:
        """The entries up to `position`, those of ancestors first. Raises LookupError if one was never applied."""
        known = self._entries.get(partition, {})
        parent = self._parents.get(partition)
        inherited = () if parent is None else self.of(parent, self.seals[parent].position)
        try:
            return inherited + tuple([known[at] for at in range(len(inherited) + 1, position + 1)])
        except KeyError as error:
            raise LookupError(f"nobody applied position {error} of partition {partition}") from None


@contextmanager
def watching(log: Callable[[], AgreedLog]) -> Iterator[None]:
    """See what is applied, as long as this holds. `log`: that of the cluster whose code is running."""
    apply = HostedReplica._apply

    def applied(hosted: HostedReplica, entries: tuple[Entry, ...]) -> None:
        log().note(hosted, entries)
        apply(hosted, entries)

    with patch.object(HostedReplica, "_apply", applied):
        yield
