"""The cache that is bounded by the sizes of its entries."""

import pytest

from trizone.dynamo.sized_cache import ENTRIES_MIN, SizedCache, cached_by_size


def test_the_oldest_entries_make_room() -> None:
    cache: SizedCache[int, str] = SizedCache(10 * ENTRIES_MIN)
    for key in range(2 * ENTRIES_MIN):
        cache.put(key, "small", 5)
    cache.put(-1, "large", 10)
    assert list(cache) == [*range(2, 2 * ENTRIES_MIN), -1]
    assert cache.size == 10 * ENTRIES_MIN


def test_huge_and_repeated_entries_displace_nothing() -> None:
    cache: SizedCache[str, int] = SizedCache(10 * ENTRIES_MIN)
    cache.put("a", 1, 10)
    cache.put("a", 2, 10)
    cache.put("huge", 3, 11)
    assert (cache, cache.size) == ({"a": 1}, 10)
    cache.clear()
    assert (cache, cache.size) == ({}, 0)


def test_a_function_runs_again_only_for_errors_and_huge_arguments() -> None:
    calls = []

    def parse(text: str) -> int:
        calls.append(text)
        return int(text)

    cached = cached_by_size(parse, len, 2 * ENTRIES_MIN)
    for _ in range(2):
        assert (cached("12"), cached("123")) == (12, 123)
        with pytest.raises(ValueError, match="invalid literal"):
            cached("x")
    assert calls == ["12", "123", "x", "123", "x"]
