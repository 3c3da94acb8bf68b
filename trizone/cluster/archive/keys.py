"""Unwraps the data keys that the archive stores with its manifests.

*Data keys* encrypt a table's rows. `TableKeys` holds them *wrapped*, that is, encrypted under a `master` key of the key
service, which is a key file or a KMS server. Its `service` is the name of the setting that configured that service, or
empty if unknown. A key that cannot be used raises ArchiveKeyError, so that it is never taken for a damaged archive.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import aclosing, contextmanager

from trizone.cluster.archive.encoding import ArchiveKeyError
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.encryption.key_ring import key_service_of
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyService, KeyUnreachableError
from trizone.cluster.objects.store import StoreUnavailableError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.settings import Settings, SettingsError
from trizone.dynamo.table import TableKeys

type Unlock = Callable[[TableKeys], Awaitable[TableCipher]]
"""Returns the cipher for a table's wrapped keys. Raises ArchiveKeyError."""


class KeyUnavailableError(ArchiveKeyError, StoreUnavailableError):
    """The key service gave no decision, so a job tries again."""

    code = "KeyUnavailable"


class NoKeyServiceError(ArchiveKeyError):
    """The process lacks the setting of the key service."""

    def __init__(self, keys: TableKeys) -> None:
        setting = keys.service or "of its key service"
        super().__init__(f"The archived data is encrypted under the key {keys.master}, and needs the setting {setting}")


async def without_keys(keys: TableKeys) -> TableCipher:
    """The `Unlock` of a process without a key service."""
    raise NoKeyServiceError(keys)


@contextmanager
def as_archive_errors() -> Iterator[None]:
    """Turn the key service's errors into ArchiveKeyError. A refusal keeps DynamoDB's text."""
    try:
        yield
    except KeyRefusedError as error:
        raise ArchiveKeyError(str(error)) from None
    except (KeyUnreachableError, SettingsError) as error:
        raise KeyUnavailableError(f"The key of the archived data is not available: {error}") from None


async def unwrapped(service: KeyService, random: RandomSource, keys: TableKeys) -> TableCipher:
    """Have the service unwrap exactly these keys, and return their cipher.

    The process's `KeyRing` would not do: it uses the table's newest wrapping, and a backup may have an older one.
    """
    with as_archive_errors():
        plain = {key.number: await service.unwrap(keys.master, key.wrapped, keys.context) for key in keys.data_keys}
    return TableCipher(plain, random)


def unlock_with(settings: Settings, clock: Clock, random: RandomSource) -> Unlock:
    """Return an `Unlock` for routers and commands. It opens the key service for each call, and keeps no key."""

    async def unlock(keys: TableKeys) -> TableCipher:
        with as_archive_errors():
            # Only the kind of service that wrapped the keys will do. If that is unknown, try the configured one.
            service = key_service_of(settings, clock, random) if getattr(settings, keys.service, True) else None
        if service is None:
            raise NoKeyServiceError(keys)
        async with aclosing(service):
            return await unwrapped(service, random, keys)

    return unlock
