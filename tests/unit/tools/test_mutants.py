"""A mutant counts as found only by its symptom, and one that is itself broken fails its test."""

import asyncio
import logging

import pytest

from tests.support.mutants.patches import BrokenMutantError, edited, nothing_async, replaced, wrapped
from tests.support.mutants.registry import Mutants
from tests.support.simulated.process import Process
from tests.support.simulated.virtual_time import in_virtual_time


class Store:
    def get(self, key, default=None, *, exact=False):
        return key if exact else default

    async def flush(self):
        pass

    @property
    def size(self):
        return 1

    @staticmethod
    def parse(text):
        return text


MISFITS = {
    "no optional parameter": replaced(Store, "get", lambda _self, _key, **_: None),
    "no keyword": replaced(Store, "get", lambda *_: None),
    "no default": replaced(Store, "get", lambda _self, _key, _default, **_: None),
    "outdated wrapper": wrapped(Store, "get", lambda get: lambda self, key: get(self, key)),
    "not async": replaced(Store, "flush", lambda _: None),
    "async": replaced(Store, "parse", staticmethod(nothing_async)),
    "method for a property": replaced(Store, "size", lambda _: 0),
    "method for a static one": replaced(Store, "parse", lambda _: 0),
    "value for a method": replaced(Store, "get", True),
    "renamed": replaced(Store, "put", lambda *_: None),
    "outdated edit": edited(Store, "get", "is_exact", "True"),
    "unknown name": edited(Store, "get", "return key", "return row_key"),
}


@pytest.mark.parametrize("name", MISFITS)
def test_a_patch_that_does_not_fit_is_refused_before_any_call(name):
    with pytest.raises(BrokenMutantError):
        MISFITS[name].checked()


def test_a_patch_applies_only_inside_its_blocks():
    patch = edited(Store, "get", "if exact", "if not exact")
    with patch:
        assert patch.checked() is patch
        assert Store().get("key") == "key"
    assert Store().get("key") is None


def find(run, symptom="is lost", **options):
    mutants = Mutants(lambda seed, _: run(seed), **options)
    mutants.add("empty", None, symptom, replaced(Store, "size", 0))
    return mutants.find(mutants["empty"], range(3))


def test_only_the_named_symptom_counts():
    assert find(lambda seed: [[], ["it is slow"], ["an item is lost"]][seed]) == 2
    with pytest.raises(AssertionError, match="no seed shows 'is lost'"):
        find(lambda _: ["it is slow"])
    with pytest.raises(BrokenMutantError, match="matches any failure"):
        find(lambda _: ["it is slow"], "is lost|")


def test_a_controlled_seed_must_pass_without_the_mutant():
    assert find(lambda _: [] if Store().size else ["an item is lost"], controlled=True) == 0
    with pytest.raises(AssertionError, match="also fails without"):
        find(lambda _: ["an item is lost"], controlled=True)


def raised(error):
    raise error


def reported(error):
    return ["an item is lost", f"node-a: {error!r}"]


def logged(error):
    logging.getLogger(__name__).error("a request failed", exc_info=error)
    return ["an item is lost"]


@in_virtual_time
async def in_a_task(error):
    async def crash():
        raise ExceptionGroup("a task failed", [error])

    await asyncio.wait([Process("node-a", lambda *_: None).start(crash())])
    return ["an item is lost"]


@pytest.mark.parametrize("kind", [TypeError, AttributeError, NameError, KeyError])
@pytest.mark.parametrize("crash", [raised, reported, logged, in_a_task])
def test_a_crash_fails_the_search_although_the_symptom_shows(crash, kind):
    with pytest.raises(BrokenMutantError, match=f"crashes with {kind.__name__}"):
        find(lambda _: crash(kind("it is lost")))


def test_a_symptom_may_name_a_failed_lookup_but_not_a_wrong_call():
    assert find(lambda _: raised(KeyError("Item")), "KeyError: 'Item'") == 0
    with pytest.raises(BrokenMutantError):
        find(lambda _: raised(TypeError()), "TypeError")


def test_a_brief_run_ends_an_endless_story_and_keeps_its_earlier_errors():
    @in_virtual_time
    async def endless():
        logged(TypeError())
        while True:
            await asyncio.sleep(1)
            assert Store().size == 0

    mutants = Mutants()
    mutants.add("empty", endless, "is lost", replaced(Store, "size", 0))
    seen = mutants.observe(mutants["empty"], 1, turns=10)
    assert (seen.findings, seen.errors) == ([], ["TypeError\n"])
