"""Patches that break one rule each for stamps from the future. The tests of these rules name those that they find."""

from __future__ import annotations

from functools import partial
from unittest.mock import patch

from trizone.storagenode.state.clock_history import ClockHistory, encode_floor
from trizone.storagenode.state.regional import _request_error

_STATE = "trizone.storagenode.state"
_PATCHES = {
    "future stamps are refused": (
        f"{_STATE}.regional._request_error",
        lambda *given: _request_error(*given[:3], False),
    ),
    "future stamps advance the clock": (f"{_STATE}.regional._is_ahead", lambda *_: False),
    "no rewind": ("trizone.storagenode.upkeep.rewinding.Rewinding.check", lambda *_: False),
    "writes get the clock's stamp": (f"{_STATE}.applying.stamped_above", lambda _key, written, *_: written),
    "writes in flight get the clock's stamp": (f"{_STATE}.items.stamped_above", lambda _key, written, *_: written),
    "no floor": (f"{_STATE}.partition_clock.encode_floor", lambda _: encode_floor(0)),
    "ages ignore rewinds": (f"{_STATE}.clock_history.ClockHistory.ages_from", lambda _, _at, time_ms, _now: time_ms),
    "every rewind was right": (f"{_STATE}.clock_history.is_future", lambda *_: True),
    "ids ignore rewinds": (f"{_STATE}.writes.operation_ids.OperationIds._follow_rewind", lambda *_: None),
    "settling ignores rewinds": (f"{_STATE}.changes.regional_reads.load_history", lambda _: ClockHistory()),
    "shards age by their names": ("trizone.storagenode.feeds.shard_rollover.is_future", lambda *_: False),
}
STAMP_MUTANTS = {name: partial(patch, *each) for name, each in _PATCHES.items()}
