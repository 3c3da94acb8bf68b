"""Defines the stored records of CloudFormation stacks and change sets. Times are seconds since the epoch. Pure.

A resource's *logical id* is its name in the template, and its *physical id* its name in the cluster. Its *fixed id*,
such as a TableId, tells it from a later resource of the same name. A *provider* implements one type of resource.
"""

import re
from collections.abc import Callable
from typing import Any, Final, Literal

import msgspec

from trizone.formats.templates.kinds import GLOBAL_TABLE, TABLE

type Definition = dict[str, Any]
"""A resource's properties in its provider's canonical form."""

TABLE_TYPES: Final = (TABLE, GLOBAL_TABLE)
STACK_TYPE: Final = "AWS::CloudFormation::Stack"
MASK: Final = "****"
"""What replaces the value of a NoEcho parameter in any text that callers see."""
_SHORT_SECRET_LENGTH_MAX: Final = 3
REVIEW: Final = "REVIEW_IN_PROGRESS"

EVENTS_KEPT: Final = 1_000
TOKENS_KEPT: Final = 20
REASON_LENGTH_MAX: Final = 2_000
LEASE_S: Final = 10.0
"""An operation whose router has saved nothing for this long counts as interrupted."""
INTERRUPTED: Final = "The operation was interrupted; run it again."


class StackResource(msgspec.Struct, omit_defaults=True):
    """A resource that a stack has made, or was about to make. `fixed_id` proves that it is the stack's own.

    `definition` is what the template wants. `earlier` is empty unless an update is unfinished. It then has the last
    definition that was fully applied, followed by any that were applied in part.

    To *adopt* is to take an existing resource into the stack instead of creating one. A resource `is_adopting` until
    that deployment has succeeded, and until then nothing deletes it.
    """

    logical_id: str
    type: str
    physical_id: str
    fixed_id: str
    definition: Definition
    earlier: list[Definition] = []
    is_created: bool = False
    deletion_policy: str = "Delete"
    replace_policy: str = "Delete"
    status: str = ""
    reason: str = ""
    updated: float = 0.0
    is_adopting: bool = False

    @property
    def is_settled(self) -> bool:
        """Whether its definition is completely in effect."""
        return self.is_created and not self.earlier

    def touches(self, part: Callable[[Definition], object]) -> bool:
        """Return whether the deployment must apply the part of a definition that the function `part` selects.

        That is so for a new resource, or if the part has changed. As on AWS, a part that the template does not change
        is left as it is, even if somebody has changed it in the cluster.
        """
        return not self.is_created or any(part(each) != part(self.definition) for each in self.earlier)


def is_same(one: StackResource, other: StackResource) -> bool:
    """Return whether two records mean one physical resource."""
    return (one.type, one.physical_id, one.fixed_id) == (other.type, other.physical_id, other.fixed_id)


class StackInput(msgspec.Struct, omit_defaults=True):
    """The input of a deployment. `parameters` include defaults, and `hidden` names those with NoEcho.

    `exposed` are the hidden ones that deployed resources or outputs refer to. `former` are the values of such
    parameters in earlier inputs, which names and outputs may contain until an update is complete.
    """

    template: str = ""
    parameters: dict[str, str] = {}
    hidden: list[str] = []
    exposed: list[str] = []
    former: list[str] = []
    tags: dict[str, str] = {}
    capabilities: list[str] = []
    description: str = ""

    def after(self, before: StackInput) -> StackInput:
        """Return a copy of this input that also hides the secrets of the previous one."""
        values = (before.parameters.get(name, "") for name in before.exposed)
        return msgspec.structs.replace(self, former=sorted({*before.former, *values}))

    def hide(self, text: str) -> str:
        """Mask the values of all NoEcho parameters in a message."""
        return self._masked(text, self.hidden)

    def hide_in_value(self, text: str) -> str:
        """Mask only the `exposed` secrets in a name or output.

        For example, a function's password "test" must not garble the name of the table `test-orders`.
        """
        return self._masked(text, self.exposed)

    def _masked(self, text: str, names: list[str]) -> str:
        """Mask the values of these parameters and the `former` ones. Very short values count only as whole words."""
        values = {self.parameters.get(name, "") for name in names}.union(self.former)
        list_elements = {part.strip() for each in values for part in each.split(",")}
        longest_first = sorted(values | list_elements, key=len)[::-1]
        for value in longest_first:
            if len(value) > _SHORT_SECRET_LENGTH_MAX:
                text = text.replace(value, MASK)
            elif value and value in text:
                text = re.sub(rf"(?<![^\W_]){re.escape(value)}(?![^\W_])", MASK, text)
        return text


class StackOutput(msgspec.Struct, omit_defaults=True):
    """An output with its value."""

    key: str
    value: str
    description: str = ""
    export: str = ""


class StackEvent(msgspec.Struct, array_like=True):
    """A change of a stack's or resource's status."""

    number: int
    time: float
    logical_id: str
    physical_id: str
    type: str
    status: str
    reason: str
    token: str


class Stack(msgspec.Struct, omit_defaults=True):
    """A stack. `revision` changes with each save, and `generation` with each operation.

    `resources` are in the order of their dependencies. `replaced` ones await their deletion. `tokens` has the
    operation of each recent client token, and `token` is the latest operation's.
    """

    name: str
    id: str
    created: float
    status: str = REVIEW
    reason: str = ""
    revision: str = ""
    saved: float = 0.0
    generation: int = 0
    updated: float = 0.0
    input: StackInput = msgspec.field(default_factory=StackInput)
    resources: dict[str, StackResource] = {}
    replaced: list[StackResource] = []
    skipped: dict[str, str] = {}
    outputs: list[StackOutput] = []
    imports: list[str] = []
    events: list[StackEvent] = []
    tokens: dict[str, str] = {}
    token: str = ""
    change_set: str = ""
    is_protected: bool = False
    disable_rollback: bool = False

    @property
    def is_busy(self) -> bool:
        """Whether an operation is under way."""
        return self.status.endswith("_IN_PROGRESS") and self.status != REVIEW

    def report(self, status: str, now: float, reason: str = "", resource: StackResource | None = None) -> None:
        """Set the status of a resource or the stack, and add the event."""
        subject = resource or self
        subject.status = status
        subject.reason = self.input.hide(reason)[:REASON_LENGTH_MAX]
        names = (self.name, self.id, STACK_TYPE)
        if resource is not None:
            names = (resource.logical_id, self.input.hide_in_value(resource.physical_id), resource.type)
            resource.updated = now
        number = self.events[-1].number + 1 if self.events else 1
        self.events.append(StackEvent(number, now, *names, status, subject.reason, self.token))
        del self.events[:-EVENTS_KEPT]

    def forget(self, resource: StackResource) -> None:
        """Drop the record of a resource."""
        self.replaced = [each for each in self.replaced if each is not resource]
        if self.resources.get(resource.logical_id) is resource:
            del self.resources[resource.logical_id]

    def interrupt(self, now: float, reason: str = INTERRUPTED) -> None:
        """End the operation with a status from which it can be run again."""
        for resource in self.resources.values():
            if resource.status.endswith("_IN_PROGRESS"):
                self.report(resource.status.replace("IN_PROGRESS", "FAILED"), now, reason, resource)
        operation = self.status.partition("_")[0]
        if operation == "ROLLBACK":  # of a creation; that of an update begins with UPDATE
            operation = "CREATE"
        self.report(f"{operation}_FAILED", now, reason)


class ResourceChange(msgspec.Struct, omit_defaults=True):
    """The planned change of one resource. If it cannot succeed, `error` says why, and `path` where in the template.

    `has_items` says whether a table that it deletes has items, and is None if that is unknown or does not apply.

    `deleted_regions` are the other regions in which it deletes a replica. `adopted_id` is the fixed id of an existing
    resource that it adopts.
    """

    action: Literal["Add", "Modify", "Remove"]
    logical_id: str
    type: str
    physical_id: str = ""
    replaces: bool = False
    properties: list[str] = []
    retains: bool = False
    deletes_table: bool = False
    has_items: bool | None = None
    deleted_regions: list[str] = []
    error: str = ""
    path: tuple[str | int, ...] = ()
    adopted_id: str = ""


class StackPlan(msgspec.Struct, omit_defaults=True):
    """What a deployment would do. `skipped` has the types of the resources that Trizone lacks, by logical id.

    `loss` describes the tables and replicas that it deletes, if any may have items. `at_risk` has the identifiers that
    a caller sends to confirm those deletions.
    `irreversible` has a sentence for each change that no rollback can undo. `lacking` has those of the `warnings`
    which say that tables may be missing.
    """

    changes: list[ResourceChange] = []
    skipped: dict[str, str] = {}
    warnings: list[str] = []
    is_empty: bool = False
    loss: str = ""
    at_risk: list[str] = []
    irreversible: list[str] = []
    lacking: list[str] = []

    @property
    def adopted_ids(self) -> frozenset[str]:
        """Return the fixed ids of the resources that it adopts. That of a table is its TableId."""
        return frozenset(each.adopted_id for each in self.changes if each.adopted_id)


class ChangeSet(msgspec.Struct, omit_defaults=True):
    """A plan for one `generation` of a stack. `seed` makes the names of new tables. `adopts` allows adoptions."""

    name: str
    id: str
    created: float
    generation: int
    seed: str
    input: StackInput
    plan: StackPlan
    description: str = ""
    token: str = ""
    on_failure: str = ""
    adopts: bool = False


class PropertyError(Exception):
    """An error that prevents creating or changing a resource. `path` leads from its Properties to the cause."""

    def __init__(self, message: str, *path: str | int) -> None:
        super().__init__(message)
        self.message = message
        self.path = path
