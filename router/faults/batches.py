"""Takes members out of a batch request, and returns them in its response as unprocessed or failed.

Fault injection (`injection.py`) uses this to fail part of a batch. A *member* is one key, write or statement. Its
*position* counts from 0 through all tables of the request.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import count
from typing import Any

import orjson

from trizone.api.members import RequestMember
from trizone.dynamo.errors import ApiError
from trizone.router.items.statement_errors import statement_error


def only(operation: str, body: dict[str, Any], wanted: Callable[[int], bool]) -> dict[str, Any]:
    """The request with the members at the wanted positions."""
    if operation == "BatchExecuteStatement":
        return body | {"Statements": [each for position, each in enumerate(body["Statements"]) if wanted(position)]}
    positions, reads = count(), operation == "BatchGetItem"
    parts = {}
    for name, part in body["RequestItems"].items():
        if kept := [each for each in (part["Keys"] if reads else part) if wanted(next(positions))]:
            parts[name] = part | {"Keys": kept} if reads else kept
    return body | {"RequestItems": parts}


def with_unprocessed(operation: str, response: bytes, left_out: dict[str, Any]) -> bytes:
    """The response to BatchGetItem or BatchWriteItem, with the members of the request `left_out`."""
    answer = orjson.loads(response)
    for name, part in left_out["RequestItems"].items():
        if operation == "BatchGetItem":
            answer["Responses"].setdefault(name, [])
            answer["UnprocessedKeys"].setdefault(name, part | {"Keys": []})["Keys"] += part["Keys"]
        else:
            answer["UnprocessedItems"].setdefault(name, []).extend(part)
    return orjson.dumps(answer)


def with_failed_statements(response: bytes, members: Sequence[RequestMember], errors: Mapping[int, ApiError]) -> bytes:
    """The response to BatchExecuteStatement, with the `errors` at their positions."""
    answer = orjson.loads(response)
    for position in sorted(errors):
        error = orjson.Fragment(statement_error(errors[position]))
        answer["Responses"].insert(position, {"Error": error, "TableName": members[position].table})
    return orjson.dumps(answer)
