"""Keeps the unwrapped data keys of tables in a process's memory, and notices when the key service refuses them.

*Data keys* encrypt a table's rows. The catalog has them as `TableKeys`, *wrapped* (encrypted) under a `master` key of
the key service, which is a key file or a KMS server. A new wrapping keeps the set's `id` and adds a data key, so the
longer set is the newer one.

The service may *refuse* a key, as when it is disabled, or be *unreachable*, which says nothing about the key. To
*check* a table's keys is to have the service unwrap them.
"""

import asyncio
import logging
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyService, KeyUnreachableError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import Settings
from trizone.dynamo.table import TableKeys

CALLS_MAX: Final = 8
RETRY_S: Final = 1.0
"""How soon keys that are not in memory are tried again while the service is unreachable."""

_log = logging.getLogger(__name__)


@dataclass(slots=True, eq=False)
class _RingEntry:
    keys: TableKeys
    """The newest wrapping that was seen. Each new one adds a data key."""
    plain: dict[int, bytes] = field(default_factory=dict)
    ciphers: dict[int, TableCipher] = field(default_factory=dict)
    """By the number of the data key that encrypts."""
    error: KeyRefusedError | None = None
    checked: float = 0.0
    task: asyncio.Task[None] | None = None

    @property
    def is_complete(self) -> bool:
        return self.keys.data_keys[-1].number in self.plain


class KeyRing:
    """The data keys of one process. It works in the background from its first use until `close`.

    A refused key stays in memory until its user calls `forget`. An unreachable service changes nothing.
    """

    def __init__(self, service: KeyService, clock: Clock, random: RandomSource, check_interval_s: float = 5.0) -> None:
        self.service = service
        self.watchers: list[Callable[[], None]] = []
        """Called when keys arrive, are refused, or are accepted again."""
        self._clock, self._random, self._interval_s = clock, random, check_interval_s
        self._entries: dict[str, _RingEntry] = {}
        self._unreachable: dict[str, str] = {}  # by master key: why the last call got no decision
        self._calls = asyncio.Semaphore(CALLS_MAX)
        self._tasks = Tasks()
        self._is_checking = False

    @property
    def problem(self) -> str:
        """Why the service gave no decision about some key when it was last asked; empty if it did."""
        return next(iter(self._unreachable.values()), "")

    def cipher(self, keys: TableKeys) -> TableCipher | None:
        """The cipher that encrypts with the last of `keys`. None while they are not in memory; never blocks."""
        entry, last = self._entry(keys), keys.data_keys[-1].number
        if (cipher := entry.ciphers.get(last)) is None and last in entry.plain:
            known = {key.number: entry.plain[key.number] for key in keys.data_keys}
            cipher = entry.ciphers[last] = TableCipher(known, self._random)
        return cipher

    async def load(self, keys: TableKeys) -> TableCipher:
        """Like `cipher`, but waits for the service. Raises KeyRefusedError and KeyUnreachableError."""
        while True:
            entry = self._entry(keys)
            if entry.error is None and (cipher := self.cipher(keys)) is not None:
                return cipher
            await asyncio.wait([self._check_soon(entry)])
            if entry.error is not None:
                raise entry.error.with_traceback(None)
            if self._entries.get(keys.id) is entry and self.cipher(keys) is None:
                raise KeyUnreachableError(self.problem or "The key service has not answered.")

    def refusal(self, keys: TableKeys) -> str | None:
        """DynamoDB's message, while the service refuses these keys. They are watched from now on."""
        error = self._entry(keys).error
        return None if error is None else str(error)

    def forget(self, keys: TableKeys) -> None:
        """Drop the keys from memory. Refused ones are still watched, and arrive when the service accepts them again."""
        if (entry := self._entries.get(keys.id)) is not None:
            entry.plain, entry.ciphers = {}, {}
            if entry.error is None:
                del self._entries[keys.id]

    def retain(self, ids: Collection[str]) -> None:
        """Drop and stop watching all keys but those with these ids."""
        self._entries = {id_: entry for id_, entry in self._entries.items() if id_ in ids}

    async def close(self) -> None:
        """Stop the background work, and close the service."""
        await self._tasks.stop()
        await self.service.aclose()

    def _entry(self, keys: TableKeys) -> _RingEntry:
        """Return the entry of these keys. If they are new or newly wrapped, begin to unwrap them in the background."""
        entry = self._entries.get(keys.id)
        if entry is None:
            entry = self._entries[keys.id] = _RingEntry(keys)
        elif len(keys.data_keys) > len(entry.keys.data_keys):
            entry.keys, entry.error = keys, None
        else:
            return entry
        self._check_soon(entry)
        if not self._is_checking:
            self._is_checking = True
            self._tasks.restarting("key_checks", self._keep_checking)
        return entry

    async def _keep_checking(self) -> None:
        """Check all keys once per interval, and in between those that are neither in memory nor refused."""
        due = self._clock.boottime() + self._interval_s
        while True:
            await asyncio.sleep(min(RETRY_S, self._interval_s))
            is_due = self._clock.boottime() >= due
            by_master: dict[str, list[_RingEntry]] = {}
            for entry in self._entries.values():
                if is_due or not (entry.is_complete or entry.error):
                    by_master.setdefault(entry.keys.master, []).append(entry)
            if is_due:
                self._unreachable = {key: why for key, why in self._unreachable.items() if key in by_master}
                due = self._clock.boottime() + self._interval_s
            async with asyncio.TaskGroup() as group:
                for entries in by_master.values():
                    group.create_task(self._check_group(entries))

    async def _check_group(self, entries: list[_RingEntry]) -> None:
        """Check the entries of one master key. They take turns to stand for all, so a quiet round costs one call.

        If that one is newly refused, all others are checked too, and otherwise only the refused and incomplete ones.
        If the master key as a whole is refused, the entries that have this refusal already are skipped.
        """
        first = min(entries, key=lambda entry: entry.checked)
        before = first.error
        await asyncio.wait([self._check_soon(first)])
        if first.keys.master not in self._unreachable:
            is_refused = before is None and first.error is not None
            is_shared = first.error is not None and first.error.is_of_whole_key
            others = [
                each for each in entries if each is not first and not (is_shared and _alike(each.error, first.error))
            ]
            if tasks := [self._check_soon(each) for each in others if is_refused or each.error or not each.is_complete]:
                await asyncio.wait(tasks)

    def _check_soon(self, entry: _RingEntry) -> asyncio.Task[None]:
        if entry.task is None or entry.task.done():
            entry.task = self._tasks.restarting("key_check", lambda: self._check(entry))
        return entry.task

    async def _check(self, entry: _RingEntry) -> None:
        """Unwrap the entry's keys, and call the watchers if keys have arrived or a refusal has begun or ended."""
        known, was_accepted, keys = len(entry.plain), entry.error is None, None
        async with self._calls:
            while keys is not entry.keys:  # it may be wrapped again meanwhile
                keys, entry.checked = entry.keys, self._clock.boottime()
                with suppress(KeyUnreachableError):
                    await self._unwrap(entry, keys)
        if len(entry.plain) > known or was_accepted != (entry.error is None):  # `forget` is no news
            for watcher in list(self.watchers):
                watcher()

    async def _unwrap(self, entry: _RingEntry, keys: TableKeys) -> None:
        """Unwrap the missing data keys, or else the last one again to test the master key. Record the outcome."""
        known, error = dict(entry.plain), None
        try:
            for key in [each for each in keys.data_keys if each.number not in known] or keys.data_keys[-1:]:
                known[key.number] = await self.service.unwrap(keys.master, key.wrapped, keys.context)
        except KeyUnreachableError as unreachable:
            if keys.master not in self._unreachable:
                _log.warning("the key service is unreachable, so only keys in memory work: %s", unreachable)
            self._unreachable[keys.master] = str(unreachable)
            raise
        except KeyRefusedError as refused:
            error = refused
        self._unreachable.pop(keys.master, None)
        if error is None:
            entry.plain = known
        if keys is entry.keys and not _alike(entry.error, error):
            entry.error = error


def _alike(one: KeyRefusedError | None, other: KeyRefusedError | None) -> bool:
    """Whether both are the same refusal. Their texts differ in the request id."""
    return (
        one is not None and other is not None and (one.code, one.is_of_whole_key) == (other.code, other.is_of_whole_key)
    )


def key_service_of(settings: Settings, clock: Clock, random: RandomSource) -> KeyService | None:
    """The configured key service, if there is one. Raises SettingsError if the key file is unusable."""
    if settings.kms_endpoint:
        from trizone.cluster.encryption.kms import KmsService

        return KmsService(settings, clock)
    if settings.encryption_key_file:
        from trizone.cluster.encryption.key_file import KeyFileService

        return KeyFileService(settings, random)
    return None


def key_ring_of(settings: Settings, clock: Clock, random: RandomSource) -> KeyRing | None:
    """The ring of `key_service_of`."""
    service = key_service_of(settings, clock, random)
    return None if service is None else KeyRing(service, clock, random, settings.key_check_interval)
