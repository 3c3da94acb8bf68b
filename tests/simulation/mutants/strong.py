"""Edits that break one rule of strong tables each, with the faults under which the scenario `strong` finds them."""

from dataclasses import replace
from typing import Any, Final

from tests.simulation.scenarios.strong import StrongPlan, run_strong
from tests.support.mutants.patches import edited
from tests.support.mutants.registry import Mutants
from trizone.replicator.strong import store
from trizone.replicator.strong.admission import JournalAdmission
from trizone.replicator.strong.applier import JournalApplier
from trizone.replicator.strong.bootstrap import JournalBootstrap
from trizone.replicator.strong.journal import OpenJournal, OwnedJournal
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.roll_call import JournalRollCall
from trizone.replicator.strong.voter import JournalVoter
from trizone.replicator.strong.writer import JournalWriter

_BASE: Final = StrongPlan(within={"hand over": 1.0}, pause_between=(0.3, 1.5), think=(0.0, 0.1))
"""Next to nothing happens within regions: what is looked for lies between them."""


def _under(*faults: str, **members: Any) -> StrongPlan:
    return replace(_BASE, between=dict.fromkeys(faults, 1.0), **members)


_ROUND_TRIP: Final = "results = await context.executor.call_all([_evaluation(table, group) for group in groups])"


_LOST_UPDATE: Final = "follows .* in the journal|is not linearizable"
_LOST_ENTRY: Final = "only one region has it|journals differ|two processes lead|votes that it never asked for"

MUTANTS: Final = Mutants(run_strong, seeds=range(1, 31), controlled=True)
MUTANTS.add(
    "acknowledge before the flush",
    _under("slow flush"),
    _LOST_ENTRY,
    edited(JournalLog, "after_flush", "self._is_flushing or self._flush_needed.is_set()", "False"),
)
MUTANTS.add(
    "flush without the generation",
    _under("two owners", "leader cut off", "slow flush"),
    # A deposed owner can then mark the copy as restored, after which the table takes entries a second time.
    f"the stream of .* and the journal|{_LOST_ENTRY}",
    edited(store, "_head_unchanged", '"version = :version"', '"version <> :version OR attribute_exists(head)"'),
)
MUTANTS.add(
    "skip the epoch rule",
    _under("leader cut off", "kill replicator", "slow apply"),
    _LOST_UPDATE,
    edited(JournalAdmission, "__init__", "= epoch_start", "= 0"),
)
MUTANTS.add(
    "skip the window rule",
    _under("slow apply", "slow link", small=True),
    _LOST_UPDATE,
    edited(JournalAdmission, "_evict", "(self._known_after, _)", "_"),
)
MUTANTS.add(
    "evaluate again after a timeout",
    _under("slow flush", "slow link"),
    f"written .* times|{_LOST_UPDATE}",
    edited(
        JournalWriter,
        "resend",
        "self._submit(submission.entry)",
        "[self._queue_for_evaluation(call) for call in submission.writes + submission.barrier_waiters if call.key] "
        "and self._pop_submission(submission.entry.id) or self._submit(submission.entry)",
    ),
)
MUTANTS.add(
    "check only committed entries",
    _under("slow link"),
    _LOST_UPDATE,
    edited(
        JournalVoter,
        "_propose",
        "payload = ",
        "written = self._admission[1]._written; "
        "[written.pop(key) for key, (at, _) in list(written.items()) if at > core.commit]; payload = ",
    ),
)
MUTANTS.add(
    "take the base after evaluating",
    _under("late evaluations"),
    _LOST_UPDATE,
    edited(JournalWriter, "_round", _ROUND_TRIP, f"{_ROUND_TRIP}; base = self._log.applied"),
)
MUTANTS.add(
    "use the commit position as base",
    _under("slow apply"),
    _LOST_UPDATE,
    edited(JournalWriter, "_round", "self._log.applied", "self._log.commit"),
)
MUTANTS.add(
    "trust the leader's refusal",
    _under("slow flush", "slow link"),
    f"written .* times|{_LOST_UPDATE}",
    edited(
        JournalVoter,
        "_propose",
        "self._perform(core.propose(",
        "entry = regions_pb2.JournalEntry.FromString(payload); "
        "(entry.lost or entry.expired) and not entry.rows and self._host.writer.applied(entry); "
        "self._perform(core.propose(",
    ),
)
MUTANTS.add(
    "fail a condition without a barrier",
    _under("slow apply"),
    "is not linearizable",
    edited(JournalWriter, "_handle_evaluation", "call.passed_barrier and not row.key", "not row.key"),
)
MUTANTS.add(
    "end a barrier before apply",
    _under("slow apply"),
    "is not linearizable",
    edited(
        JournalWriter,
        "committed",
        "submission.is_committed = True",
        "submission.is_committed = True; submission.writes or self.applied(entry)",
    ),
)
MUTANTS.add(
    "skip the barrier on the leader",
    _under("leader cut off", readers=1),
    "is not linearizable",
    edited(
        OwnedJournal,
        "add",
        "self.open.writer.add(call)",
        "self.open.writer.add(call) if call.request.HasField('write') or self.open.voter.core.leading is None "
        "else call.end(regions_pb2.StrongReply().result)",
    ),
)
MUTANTS.add(
    "join a barrier that is under way",
    _under("slow apply", readers=3, think=(0.0, 1.0)),
    "is not linearizable",
    edited(
        JournalWriter,
        "add",
        "if not self._barriers:",
        "if self._submitted:\n            return next(iter(self._submitted.values())).barrier_waiters.append(call)\n"
        "        if not self._barriers:",
    ),
)
MUTANTS.add(
    "apply batches out of order",
    _under("slow apply"),
    f"the stream of|{_LOST_UPDATE}",
    edited(
        JournalApplier,
        "apply_to",
        "await self.write(rows,",
        "await self.write(rows[-1:], log.applied + count); await self.write(rows,",
    ),
)
MUTANTS.add(
    "trim past an absent region",
    _under("region cut off", "kill region"),
    "the stream of|written 0 times",  # the region is refilled as if it had been restored
    edited(JournalVoter, "tick", "*(each.applied for each in followers)", "max(each.applied for each in followers)"),
)
MUTANTS.add(
    "check emptiness before refusing writes",
    _under("wrong clocks", races=True, seconds=2.0),
    f"the stream of|{_LOST_UPDATE}",
    edited(JournalBootstrap, "_create_copies", "await self._is_occupied(table)", "False"),
)
MUTANTS.add(
    "vote after data loss",
    _under("lost copy", lasts=(5.0, 8.0), seconds=12.0),
    _LOST_ENTRY,
    edited(
        store,
        "create_copy",
        "context.new_id()",
        "(known := context.catalog.journals()[journal].journal).voters"
        " and known.voters[known.regions.index(context.settings.region)] or context.new_id()",
    ),
    # The roll call would notice the loss too.
    edited(JournalRollCall, "hear", "not self._counts.hear(peer, message.flush_counts)", "False"),
    edited(JournalRollCall, "__init__", "True, WAIT_SECONDS", "False, 0.0"),
    edited(OpenJournal, "receive", "self.roll_call.skip_trimmed(message)", "pass"),
)
MUTANTS.add(
    "write directly before the end",
    _under("slow apply", "region cut off", dissolvers=1),
    f"the stream of|{_LOST_UPDATE}",
    edited(OwnedJournal, "_tick_open", "opened.writer.dissolve()", "opened.survivor = self.table.region"),
)
MUTANTS.add(
    "conflict without a barrier",
    _under("slow apply"),
    "a conflict with nothing",
    edited(JournalWriter, "applied", "index in lost and call.passed_barrier", "index in lost"),
)
MUTANTS.add(
    "commit what only this follower holds",
    _under("slow flush"),
    _LOST_ENTRY,
    edited(JournalVoter, "_infer_commit", "min(durable, core.durable)", "core.durable"),
)
