"""Builds and parses the names and ARNs of stacks and change sets. Pure.

A change set's ARN ends in its stack's name, so that a request can be authorized without looking the change set up.
"""

import re
from typing import Any, Final

from trizone.dynamo.errors import validation

NAME: Final = "[a-zA-Z][-a-zA-Z0-9]{0,127}"


def arn(region: str, account_id: str, *parts: str) -> str:
    """Return the ARN whose `parts` are `stack/NAME/UUID` or `changeSet/NAME/UUID/STACK`."""
    return f"arn:aws:cloudformation:{region}:{account_id}:{'/'.join(parts)}"


def name_in(given: str) -> str:
    """The name in a stack's or change set's name or ARN."""
    return given.partition("/")[2].partition("/")[0] if given.startswith("arn:") else given


def stack_name(body: dict[str, Any]) -> str:
    """The name of the stack that a request concerns, or ""."""
    if "StackName" in body:
        return name_in(body["StackName"])
    change_set: str = body.get("ChangeSetName", "")
    return change_set.rpartition("/")[2] if change_set.startswith("arn:") else ""


def is_name(name: str) -> bool:
    """Whether a stack or change set can have it."""
    return re.fullmatch(NAME, name) is not None


def check_new(name: str, member: str) -> None:
    """Raise ApiError if the name of a new stack or change set is invalid. `member` is for the message."""
    if not is_name(name):
        raise validation(
            f"1 validation error detected: Value '{name}' at '{member}' failed to satisfy constraint: "
            f"Member must satisfy regular expression pattern: {NAME}"
        )
