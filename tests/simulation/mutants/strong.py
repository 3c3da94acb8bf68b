"""Edits that break one rule of strong tables each, with the faults under which the scenario `strong` finds them."""

from __future__ import annotations

import inspect
import sys
import textwrap
from collections.abc import Iterable
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from typing import Any, Final
from unittest.mock import patch

from tests.simulation.scenarios.strong import StrongPlan, run_strong
from trizone.replicator.strong import store
from trizone.replicator.strong.admission import JournalAdmission
from trizone.replicator.strong.applier import JournalApplier
from trizone.replicator.strong.bootstrap import JournalBootstrap
from trizone.replicator.strong.journal import OwnedJournal
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.voter import JournalVoter
from trizone.replicator.strong.writer import JournalWriter

_BASE: Final = StrongPlan(within={"hand over": 1.0}, pause_between=(0.3, 1.5), think=(0.0, 0.1))
"""Next to nothing happens within regions: what is looked for lies between them."""


@dataclass(frozen=True)
class Edit:
    """In the function `name` of a class or module, the text `old` becomes `new`."""

    owner: Any
    name: str
    old: str
    new: str
    plan: StrongPlan = _BASE

    def applied(self) -> AbstractContextManager[object]:
        function = getattr(self.owner, self.name)
        source = textwrap.dedent(inspect.getsource(function))
        assert source.count(self.old) == 1, f"{self.name} no longer has {self.old!r}"
        made: dict[str, Any] = {}
        text = "from __future__ import annotations\n" + source.replace(self.old, self.new)
        exec(text, vars(sys.modules[function.__module__]), made)
        return patch.object(self.owner, self.name, made[self.name])


def _under(*faults: str, **members: Any) -> StrongPlan:
    return replace(_BASE, between=dict.fromkeys(faults, 1.0), **members)


_ROUND_TRIP: Final = "results = await context.executor.call_all([_evaluation(table, group) for group in groups])"

ANY_GENERATION: Final = Edit(JournalVoter, "receive", "message.generation != self._generation", "False")
"""It needs two owners to campaign at once, each heard by another region, so a story finds it."""

STRONG_MUTANTS: Final = {
    "acknowledge before the flush": Edit(
        JournalLog, "after_flush", "self._is_flushing or self._flush_needed.is_set()", "False",
        _under("slow flush"),
    ),
    "flush without the generation": Edit(
        store, "_head_unchanged", '"version = :version"', '"version <> :version OR attribute_exists(head)"',
        _under("two owners", "leader cut off", "slow flush"),
    ),
    "skip the epoch rule": Edit(
        JournalAdmission, "__init__", "= epoch_start", "= 0",
        _under("leader cut off", "kill replicator", "slow apply"),
    ),
    "skip the window rule": Edit(
        JournalAdmission, "_evict", "(self._known_after, _)", "_", _under("slow apply", "slow link", small=True)
    ),
    "evaluate again after a timeout": Edit(
        JournalWriter, "resend", "self._submit(submission.entry)",
        "[self._queue_for_evaluation(call) for call in submission.writes + submission.barrier_waiters if call.key] "
        "and self._pop_submission(submission.entry.id) or self._submit(submission.entry)",
        _under("slow flush", "slow link"),
    ),
    "check only committed entries": Edit(
        JournalVoter, "_propose", "payload = ",
        "written = self._admission[1]._written; "
        "[written.pop(key) for key, (at, _) in list(written.items()) if at > core.commit]; payload = ",
        _under("slow link"),
    ),
    "take the base after evaluating": Edit(
        JournalWriter, "_round", _ROUND_TRIP, f"{_ROUND_TRIP}; base = self._log.applied",
        _under("late evaluations"),
    ),
    "use the commit position as base": Edit(
        JournalWriter, "_round", "self._log.applied", "self._log.commit", _under("slow apply")
    ),
    "trust the leader's refusal": Edit(
        JournalVoter, "_propose", "self._perform(core.propose(",
        "entry = regions_pb2.JournalEntry.FromString(payload); "
        "(entry.lost or entry.expired) and not entry.rows and self._host.writer.applied(entry); "
        "self._perform(core.propose(",
        _under("slow flush", "slow link"),
    ),
    "fail a condition without a barrier": Edit(
        JournalWriter, "_handle_evaluation", "call.passed_barrier and not row.key", "not row.key", _under("slow apply")
    ),
    "end a barrier before apply": Edit(
        JournalWriter, "committed", "submission.is_committed = True",
        "submission.is_committed = True; submission.writes or self.applied(entry)", _under("slow apply"),
    ),
    "skip the barrier on the leader": Edit(
        OwnedJournal, "add", "self.open.writer.add(call)",
        "self.open.writer.add(call) if call.request.HasField('write') or self.open.voter.core.leading is None "
        "else call.end(regions_pb2.StrongReply().result)",
        _under("leader cut off", readers=1),
    ),
    "join a barrier that is under way": Edit(
        JournalWriter, "add", "if not self._barriers:",
        "if self._submitted:\n            return next(iter(self._submitted.values())).barrier_waiters.append(call)\n"
        "        if not self._barriers:",
        _under("slow apply", readers=3, think=(0.0, 1.0)),
    ),
    "apply batches out of order": Edit(
        JournalApplier, "apply_to", "if await self._write(rows,",
        "if await self._write(rows[-1:], log.applied + count) and await self._write(rows,", _under("slow apply"),
    ),
    "trim past an absent region": Edit(
        JournalVoter, "tick", "*(each.applied for each in followers)", "max(each.applied for each in followers)",
        _under("region cut off", "kill region"),
    ),
    "check emptiness before refusing writes": Edit(
        JournalBootstrap, "_create_copies", "await self._is_occupied(table)", "False",
        _under("wrong clocks", races=True, seconds=2.0),
    ),
    "vote after data loss": Edit(
        store, "create_copy", "context.new_id()",
        "(known := context.catalog.journals()[journal].journal).voters"
        " and known.voters[known.regions.index(context.settings.region)] or context.new_id()",
        _under("lost copy", lasts=(5.0, 8.0), seconds=12.0),
    ),
    "write directly before the end": Edit(
        OwnedJournal, "_tick_open", "opened.writer.dissolve()", "opened.survivor = self.table.region",
        _under("slow apply", "region cut off", dissolvers=1),
    ),
    "conflict without a barrier": Edit(
        JournalWriter, "applied", "index in lost and call.passed_barrier", "index in lost", _under("slow apply")
    ),
    "commit what only this follower holds": Edit(
        JournalVoter, "_infer_commit", "min(durable, core.durable)", "core.durable", _under("slow flush")
    ),
}  # fmt: skip


def finding_seed(name: str, seeds: Iterable[int]) -> int | None:
    """Return the first of these seeds that finds the mutant, or None."""
    edit = STRONG_MUTANTS[name]
    for seed in seeds:
        if run_strong(seed, edit.plan, edit.applied).violations:
            return seed
    return None
