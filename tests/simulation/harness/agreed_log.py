"""What the replicas of each partition agreed on: every entry that any of them ever applied.

No two may apply different entries at one position, at whatever time; and as logs are trimmed, only this remembers
everything that a partition's rows have to add up to.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from copy import copy
from unittest.mock import patch

from tests.simulation.harness.keys import cipher_of
from trizone.cluster.encryption.envelope import TableCipher
from trizone.dynamo.table import decode_table
from trizone.replication.messages import MEMBERSHIP, NORMAL, Entry
from trizone.storagenode.core.store_errors import StoreError
from trizone.storagenode.replicas.apply_queue import ApplyQueue
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.commands.codec import SCHEMA
from trizone.storagenode.state.commands.encrypted import ENCRYPTED, decrypt_payload, may_show_items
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
        self._keys: dict[int, tuple[int, TableCipher]] = {}  # the last data key that each partition's log has named
        self._plain: dict[bytes, bytes] = {}  # by encrypted payload
        self._nonces: set[bytes] = set()

    @contextmanager
    def watch(self) -> Iterator[None]:
        """See what is applied, as long as this holds."""
        with watching(lambda: self):
            yield

    def copy(self) -> AgreedLog:
        """Return what is agreed now, for a cluster that will go back to this moment. Both report to one `wrong`."""
        other = copy(self)
        other.seals, other._parents, other._keys = dict(self.seals), dict(self._parents), dict(self._keys)
        other._entries = {partition: dict(entries) for partition, entries in self._entries.items()}
        other._nonces = set(self._nonces)
        return other

    def note(self, hosted: HostedReplica, entries: tuple[Entry, ...]) -> None:
        """A replica applies these."""
        known = self._entries.setdefault(hosted.partition_id, {})
        for entry in entries:
            if entry.kind == NORMAL and entry.payload[1] == SEAL and hosted.partition_id not in self.seals:
                seal = self.seals[hosted.partition_id] = decode_seal(entry.payload)
                self._parents |= dict.fromkeys((seal.split.left, seal.split.right), hosted.partition_id)
                if hosted.partition_id in self._keys:
                    self._keys |= dict.fromkeys(seal.split.children, self._keys[hosted.partition_id])
                self.on_seal(hosted)
            if entry.kind == NORMAL and entry.position not in known and (wrong := self._decrypt(hosted, entry)):
                self.wrong.append(f"partition {hosted.partition_id}: entry {entry.position} {wrong}")
            agreed = known.setdefault(entry.position, entry)
            if agreed is not entry and agreed != entry and len(self.wrong) < 10:
                self.wrong.append(
                    f"partition {hosted.partition_id}: replica {hosted.replica.replica} applies {entry}, and {agreed} "
                    "was applied before"
                )

    def _decrypt(self, hosted: HostedReplica, entry: Entry) -> str:
        """Follow the keys by the log alone. Returns what is wrong with the entry's encryption."""
        payload = entry.payload
        if payload[1] == SCHEMA and (keys := decode_table(payload[2:]).encryption) is not None:
            self._keys[hosted.partition_id] = keys.data_keys[-1].number, cipher_of(keys)
        number, cipher = self._keys.get(hosted.partition_id, (0, None))
        if payload[0] != ENCRYPTED:
            return "is not encrypted" if number and may_show_items(entry) else ""
        with suppress(StoreError):  # so that the other checks go on after a wrong key
            self._plain[payload] = decrypt_payload(payload, hosted.store.keys)
        if cipher is None or int.from_bytes(payload[3:6], "little") != number:
            return "is not under the last key that its log has named"
        self._plain[payload] = cipher.open(payload[2:], payload[:2])
        if payload[2:26] in self._nonces:
            return "repeats a nonce"
        self._nonces.add(payload[2:26])
        return ""

    def plain(self, entry: Entry) -> Entry:
        """An agreed entry as it was before its encryption."""
        found = self._plain.get(entry.payload) if self._plain else None
        return entry if found is None else Entry(entry.epoch, entry.position, found, entry.kind)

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
            return inherited + tuple([self.plain(known[at]) for at in range(len(inherited) + 1, position + 1)])
        except KeyError as error:
            raise LookupError(f"nobody applied position {error} of partition {partition}") from None


@contextmanager
def watching(log: Callable[[], AgreedLog]) -> Iterator[None]:
    """See what is applied, as long as this holds. `log`: that of the cluster whose code is running."""
    apply = ApplyQueue.commit

    def applied(queue: ApplyQueue, entries: tuple[Entry, ...]) -> None:
        log().note(queue._hosted(), entries)
        apply(queue, entries)

    with patch.object(ApplyQueue, "commit", applied):
        yield
