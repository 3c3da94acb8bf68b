"""Reads requests and replies into the `Exchange`s of a check. Pure.

A check reruns an application's tests with faults, and compares the runs. An `Exchange` is its summary of one request
and its reply. A `RequestMember` is one item, or one range of items, that a request reads or writes.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from hashlib import blake2b
from itertools import islice
from typing import Any, Final, Literal

import orjson

from trizone.api.members import RequestMember
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import canonical_value
from trizone.router.introspection import DYNAMODB
from trizone.testing.check.model import PATHS_MAX, CallSite, Exchange, Origin, Values
from trizone.testing.check.request_shapes import TERM_SEPARATOR

FOUND_MAX: Final = 25
TEXT_MAX: Final = 40
EXPRESSION_MAX: Final = 300
_EXPRESSIONS: Final = ("KeyConditionExpression", "FilterExpression", "UpdateExpression", "ConditionExpression")
_PLACEHOLDER: Final = re.compile(r"[#:]\w+")
_TERM_END: Final = re.compile(r",(?![^()]*\))|(?<![#:\w])(?:AND|OR|(?=(?:SET|REMOVE|ADD|DELETE)\b))\b", re.IGNORECASE)
_ACTION: Final = re.compile(r"(?:SET|REMOVE|ADD|DELETE)\b", re.IGNORECASE)
_NUMBER_AS_DATA: Final = re.compile(r"^\d+$|\d(?:[-:./T ]?\d){3,}")
"""Matches a number or date in an attribute's name, as in the key of a map, which would differ from day to day."""
EXPRESSION_BYTES_MAX: Final = 4_096
"""DynamoDB refuses a longer expression."""
TERMS_MAX: Final = 2_000
"""How many characters of a site's terms are kept."""
_ONLY_EXISTS: Final = re.compile(r"(?:attribute_exists\s*\([^()]*\)|AND|[\s()])+", re.IGNORECASE)
_RANDOM_PART: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?=[a-f]*[0-9])[0-9a-f]{6,}")
"""Matches a UUID or a hexadecimal id, which would differ between runs."""
_LITERAL: Final = re.compile(r"'[^']*'|\b[0-9]+\b")
_USES_OLD_VALUE: Final = re.compile(r"\bADD\b|[-+\[]|=\s*[^:\s]", re.IGNORECASE)
"""Matches an update expression whose result may depend on the stored item."""
_REMOVES: Final = re.compile(r"\b(?:REMOVE|DELETE)\b", re.IGNORECASE)
_THROTTLING_CODES: Final = ("ThrottlingError", "ProvisionedThroughputExceeded", "RequestLimitExceeded")
_CONDITION_CODES: Final = frozenset(("ConditionalCheckFailed", "DuplicateItem"))
"""The codes of a failed condition. As the type of a whole request's error, they end with "Exception"."""

type KeyNames = Mapping[str, Sequence[str]]
"""By table, the names of its key attributes. Each global index has an empty entry under "table/index"."""


def members_of(operation: str, content: bytes) -> tuple[dict[str, Any], list[RequestMember]]:
    """Return a request's body and the items that it names. There are none if it is invalid or concerns no items."""
    spec = DYNAMODB.specs.get(operation)
    if spec is None or spec.members is None or operation == "SearchVectors":
        return {}, []
    try:
        body = orjson.loads(content)
        DYNAMODB.shapes[operation].validate(body)
        return body, spec.members(operation, body)
    except ApiError, ValueError, LookupError, TypeError, AttributeError:  # the router explains what is wrong
        return {}, []


def exchange_of(
    operation: str, body: dict[str, Any], members: list[RequestMember], names: KeyNames, origin: Origin | None
) -> Exchange:
    """Describe a request. Without an `origin`, its table, operation and expression stand in for its call site."""
    first = members[0]
    writes = any(each.writes for each in members)
    table = ", ".join(sorted({each.table for each in members}))
    expression = _expression(body)
    site: CallSite | None
    spelled_out = ""
    if origin is None or origin.is_unknown:
        site = CallSite(
            table=without_random_parts(table), operation=operation, expression=expression, terms=_terms(body)
        )
        spelled_out = _expression(body, spells_out=True)
    else:
        # An origin without a file marks a request of the test itself, which has no call site.
        site = CallSite(origin.file, origin.line, origin.function, operation=operation) if origin.file else None
    is_page = operation in ("Query", "Scan") or (operation == "ExecuteStatement" and not writes)
    group = DYNAMODB.specs[operation].group
    exchange = Exchange(
        site,
        origin or Origin(),
        operation,
        table,
        expression,
        digest=_digest(body | {"ClientRequestToken": None}),
        keys=[key_of(each, names) for each in members],
        group="page" if is_page else group,
        writes=writes,
        is_idempotent=writes and _is_idempotent(operation, body),
        limit=body.get("Limit", 0),
        is_filtered=not body.keys().isdisjoint(("FilterExpression", "QueryFilter", "ScanFilter")),
        has_whole_key=len(first.attributes) > 1 or first.attributes.keys() >= set(names.get(first.table, ())),
        condition=_condition(body) if writes else "",
        start=_digest(body.get("ExclusiveStartKey") or body.get("NextToken")),
        spelled_out=spelled_out,
    )
    if operation == "Query":
        exchange.sought = {name: _abbreviated(value["S"]) for name, value in first.attributes.items() if "S" in value}
    if not writes and group != "transaction" and body != consistent(operation, body):
        # The read is eventually consistent, so note the fault that can make it stale.
        exchange.lag = "stale-index" if f"{first.table}/{first.index_name}" in names else "stale-reads"
    return exchange


def key_of(member: RequestMember, names: KeyNames) -> str:
    """Return the member's key as "table/partition key's digest/sort key's digest/".

    The text ends before the first key attribute that the member lacks, so the text of a Query or Scan is a prefix of
    those of its items. A read of a global index gives just "table/".
    """
    parts = [member.table]
    is_global_index = f"{member.table}/{member.index_name}" in names
    key_names = () if is_global_index else names.get(member.table, ())
    for name in key_names:
        try:
            parts.append(_digest(canonical_value(member.attributes[name])))
        except KeyError, ApiError:
            break
    return "".join(f"{part}/" for part in parts)


def consistent(operation: str, body: dict[str, Any]) -> dict[str, Any]:
    """Return the read as a strongly consistent one."""
    strong = {"ConsistentRead": True}
    if operation == "BatchGetItem":
        return body | {"RequestItems": {name: part | strong for name, part in body["RequestItems"].items()}}
    if operation == "BatchExecuteStatement":
        return body | {"Statements": [each | strong for each in body["Statements"]]}
    return body | strong


def note_reply(exchange: Exchange, status: int, content: bytes, names: KeyNames) -> None:
    """Record the reply in the exchange. Status 0 means that the reply was lost."""
    reply = orjson.loads(content) if content else {}
    if status != 200:
        exchange.error = reply.get("__type", "").rpartition("#")[2]
        reasons = [each.get("Code") for each in reply.get("CancellationReasons", ())]
        codes = [exchange.error.removesuffix("Exception"), *reasons]
        exchange.is_condition_failed = not _CONDITION_CODES.isdisjoint(codes)
        return
    exchange.rows = reply.get("ScannedCount", len(reply.get("Items", ())))
    items = reply.get("Items", [])[:FOUND_MAX]
    exchange.found = [key_of(RequestMember(exchange.table, item), names) for item in items]
    exchange.next = _digest(reply.get("NextToken") or reply.get("LastEvaluatedKey")) if exchange.group == "page" else ""
    exchange.old_item = _digest(reply.get("Attributes"))
    if left := reply.get("UnprocessedItems") or reply.get("UnprocessedKeys"):
        members = members_of(exchange.operation, orjson.dumps({"RequestItems": left}))[1]
        exchange.left = [key_of(each, names) for each in members]
    if exchange.operation == "BatchExecuteStatement":
        codes = [each.get("Error", {}).get("Code") for each in reply["Responses"]]
        exchange.left = [key for key, code in zip(exchange.keys, codes, strict=True) if code in _THROTTLING_CODES]
        exchange.is_condition_failed = not _CONDITION_CODES.isdisjoint(codes)


def items_in_request(exchange: Exchange, members: list[RequestMember]) -> dict[str, Values]:
    """Return the items of a put, a delete or a batch of them, by key. A deleted item is just its key."""
    pairs = zip(exchange.keys, members, strict=True)
    return {key: values_of(member.attributes) for key, member in pairs if key not in exchange.left}


def values_of(item: Mapping[str, Any]) -> Values:
    """Return an item's values by path. The size of a list, map or set has the path "name.length"."""
    return dict(islice(_leaves("", sorted(item.items())), PATHS_MAX))


def _leaves(prefix: str, members: Sequence[tuple[object, Any]]) -> Iterator[tuple[str, str]]:
    """Yield the path and text of each scalar or set among these attribute values. Long texts are abbreviated."""
    for name, value in members:
        ((type_, content),) = value.items()
        if isinstance(content, list | dict):
            yield f"{prefix}{name}.length", str(len(content))
        if type_ == "L":
            yield from _leaves(f"{prefix}{name}.", list(enumerate(content)))
        elif type_ == "M":
            yield from _leaves(f"{prefix}{name}.", sorted(content.items()))
        else:
            text = str(sorted(content) if isinstance(content, list) else content)
            yield f"{prefix}{name}", _abbreviated(text)


def _abbreviated(text: str) -> str:
    return text if len(text) <= TEXT_MAX else f"{text[:20]}…{_digest(text)}"


def without_random_parts(text: str) -> str:
    """Replace the ids in a name, which differ between runs, with "*"."""
    return _RANDOM_PART.sub("*", text)


def actions_of(body: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the actions of a transaction, or the statements of a batch, or else just the request."""
    actions = [action for each in body.get("TransactItems", ()) for action in each.values()]
    return actions or body.get("Statements") or body.get("TransactStatements") or [body]


def _condition(body: dict[str, Any]) -> Literal["", "exists", "other"]:
    """Classify a write's conditions. A PartiQL statement counts as having one."""
    actions = actions_of(body)
    if any("Expected" in each or "Statement" in each for each in actions):
        return "other"
    conditions = [each["ConditionExpression"] for each in actions if "ConditionExpression" in each]
    if not conditions:
        return ""
    return "exists" if all(map(_ONLY_EXISTS.fullmatch, conditions)) else "other"


def _digest(value: object) -> str:
    return blake2b(orjson.dumps(value, option=orjson.OPT_SORT_KEYS), digest_size=8).hexdigest() if value else ""


def _expression(body: dict[str, Any], *, spells_out: bool = False) -> str:
    """Return the request's index, expressions and statements, without values or placeholders that look random."""
    parts = [f"index {body['IndexName']}"] if "IndexName" in body else []
    for each in actions_of(body):
        texts = (_spelled_out(each[name], each) if spells_out else each[name] for name in _EXPRESSIONS if name in each)
        parts += map(without_random_parts, texts)
        if "Statement" in each:
            parts.append(_without_literals(each["Statement"]))
    text = "; ".join(dict.fromkeys(parts))[:EXPRESSION_MAX]
    return " ".join(text.split())


def _without_literals(statement: str) -> str:
    return _LITERAL.sub("?", without_random_parts(statement))


def _spelled_out(expression: str, action: dict[str, Any], value: str = "") -> str:
    """Replace the placeholders of names with those names, and the placeholders of values with any `value`."""
    names = action.get("ExpressionAttributeNames") or {}

    def meaning(placeholder: re.Match[str]) -> str:
        if placeholder[0] not in names:
            return value or placeholder[0]
        return _NUMBER_AS_DATA.sub("*", without_random_parts(names[placeholder[0]]))

    return _PLACEHOLDER.sub(meaning, expression)


def _terms(body: dict[str, Any]) -> str:
    """Return what the request's expressions say, whatever their placeholders and the order of their terms.

    Builders number their placeholders, and often take the order from a hash table.
    """
    terms = {f"index {body['IndexName']}"} if "IndexName" in body else set()
    reads = [each for each in body.get("RequestItems", {}).values() if isinstance(each, dict)]
    for action in (*actions_of(body), *reads):
        if "Statement" in action:
            terms.add(_without_literals(action["Statement"]))
        for name in (*_EXPRESSIONS, "ProjectionExpression"):
            terms.update(_spelled_out(each, action, "?") for each in _split(action.get(name) or "", name))
    texts = {" ".join(without_random_parts(each).split()) for each in terms}
    return TERM_SEPARATOR.join(sorted(texts))[:TERMS_MAX]


def _split(expression: str, name: str) -> Iterator[str]:
    """Yield an expression's comparisons, actions or paths, each after a word for its clause, and without grouping."""
    clause = name.removesuffix("Expression").lower()
    for part in _TERM_END.split(expression[:EXPRESSION_BYTES_MAX]):
        term = part.strip()
        if action := _ACTION.match(term):
            clause, term = action[0].upper(), term[action.end() :]
        if term := re.sub(r"[()]", " ", term).strip():
            yield f"{clause} {term}"


def _is_idempotent(operation: str, body: dict[str, Any]) -> bool:
    """Return whether repeating the write is sure to change neither its effect nor its reply."""
    if operation not in ("PutItem", "DeleteItem", "UpdateItem", "BatchWriteItem"):
        return False
    update = body.get("UpdateExpression", "")
    condition = _condition(body)
    may_remove = not update or _REMOVES.search(update) or re.search(r"[.\[]", body.get("ConditionExpression", ""))
    keeps_its_condition = condition == "exists" and not may_remove  # SET can remove only a nested attribute
    is_plain = "AttributeUpdates" not in body and (not condition or keeps_its_condition)
    returns_old = body.get("ReturnValues", "").endswith("_OLD")
    return is_plain and not returns_old and not _USES_OLD_VALUE.search(update)
