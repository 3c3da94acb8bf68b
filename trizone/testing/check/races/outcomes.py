"""Judges a race by comparing a run in which two calls overlap with one in which they take turns. Pure.

The *first* call is the test's own, and is paused at the request `hit`. The *second* call runs meanwhile, so it writes
before the first does. In the overlapping run `hit` is a write, and in the serial run it is the call's first request.
The second call meets the same data in both runs, so whatever it writes differently is random, and is ignored.

Many differences do no harm, such as a second delete, or a derived value. So only these confirm a race: more items, an
item that both calls believe to have created, a lost change to the item that was read, and a deleted item's return.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from trizone.testing.check.case import ARGUMENTS
from trizone.testing.check.model import (
    Ending,
    Exchange,
    ItemEffect,
    RaceSymptom,
    RecordedRun,
    RivalWrite,
    SiteVerdict,
    SourceLine,
    is_time,
    joint_depth,
    position_of,
)
from trizone.testing.check.races.windows import RaceWindow, items_read, windows_of

STEPS_MAX: Final = 12
LOST_UPDATE: Final = "an update is lost"
_TITLES: Final[Mapping[RaceSymptom, str]] = {
    "lost-update": LOST_UPDATE,
    "passed-limit": "two calls pass a check that admits one",
    "duplicate": "overlapping calls store a duplicate",
    "created-twice": "two calls create the same item",
    "other-value": "overlapping calls store another value",
    "other-answer": "two calls pass the same check",
}
_BOOKKEEPING: Final = re.compile(r"history|audit|version|revision|^prev|^old|etag", re.IGNORECASE)
_OUTCOME: Final = re.compile(r"status|error|outcome", re.IGNORECASE)
_ADDED_CALL: Final = "makes call A, and the check has added B with the same arguments."


class TwoCalls(NamedTuple):
    """The requests of both calls in one run. With a rival's write instead of a second call, `second` is empty."""

    run: RecordedRun
    hit: Exchange
    first: list[Exchange]
    second: list[Exchange]

    @classmethod
    def of(cls, run: RecordedRun) -> TwoCalls | None:
        """Return the calls, or None if the trial has missed its request."""
        hit = next((each for each in run.exchanges if each.fault), None)
        if hit is None:
            return None
        first = [each for each in run.exchanges if each.origin.call == hit.origin.call]
        return cls(run, hit, first, [each for each in run.exchanges if each.origin.is_second_call])

    @property
    def window(self) -> RaceWindow | None:
        """The window that ends with `hit`, if that is a write."""
        return next((each for each in windows_of(self.first) if each.write is self.hit), None)

    @property
    def is_repeatable(self) -> bool:
        """Whether the second call has come as far as the first, or was stopped by a lock or by DynamoDB's data."""
        if self.run.second_call == "blocked" or any(each.writes for each in self.second):
            return True
        if not self.second:
            return False
        _, ending = self.endings()
        return ending is None or not ending.is_error

    @property
    def is_protected(self) -> bool:
        """Whether something has kept one call from its write: a lock the second, or a condition the first."""
        if self.run.second_call != "ended" or self.hit.error or not _writes_from(self.second, self.hit.stack):
            return True
        later = self.run.exchanges[position_of(self.run, self.hit) :]
        return any(each.is_condition_failed and each.origin.call == self.hit.origin.call for each in later)

    @property
    def write_stacks(self) -> list[tuple[SourceLine, ...]]:
        """The stacks of the first call's successful writes."""
        return [each.stack for each in self.first if each.writes and not each.error]

    @property
    def undoes_rival(self) -> bool:
        """Whether the first call has ended with the rival's write undone."""
        return any(each.undoes_rival for each in _final_effects(self.first))

    @property
    def added_items(self) -> int:
        """How many more items there are after both calls than before."""
        effects = [effect for each in (*self.first, *self.second) for effect in each.effects]
        return sum(bool(each.after) - bool(each.before) for each in effects)

    def effect_of_second(self, key: str) -> ItemEffect | None:
        """Return what the second call has done to the item at the line of `hit`."""
        writes = _writes_from(self.second, self.hit.stack)
        return next((effect for each in writes for effect in each.effects if effect.key == key), None)

    def endings(self) -> tuple[Ending | None, Ending | None]:
        """Return how the first and the second call have ended. The second lacks any middleware around the first."""
        second = self.run.endings.get(self.second[0].origin.request) or [None]
        for each in self.first:
            functions = [(line.file, line.function) for line in reversed(each.stack)]
            entry = self.second[0].stack[-1]
            endings = self.run.endings.get(each.origin.request, [])
            if (entry.file, entry.function) in functions and len(endings) == len(functions):
                return endings[functions.index((entry.file, entry.function))], second[0]
        return None, second[0]


class _Difference(NamedTuple):
    """A stored value that overlapping calls leave otherwise than calls in turn."""

    key: str
    path: str
    overlapping: str
    in_turn: str
    is_lost: bool
    """Whether both overlapping calls have made the same change, so that only one counts."""

    def __str__(self) -> str:
        name = f"the size of {self.path.removesuffix('.length')}" if self.path.endswith(".length") else self.path
        return f"left {name} at {self.overlapping}. In turn, the calls leave it at {self.in_turn}."


def judge_second_call(window: RaceWindow, overlapping: TwoCalls, serial: TwoCalls) -> SiteVerdict | None:
    """Return what the overlap of two equal calls has caused, or None if it has made no difference."""

    def verdict(symptom: RaceSymptom, code: str, *, is_confirmed: bool, advice: str = "") -> SiteVerdict:
        dynamodb = "served a second call between this call's read and its write."
        found = SiteVerdict(is_confirmed, _TITLES[symptom], dynamodb, code, _ADDED_CALL)
        return found._replace(advice=advice, steps=_steps(overlapping), symptom=symptom)

    if serial.run.second_call != "ended" or not _writes_from(serial.second, window.write.stack):
        return None
    differences = list(_differences(overlapping, serial))
    were_read = {key for each in overlapping.first if not each.writes for key in items_read(each)}
    for each in differences:
        effect = overlapping.effect_of_second(each.key)
        if effect and each.key in were_read and not _is_bookkeeping(each.path, effect):
            if each.is_lost:
                return verdict("lost-update", str(each), is_confirmed=True)
            if _is_number(each.in_turn) and not _writes_from(serial.first, window.write.stack):
                return verdict("passed-limit", str(each), is_confirmed=True)
    if not window.is_first or all(each.stack != window.read.stack for each in serial.first):
        return None

    surplus = overlapping.added_items - serial.added_items
    if surplus > 0 and _has_created_more(overlapping, serial):
        code = f"stored {surplus} more {'item' if surplus == 1 else 'items'} than two calls in turn do."
        return verdict("duplicate", code, is_confirmed=True, advice="check-then-write")
    effect = overlapping.effect_of_second(window.key)
    is_created_twice = effect is not None and not effect.before and bool(effect.after)
    writes_in_turn = bool(_writes_from(serial.first, window.write.stack))
    has_other_answer = not writes_in_turn and _has_other_answer(overlapping, serial)
    has_other_key = writes_in_turn and surplus < 0 and not _rewrites_a_new_item(serial, window)
    if is_created_twice and (has_other_answer or has_other_key):
        in_turn = "creates another item" if writes_in_turn else "answers differently"
        code = f"created the item in both calls, so that one replaced the other. In turn, the later call {in_turn}."
        return verdict("created-twice", code, is_confirmed=True, advice="check-then-write")
    if elsewhere := [each for each in differences if each.key not in were_read or each.key in window.write.keys]:
        return verdict("other-value", str(elsewhere[0]), is_confirmed=False)
    if has_other_answer:
        code = "stored the same as two calls in turn, but gave the later one another answer."
        return verdict("other-answer", code, is_confirmed=False)
    return None


def judge_rival_write(rival: RivalWrite, overlapping: TwoCalls, serial: TwoCalls) -> SiteVerdict | None:
    """Judge a rival's write in the window. The call has left that write alone when it came first, in `serial`."""
    if not overlapping.undoes_rival:
        return None
    writes_in_turn = bool(_writes_from(serial.first, overlapping.hit.stack))
    if rival.action == "delete":
        title = "a deleted item comes back"
        action = "deletes the item"
        code = "wrote the item back. If the delete comes first, the item stays deleted."
        is_confirmed = not (serial.write_stacks or rival.is_conditional)
    elif rival.action == "member":
        if not writes_in_turn:
            return None  # it may have refused the made-up member
        title = LOST_UPDATE
        action = f"adds a member to {rival.attribute}"
        code = f"wrote {rival.attribute} back without that member. If B comes first, the member stays."
        is_confirmed = not any(_is_bookkeeping(rival.attribute, each) for each in overlapping.hit.effects)
    else:
        title = LOST_UPDATE
        action = f"changes {rival.attribute}"
        code = f"wrote the old {rival.attribute} back. If B comes first, its change stays."
        is_confirmed = not any(map(is_time, rival.values))
    dynamodb = "served another client's write between this call's read and its write."
    author = f"{rival.author} does" if rival.author else "the same call would with other arguments"
    effect = f"makes call A. The check has added B, which writes as {author}."
    steps = _steps(overlapping, rival_step=f"B  {rival.author or 'another call'}  {action}")
    advice = "deleted-item" if rival.action == "delete" else ""
    return SiteVerdict(is_confirmed, title, dynamodb, code, effect, advice=advice, steps=steps)


def judge_failed_write(calls: TwoCalls, refused: tuple[SourceLine, ...]) -> SiteVerdict | None:
    """Judge whether a retry, the first call, makes up for the write that was refused to the second."""
    if calls.run.second_call != "ended" or not any(each.before != each.after for each in _final_effects(calls.second)):
        return None
    _, failed = calls.endings()
    if failed is None or not failed.is_error or calls.write_stacks or _writes_from(calls.second, refused):
        return None  # code that swallows the error has chosen to
    dynamodb = "throttled this write, after an earlier write of the same call had succeeded."
    code = "failed. When the call was repeated, it saw the earlier write, and never made this one."
    effect = "makes the call that served as the retry."
    return SiteVerdict(False, "a retry skips a write that has failed", dynamodb, code, effect, advice="failed-write")


def _writes_from(call: list[Exchange], stack: Sequence[SourceLine]) -> list[Exchange]:
    """Return the call's successful writes with this stack, or with its inner part."""
    return [each for each in call if each.writes and not each.error and each.stack == stack[: len(each.stack)]]


def _final_effects(exchanges: list[Exchange]) -> list[ItemEffect]:
    """Return the last effect on each item, in the order in which the items were first written."""
    return list({effect.key: effect for each in exchanges for effect in each.effects}.values())


def _rewrites_a_new_item(calls: TwoCalls, window: RaceWindow) -> bool:
    """Return whether the first call has rewritten what the second had created in the window, as an upsert does."""
    effects = (effect for each in _writes_from(calls.second, window.write.stack) for effect in each.effects)
    created = {each.key for each in effects if not each.before}
    return any(each.key in created for each in _final_effects(_writes_from(calls.first, window.write.stack)))


def _has_created_more(overlapping: TwoCalls, serial: TwoCalls) -> bool:
    """Return whether a surplus of items comes from the first call's decisions, and not from a time in their keys."""
    if not any(each.after and not each.before for each in _final_effects(overlapping.first)):
        return False

    def deletes(calls: TwoCalls) -> int:
        return sum(bool(each.before and not each.after) for each in _final_effects(calls.first))

    return overlapping.write_stacks != serial.write_stacks or deletes(overlapping) != deletes(serial)


def _differences(overlapping: TwoCalls, serial: TwoCalls) -> Iterator[_Difference]:
    """Yield the values that differ at the end, in the items that the second call has written.

    Keys may be random, so the items of both runs are paired by their order.
    """
    ends = {each.key: each.after for each in _final_effects(_in_order(overlapping))}
    serial_ends = {each.key: each.after for each in _final_effects(_in_order(serial))}
    for effect, serial_effect in zip(_final_effects(overlapping.second), _final_effects(serial.second), strict=False):
        for path, value in effect.after.items():
            end = ends[effect.key].get(path)
            serial_end = serial_ends[serial_effect.key].get(path)
            is_steady = value == serial_effect.after.get(path) and not is_time(value)
            if is_steady and end is not None and serial_end is not None and end != serial_end:
                yield _Difference(effect.key, path, end, serial_end, is_lost=end == value != effect.before.get(path))


def _in_order(calls: TwoCalls) -> list[Exchange]:
    """Return the requests of both calls in the order in which they were served."""
    first = calls.hit.origin.call
    return [each for each in calls.run.exchanges if each.origin.is_second_call or each.origin.call == first]


def _is_bookkeeping(path: str, effect: ItemEffect) -> bool:
    """Return whether a value, such as a history or a version, only records the write's change of another."""
    name = path.partition(".")[0]
    others = [values for other, values in effect.changes.items() if other != name and not is_time(values[0])]
    return bool(_BOOKKEEPING.search(name)) and (bool(others) or not effect.before)


def _is_number(text: str) -> bool:
    return text.removeprefix("-").replace(".", "", 1).isdigit()


def _has_other_answer(overlapping: TwoCalls, serial: TwoCalls) -> bool:
    """Return whether the first call agrees in one run and refuses in the other, or gets an id that is not stored."""
    first, second = overlapping.endings()
    serial_first, serial_second = serial.endings()
    if first is None or second is None or serial_first is None or serial_second is None:
        return False
    for path, text in second.result.items():
        is_shared_in_turn = serial_first.result.get(path) == serial_second.result.get(path)
        is_stored = any(text.strip("'") in each.after.values() for each in _final_effects(overlapping.second))
        if is_shared_in_turn and is_stored and first.result.get(path) != text and not is_time(text):
            return True
    if _answer(second) != _answer(serial_second):
        return first.has_raised != serial_first.has_raised or _is_empty(first) != _is_empty(serial_first)
    return _answer(first) != _answer(serial_first)


def _is_empty(ending: Ending) -> bool:
    return all(path.startswith(ARGUMENTS) for path in ending.result)


def _answer(ending: Ending) -> tuple[object, ...]:
    """Reduce a call's result to what says whether it has agreed: an error, a flag, a status or a single word."""
    signs = set()
    for path, text in ending.result.items():
        is_word = path == "result" and text.startswith("'") and not is_time(text)
        if (
            path.count(".") <= 1
            and "cache" not in path.lower()
            and (text == "True" or is_word or _OUTCOME.search(path))
        ):
            signs.add((path, text.removeprefix("Decimal('").removesuffix("')")))  # boto3 reads any number as that
    return ending.has_raised, _is_empty(ending), signs


def _steps(calls: TwoCalls, rival_step: str = "") -> tuple[str, ...]:
    """Describe the requests in their order, as A for the first call and B for the other."""
    window = calls.window
    exchanges = _in_order(calls)
    if window and len(exchanges) > STEPS_MAX:
        exchanges = [each for each in exchanges if window.key.startswith(tuple(each.keys))]
    depth = joint_depth(calls.hit, window.read) if window else 0
    joint = calls.hit.stack[depth]
    steps = []
    for each in exchanges:
        in_joint = (line for line in each.stack if (line.file, line.function) == (joint.file, joint.function))
        file, line, _ = next(in_joint, each.stack[0])
        if rival_step and each is calls.hit:
            steps.append(rival_step)
        steps.append(f"{'B' if each.origin.is_second_call else 'A'}  {file}:{line}  {each.operation} on {each.table}")
    return tuple(dict.fromkeys(steps))[:STEPS_MAX]
