"""Spreads the cases of one test over the tiers, from `make test` to `make soak`."""

import pytest
from hypothesis import settings


def tiered(quick=(), *, extended=(), rotating=(), slow=(), soak=()):
    """Return values for `parametrize`. Each value runs in the first tier that names it."""
    marks = {}
    tiers = (
        (quick, ()),
        (extended, pytest.mark.extended),
        (rotating, pytest.mark.rotating),
        (slow, pytest.mark.slow),
        (soak, pytest.mark.soak),
    )
    for values, mark in tiers:
        for value in values:
            marks.setdefault(value, mark)
    return [pytest.param(value, marks=mark) for value, mark in marks.items()]


def examples(count, **more):
    """Return Hypothesis settings for `count` examples, of which CI tries a quarter."""
    return settings(max_examples=count * settings().max_examples // 100, **more)
