"""Records what the application's writes do to their items, and makes a rival's write, for the search for races.

An `Exchange` is a recorded request, and a `RequestMember` is one of the items that it names. A missing item is an empty
dictionary.
"""

import re
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, Final

import orjson

from trizone.api.http.messages import HttpRequest
from trizone.api.members import RequestMember
from trizone.dynamo.values import AttributeValue, Item
from trizone.testing.check.model import Exchange, ItemEffect, RivalWrite, SourceLine
from trizone.testing.check.recording.exchanges import actions_of, key_of, values_of, without_random_parts
from trizone.testing.check.recording.made_up import after_rival, is_undone
from trizone.testing.check.recording.observed_cluster import ObservedCluster

SAMPLE_WRITES: Final = 5
"""How many writes with one stack are recorded in a test's first run."""
SAMPLE_ITEMS: Final = 5
"""How many items of each such write are recorded."""
VALUE_BYTES_MAX: Final = 4_000
_CONSTANT_PART: Final = re.compile(r"[A-Za-z_]+[#:]|#?[A-Z_]{3,}$")
_NAME: Final = re.compile(r"(?<![:\w])#?\w+")


class EffectRecorder:
    """The recorder for one run of a test. A first run needs only a sample of the writes."""

    def __init__(self, *, is_sample: bool) -> None:
        self._is_sample = is_sample
        self._writes = Counter[tuple[SourceLine, ...]]()
        self._undoes_rival: dict[str, Callable[[Item], bool]] = {}  # by the key of the rival's item

    @asynccontextmanager
    async def recording(
        self, cluster: ObservedCluster, body: dict[str, Any], exchange: Exchange, members: list[RequestMember]
    ) -> AsyncIterator[None]:
        """Read a write's items before and after the block that serves it, and set `exchange.effects`."""
        members = self._members_to_record(exchange, members)
        if not members:
            yield
            return
        before = await cluster.read_items(members)
        yield
        if exchange.error:
            return
        after = await cluster.read_items(members)
        actions = actions_of(body)
        for position, member in enumerate(members):
            action = actions[position] if position < len(actions) else body
            if "TransactItems" in body and "ConditionCheck" in body["TransactItems"][position]:
                continue
            key = exchange.keys[position]
            key_names = cluster.key_names.get(member.table, ())
            effect = _effect(key, member, key_names, action, before[position], after[position])
            effect.undoes_rival = key in self._undoes_rival and self._undoes_rival[key](after[position])
            exchange.effects.append(effect)

    def _members_to_record(self, exchange: Exchange, members: list[RequestMember]) -> list[RequestMember]:
        if exchange.site is None or not exchange.writes:
            return []
        if not self._is_sample:
            return members
        self._writes[exchange.stack] += 1
        # In a test's own cluster, a read could use up a fault that the test has set.
        return [] if exchange.origin.port or self._writes[exchange.stack] > SAMPLE_WRITES else members[:SAMPLE_ITEMS]

    async def write_as_rival(
        self,
        cluster: ObservedCluster,
        request: HttpRequest,
        exchange: Exchange,
        members: list[RequestMember],
        rival: RivalWrite,
    ) -> None:
        """Make the rival's write to an item of the request. Clear `exchange.fault` if that changes nothing."""
        if exchange.group == "page":
            answer = await cluster.send(request)  # keys may be random, so only the page itself tells the item
            items = orjson.loads(answer.body).get("Items", ()) if answer.status == 200 else ()
            members = [RequestMember(exchange.table, item) for item in items]
        if rival.position < len(members):
            member = members[rival.position]
            (before,) = await cluster.read_items([member])
            await cluster.store(member, after_rival(before, rival))
            (left,) = await cluster.read_items([member])
            if left != before:
                self._undoes_rival[key_of(member, cluster.key_names)] = partial(is_undone, rival, before, left)
                return
        exchange.fault = ""


def _effect(
    key: str, member: RequestMember, key_names: Sequence[str], action: dict[str, Any], before: Item, after: Item
) -> ItemEffect:
    """Describe how an action of a request has changed its item."""
    constants = (_CONSTANT_PART.match(member.attributes.get(name, {}).get("S", "")) for name in key_names)
    entity = " ".join((without_random_parts(member.table), *(each[0] if each else "*" for each in constants)))
    changes = {}
    if before and after:
        changed = [name for name in sorted(before | after) if before.get(name) != after.get(name)]
        changes = {name: [_as_json(after.get(name)), _as_json(before.get(name))] for name in changed}
    names = sorted(before.keys() - key_names)
    is_put = "Item" in action or "RequestItems" in action
    assigned = None if is_put else _words(action, "UpdateExpression", legacy="AttributeUpdates")
    conditioned = _words(action, "ConditionExpression", legacy="Expected")
    return ItemEffect(key, entity, names, values_of(before), values_of(after), changes, assigned, conditioned)


def _as_json(value: AttributeValue | None) -> str:
    text = orjson.dumps(value) if value else b""
    return text.decode() if len(text) <= VALUE_BYTES_MAX else ""


def _words(action: dict[str, Any], expression: str, legacy: str) -> list[str]:
    """Return the words of an expression, of its legacy form or of a statement. They include its attributes' names."""
    aliases = action.get("ExpressionAttributeNames", {})
    words = _NAME.findall(action.get(expression) or action.get("Statement", ""))
    return [*(aliases.get(each, each) for each in words), *action.get(legacy, ())]
