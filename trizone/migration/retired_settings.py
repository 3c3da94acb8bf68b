"""The settings that an earlier release had. They are dropped wherever they are given, and never stop a start."""

import logging
from collections.abc import Mapping
from functools import cache
from typing import Final

RETIRED: Final[dict[str, str]] = {
    "roll_call_seconds": "a restarted process waits for a peer that may alone have writes, and only briefly for others",
    "journal_roll_call_seconds": "a strong table waits for a region that may alone have acknowledged writes",
    "snapshot_log_bytes": "the log is trimmed behind the stores' checkpoints, and no snapshots are taken",
    "strict": "Trizone always refuses what DynamoDB refuses",
}
"""What holds instead, by the setting's name. A name here is never used for another setting."""

_log = logging.getLogger(__name__)


def without_retired[T](settings: Mapping[str, T]) -> dict[str, T]:
    """Return the settings that still exist, and log each of the others."""
    for name in settings.keys() & RETIRED.keys():
        _log_once(name)
    return {name: value for name, value in settings.items() if name not in RETIRED}


@cache
def _log_once(name: str) -> None:
    _log.warning("the setting %s is retired, and is ignored: %s", name, RETIRED[name])
