"""Gives a cluster of this version the catalog that an older release would have left."""

from contextlib import contextmanager
from unittest.mock import patch

from trizone.autoadmin.catalog.changes import first_change

LEVEL_OF_0_6_0 = 44


@contextmanager
def unlifted(level=LEVEL_OF_0_6_0):
    """A cluster that is founded in this block stays at a level below the floor until the block ends."""
    with (
        patch("trizone.autoadmin.executor.first_change", lambda cluster, _: first_change(cluster, level)),
        patch("trizone.autoadmin.executor.is_below_floor", lambda _: False),
        patch("trizone.autoadmin.levels.level_ceiling", lambda _: level),
    ):
        yield
