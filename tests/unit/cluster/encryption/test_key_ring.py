"""The key ring, over a service that a test controls."""

import asyncio

import pytest

from tests.support.waiting import eventually_async
from trizone.cluster.encryption import key_ring
from trizone.cluster.encryption.key_ring import CALLS_MAX, KeyRing
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.dynamo.table import DataKey, TableKeys

REFUSED, AWAY = KeyRefusedError("DisabledException", "It is disabled."), KeyUnreachableError("It is away.")


class Service:
    """Wraps nothing, and fails for the masters in `errors`."""

    def __init__(self):
        self.errors, self.running, self.peak, self.calls = {}, 0, 0, 0

    async def unwrap(self, master, wrapped, _context):
        self.calls += 1
        self.running += 1
        self.peak = max(self.peak, self.running)
        await asyncio.sleep(0)
        self.running -= 1
        if master in self.errors:
            raise self.errors[master]
        return wrapped

    async def aclose(self):
        pass


def keys(name="a", master="first", count=1):
    return TableKeys(name, master, {}, tuple(DataKey(n, bytes([n]) * 32) for n in range(1, count + 1)))


@pytest.fixture
async def ring(monkeypatch):
    monkeypatch.setattr(key_ring, "RETRY_S", 0.001)
    ring = KeyRing(Service(), SystemClock(), SystemRandom(), 0.001)
    yield ring
    await ring.close()


async def test_many_tables_arrive_with_few_calls_at_once_and_are_refused_together(ring):
    tables = [keys(str(number)) for number in range(1000)]
    assert not any(list(map(ring.cipher, tables)))
    await eventually_async(lambda: all(map(ring.cipher, tables)))
    ring.service.errors["first"] = REFUSED
    await eventually_async(lambda: all(map(ring.refusal, tables)))
    assert ring.service.peak == CALLS_MAX


async def test_a_refused_key_stays_until_it_is_forgotten_and_returns_by_itself(ring):
    cipher, calls = await ring.load(keys()), []
    ring.watchers.append(lambda: calls.append(ring.refusal(keys())))
    ring.service.errors["first"] = REFUSED
    await eventually_async(lambda: calls)
    assert ring.cipher(keys()) is cipher
    ring.forget(keys())
    assert ring.cipher(keys()) is None
    with pytest.raises(KeyRefusedError):
        await ring.load(keys())
    ring.service.errors.clear()
    await eventually_async(lambda: calls == [str(REFUSED), None])
    assert ring.cipher(keys()).open(cipher.seal(b"item", b""), b"") == b"item"


async def test_an_unreachable_service_neither_locks_nor_unlocks(ring):
    ring.service.errors["second"] = REFUSED
    cipher, locked = await ring.load(keys()), keys("b", "second")
    await eventually_async(lambda: ring.refusal(locked))
    ring.service.errors = dict.fromkeys(("first", "second"), AWAY)
    await eventually_async(lambda: len(ring._unreachable) == 2)
    assert (ring.problem, ring.cipher(keys()), ring.refusal(keys())) == (str(AWAY), cipher, None)
    assert ring.refusal(locked)
    with pytest.raises(KeyUnreachableError):
        await ring.load(keys("c"))
    ring.service.errors.clear()
    await eventually_async(lambda: not ring.problem and ring.cipher(keys("c")))


async def test_an_older_schema_uses_the_newest_wrapping_but_its_own_last_key(ring):
    ring.service.errors["first"] = REFUSED
    await eventually_async(lambda: ring.refusal(keys()))
    newer = await ring.load(keys(master="second", count=2))
    assert ring.refusal(keys()) is None
    assert [each.seal(b"", b"")[1] for each in (ring.cipher(keys()), newer)] == [1, 2]


@pytest.mark.parametrize(
    ("error", "calls"), [(REFUSED, 1), (KeyRefusedError("AccessDeniedException", "No.", is_of_whole_key=False), 50)]
)
async def test_a_round_asks_once_about_a_key_that_is_refused_as_a_whole(error, calls):
    ring, tables = KeyRing(Service(), SystemClock(), SystemRandom(), 3600), [keys(str(each)) for each in range(50)]
    ring.service.errors["first"] = error
    await eventually_async(lambda: all(list(map(ring.refusal, tables))))
    ring.service.calls = 0
    await ring._check_group(list(ring._entries.values()))
    assert ring.service.calls == calls
    ring.service.errors.clear()
    await ring._check_group(list(ring._entries.values()))
    assert all(map(ring.cipher, tables))
    await ring.close()
