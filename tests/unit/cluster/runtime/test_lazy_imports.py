"""What puts imports off, and what speeds them up."""

import gc

import pytest

from trizone.cluster.runtime.imports import LazyMapping, without_garbage_collection


def test_a_value_is_loaded_once_and_only_when_it_is_read():
    loaded = []
    lazy = LazyMapping("ab", lambda key: loaded.append(key) or key.upper())
    assert (list(lazy), len(lazy), "a" in lazy, "c" in lazy, lazy.get("c", 0), loaded) == (["a", "b"], 2, 1, 0, 0, [])
    assert (lazy.get("a"), lazy["a"], lazy.get("a"), loaded) == ("A", "A", "A", ["a"])
    with pytest.raises(KeyError):
        lazy["c"]


def test_a_failed_load_is_not_taken_for_a_missing_key():
    with pytest.raises(KeyError):
        LazyMapping("a", {}.__getitem__).get("a")


@pytest.mark.parametrize("enabled", [True, False])
@pytest.mark.parametrize("frozen", [True, False])
def test_the_collector_is_left_as_it_was(request, enabled, frozen):
    request.addfinalizer(gc.enable)
    request.addfinalizer(gc.freeze if gc.get_freeze_count() else gc.unfreeze)
    (gc.enable if enabled else gc.disable)()
    (gc.freeze if frozen else gc.unfreeze)()
    with without_garbage_collection():
        _imported = [[] for _ in range(2 * gc.get_threshold()[0])]
        assert not gc.isenabled()
    assert (gc.isenabled(), gc.get_freeze_count() > 0) == (enabled, frozen)
