"""Lowers the node's constants, so that stores of some kilobytes meet the code for large ones within seconds."""

import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Final
from unittest.mock import patch

from trizone.storagenode.storage.lmdb_store import LmdbStore

LOWERED: Final[Mapping[str, Mapping[str, float]]] = {
    "compaction": {"COMPACT_BYTES": 8 << 10, "SPARSE_BYTES": 8 << 10, "COMPACT_INTERVAL_S": 0.5},
    "map growth": {"FIRST_MAP_BYTES": 32 << 10},
    "short steps": {"SLICE_ROWS": 16, "STEP_ROWS": 16, "SYNC_BYTES": 4 << 10},
    "early files": {"YOUNG_SECONDS": 0.1},
}
"""Trimming, the scrub and splits have settings instead, and every simulated node takes checkpoints often."""


@contextmanager
def lowered(constants: Mapping[str, float]) -> Iterator[None]:
    """Set these constants in all of the node's modules that have them. Raises LookupError if one is gone."""
    modules = [module for name, module in sys.modules.items() if name.startswith("trizone.storagenode.")]
    with ExitStack() as patches:
        for name, value in constants.items():
            if not (holders := [module for module in modules if name in vars(module)]):
                raise LookupError(f"the storage node has no constant {name}")
            for module in holders:
                patches.enter_context(patch.object(module, name, value))
        if map_bytes := constants.get("FIRST_MAP_BYTES"):
            patches.enter_context(patch.dict(LmdbStore.__init__.__kwdefaults__, map_bytes=map_bytes))
        yield
