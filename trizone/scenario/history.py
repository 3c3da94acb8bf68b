"""Interprets the requests recorded from a scenario's program, and groups retries with their first attempts.

A *call* is a request, or one member of a batch. It stays open after a retryable failure, and the next equal one is its
retry. This recognizes the retries of every SDK and those of the program's own loops.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

import orjson

from trizone.api.partiql.parse import parse
from trizone.api.partiql.statements import source_of
from trizone.api.table_names import table_name

type Outcome = Literal["done", "refused", "retryable", "unknown"]
"""`refused` is a final answer, such as a failed condition. After `unknown`, a write may have been applied."""

NO_REPLY = "no reply"
_RETRYABLE = (
    "Throttling",
    "ProvisionedThroughputExceeded",
    "RequestLimitExceeded",
    "TransactionConflict",
    "ReplicatedWriteConflict",
)
_UNKNOWN = (NO_REPLY, "InternalServerError", "ServiceUnavailable", "TransactionInProgress")
_WRITES = frozenset({"PutItem", "UpdateItem", "DeleteItem", "TransactWriteItems"})
_READS = frozenset({"GetItem", "Query", "Scan", "TransactGetItems", "GetRecords"})


class CallAttempt(NamedTuple):
    """One attempt at a call. A batch member has the operation and request of its single form."""

    began: float
    ended: float
    operation: str
    request: dict[str, Any]
    outcome: Outcome

    @property
    def failed(self) -> bool:
        """Whether the call needs a retry."""
        return self.outcome in ("retryable", "unknown")

    @property
    def statements(self) -> list[str]:
        """The request's PartiQL statements, if any."""
        return [
            str(each["Statement"])
            for each in self.request.get("TransactStatements", [self.request])
            if "Statement" in each
        ]

    @property
    def access(self) -> Literal["read", "write", "other"]:
        """Whether the request reads items, writes items, or does neither."""
        if statements := self.statements:
            return "read" if statements[0].lstrip().upper().startswith("SELECT") else "write"
        if self.operation in _WRITES:
            return "write"
        return "read" if self.operation in _READS else "other"

    @property
    def changed_tables(self) -> set[str]:
        """The tables that it creates, or whose items it writes."""
        if self.access != "write" and self.operation != "CreateTable":
            return set()
        if self.statements:
            return {table_name(source_of(parse(text).statement).table) for text in self.statements}
        actions = self.request.get("TransactItems", [{self.operation: self.request}])
        parts = (part for action in actions for kind, part in action.items() if part and kind != "ConditionCheck")
        return {table_name(part["TableName"]) for part in parts}


@dataclass(slots=True)
class SeenRequest:
    """One HTTP request. `error` is empty after a complete success. `calls_of` sets `retry`."""

    began: float
    ended: float
    error: str
    attempts: list[CallAttempt] = field(default_factory=list)
    retry: bool = False


def seen(began: float, ended: float, operation: str, body: bytes, reply: bytes | None) -> SeenRequest:
    """Interpret one HTTP request and its reply. `reply` is None if the client got none."""
    response = _object(reply or b"")
    error = NO_REPLY if reply is None else str(response.get("__type", "")).rpartition("#")[2]
    # A cancelled transaction has a code for each action. One final refusal among them makes a retry pointless.
    codes = [each["Code"] for each in response.get("CancellationReasons", ()) if each["Code"] != "None"]
    outcomes = {_outcome(code) for code in codes or [error]}
    outcome = "refused" if "refused" in outcomes else outcomes.pop()
    if (operation, error) == ("GetRecords", "LimitExceededException"):
        outcome = "retryable"
    if error in ("SerializationException", "ValidationException", "UnknownOperationException"):
        return SeenRequest(began, ended, error)  # the body may have any form
    try:
        attempts = [CallAttempt(began, ended, *each) for each in _members(operation, _object(body), response, outcome)]
    except LookupError, TypeError, AttributeError:  # malformed, and the client left before it was refused
        attempts = []
    partly = "partly unprocessed" if any(each.failed for each in attempts) else ""
    return SeenRequest(began, ended, error or partly, attempts)


def _object(text: bytes) -> dict[str, Any]:
    """Parse a JSON object. Return an empty one for any other input."""
    try:
        value = orjson.loads(text)
    except orjson.JSONDecodeError:
        return {}
    return value if isinstance(value, dict) else {}


def _outcome(error: str) -> Outcome:
    if error.startswith(_UNKNOWN):
        return "unknown"
    if error.startswith(_RETRYABLE):
        return "retryable"
    return "refused" if error else "done"


def _members(
    operation: str, request: dict[str, Any], response: dict[str, Any], outcome: Outcome
) -> Iterator[tuple[str, dict[str, Any], Outcome]]:
    """Yield the operation, request and outcome of each member of a batch, or of a single request itself."""
    match operation:
        case "BatchWriteItem":
            for table, members in request["RequestItems"].items():
                left = response.get("UnprocessedItems", {}).get(table, ())
                for member in members:
                    kind = "Put" if member.get("PutRequest") else "Delete"
                    single = {"TableName": table_name(table), **member[f"{kind}Request"]}
                    yield f"{kind}Item", single, "retryable" if member in left else outcome
        case "BatchGetItem":
            for table, part in request["RequestItems"].items():
                left = response.get("UnprocessedKeys", {}).get(table, {}).get("Keys", ())
                for key in part["Keys"]:
                    yield "GetItem", {"TableName": table, "Key": key}, "retryable" if key in left else outcome
        case "BatchExecuteStatement" if outcome == "done":
            for statement, result in zip(request["Statements"], response["Responses"], strict=True):
                yield "ExecuteStatement", statement, _outcome(result.get("Error", {}).get("Code", ""))
        case "BatchExecuteStatement":
            yield from (("ExecuteStatement", statement, outcome) for statement in request["Statements"])
        case _:
            yield operation, request, outcome


def calls_of(requests: Iterable[SeenRequest]) -> list[list[CallAttempt]]:
    """Group the attempts into calls, and set `retry` on the requests that repeat an earlier attempt."""
    calls: list[list[CallAttempt]] = []
    open_calls: dict[bytes, list[list[CallAttempt]]] = {}
    for request in sorted(requests, key=lambda each: each.began):
        request.retry = False
        for attempt in request.attempts:
            # A program's own retry of a transaction gets a new token from its SDK.
            content = (attempt.operation, attempt.request | {"ClientRequestToken": None})
            waiting = open_calls.setdefault(orjson.dumps(content, option=orjson.OPT_SORT_KEYS), [])
            # A retry must begin after the previous attempt has ended. That is not required after an unknown outcome,
            # because the client may have timed out and retried before the proxy recorded the end.
            call = next(
                (each for each in waiting if each[-1].outcome == "unknown" or each[-1].ended <= attempt.began), None
            )
            if call is None:
                call = []
                calls.append(call)
            else:
                waiting.remove(call)
                request.retry = True
            call.append(attempt)
            if attempt.failed:
                waiting.append(call)
    return calls
