"""Runs `trizone` from any checkout, and logs the cause of each change of leader, which no metric or log line has.

It wraps only functions that run at such a change, so it costs requests nothing. It also turns off the compaction of
resting stores, which has no setting: that would run beside the first reads, and put the scattered pages in key order.
"""

import logging
from importlib import import_module
from typing import Any

PREFIX = "change of leader: "
CAUSES = ("hand_overs", "new_partitions", "election_timeouts", "step_downs")
"""New partitions come from splits, indexes and tables. A leader steps down when it has lost its majority."""


def main() -> int:
    """Wrap the election rules, and run the command line."""
    from trizone.__main__ import main as trizone
    from trizone.replication.elections import Elections

    try:
        compactor = import_module("trizone.storagenode.upkeep.compactor")
    except ModuleNotFoundError:  # up to release 0.7.0
        compactor = import_module("trizone.storagenode.snapshots.compactor")
    vars(compactor)["SPARSE_BYTES"] += 1 << 60  # raises if a checkout has no such constant
    rules: Any = Elections
    become_leader, step_down = rules._become_leader, rules.step_down

    def traced_become_leader(self: Any, ballot: Any, *arguments: Any) -> None:
        if not (self._state.log.last_position and ballot.granted):  # its log is empty, or it leads without votes
            _record("new_partitions")
        else:
            _record("hand_overs" if ballot.ordered else "election_timeouts")
        become_leader(self, ballot, *arguments)

    def traced_step_down(self: Any, now: float) -> Any:
        if self._state.leading is not None:
            _record("step_downs")
        return step_down(self, now)

    rules._become_leader, rules.step_down = traced_become_leader, traced_step_down
    return trizone()


def _record(cause: str) -> None:
    logging.getLogger("trizone.benchmark").info("%s%s", PREFIX, cause)
