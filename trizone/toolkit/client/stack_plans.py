"""Turns a CloudFormation change set into the plan that `trizone stack deploy` shows, checks and applies."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

import orjson

from trizone.errors import RefusedError
from trizone.formats.rows import SeedFile
from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.loading import LoadedTemplate
from trizone.toolkit.terminal.text import printable

type Members = dict[str, Any]
"""A decoded structure of CloudFormation's API."""

NAME_ADVICE: Final = "Give this project's stack another --name, or give this name to replace that stack."
_SAFEGUARDS: Final = frozenset(("DeletionPolicy", "UpdateReplacePolicy", "DeletionProtectionEnabled", "ResourcePolicy"))


@dataclass(frozen=True)
class PlannedChange:
    """What a deployment would do to one resource.

    `action` is create, adopt, update, replace or delete. `has_items` is None if it is unknown.
    `deleted_regions` are the other regions in which a replica is deleted.
    """

    action: str
    logical_id: str
    type: str
    physical_id: str
    properties: list[str]
    retains: bool
    deletes_table: bool
    has_items: bool | None
    deleted_regions: list[str]
    error: str


@dataclass(frozen=True)
class ProposedChanges:
    """A change set. Even without `changes` it may not be empty: outputs or skipped resources can differ.

    `loss` is a sentence on what it deletes, or "" if none of that can have items. `at_risk` names those that can.
    Two projects may have the same default stack name. `is_foreign` says that the stack appears to be another
    project's, and `takeover` is a warning if the plan could also harm that project, or else "".
    `seeds` are files of items, by their tables. `lacking` has a sentence for each part of the project whose tables
    cannot be deployed.
    """

    name: str
    stack_id: str
    id: str
    is_empty: bool
    changes: list[PlannedChange]
    skipped: dict[str, str]
    warnings: list[str]
    loss: str
    at_risk: list[str]
    takeover: str = ""
    seeds: tuple[SeedFile, ...] = ()
    is_foreign: bool = False
    lacking: tuple[str, ...] = ()

    @property
    def errors(self) -> list[str]:
        """The reasons why the plan cannot be applied."""
        return [each.error for each in self.changes if each.error] or [*self.lacking]

    def check(self) -> None:
        """Raise RefusedError if applying the plan must fail, or would leave out tables."""
        if errors := self.errors:
            raise RefusedError("\n".join(map(printable, errors)))


def as_foreign(plan: ProposedChanges, *, is_irreversible: bool) -> ProposedChanges:
    """Return the plan with a warning about the other project, and with a `takeover` if it could harm that one."""
    cause = f"The stack {plan.name} appears to be another project's"
    takeover = ""
    if any(each.action in ("delete", "replace") for each in plan.changes):
        takeover = f"{cause}, and this would replace its resources."
    elif is_irreversible or any(_SAFEGUARDS.intersection(each.properties) for each in plan.changes):
        takeover = f"{cause}, and this would put its data at risk."
    advice = f"If this project has only moved, add --name {plan.name}; otherwise give it another --name."
    warning = f"{takeover} {NAME_ADVICE}" if takeover else f"{cause}, and both would share it. {advice}"
    return replace(plan, is_foreign=True, takeover=takeover, warnings=[*plan.warnings, warning])


def located(error: Mapping[str, Any], loaded: LoadedTemplate) -> str:
    """Return the router's error about a template, with its file and line."""
    path = tuple(orjson.loads(error["Path"]))
    return str(TemplateError(error["Reason"], path, *loaded.document.place(path)))


def proposal_of(described: Members, loaded: LoadedTemplate) -> ProposedChanges:
    """Return the plan for a response of DescribeChangeSet."""
    warnings = [*loaded.document.warnings]
    lacking = described.get("Lacking") or []
    found = [each for each in described.get("Warnings") or () if not any(map(_repeats(each), [*warnings, *lacking]))]
    if "\n" not in loaded.body:  # the template was sent as one line, so the router's line numbers are not the file's
        found = [each.removeprefix("line 1: ") for each in found]
        lacking = [each.removeprefix("line 1: ") for each in lacking]
    warnings += found
    if loaded.seeds is None:  # the project has seeds, but they were not asked for; () means that it has none
        advice = "add --seed, which for up and run takes the same file as --stack"
        warnings.append(f"The seeds of the plugin serverless-dynamodb are not loaded; to load them, {advice}.")
    region = described["StackId"].split(":")[3]
    if loaded.region not in (None, region):
        warnings.append(f"The template is meant for {loaded.region}, and this cluster is {region}.")
    return ProposedChanges(
        name=described["StackName"],
        stack_id=described["StackId"],
        id=described["ChangeSetId"],
        is_empty=described["Status"] == "FAILED",  # CloudFormation's status for a change set without changes
        changes=[_change(each["ResourceChange"], loaded) for each in described.get("Changes") or ()],
        skipped={each["LogicalResourceId"]: each["ResourceType"] for each in described.get("Skipped") or ()},
        warnings=warnings,
        loss=printable(described.get("Loss", "")),
        at_risk=described.get("AtRisk") or [],
        seeds=loaded.seeds or (),
        lacking=(*loaded.lacking, *lacking),
    )


def _repeats(warning: str) -> Callable[[str], bool]:
    """Return a test of whether a loader's warning is the same as the router's `warning`, which names no file."""
    return lambda other: other.endswith(warning.partition(": ")[2] or warning)


def _change(change: Members, loaded: LoadedTemplate) -> PlannedChange:
    actions = {"Add": "create", "Import": "adopt", "Remove": "delete", "Modify": "update"}
    targets = [each["Target"] for each in change.get("Details") or ()]
    return PlannedChange(
        action="replace" if change.get("Replacement") == "True" else actions[change["Action"]],
        logical_id=change["LogicalResourceId"],
        type=change["ResourceType"],
        physical_id=change.get("PhysicalResourceId", ""),
        properties=[each.get("Name") or each["Attribute"] for each in targets],
        retains=change.get("PolicyAction", "").endswith("Retain"),
        deletes_table=change.get("DeletesTable") == "true",
        has_items={"true": True, "false": False}.get(change.get("HasItems", "")),
        deleted_regions=change.get("DeletedRegions") or [],
        error=located(change["Error"], loaded) if change.get("Error") else "",
    )
