"""The dialogs of operators: faults, splits, throttling and cluster backups.

Each function that returns an `ActionForm` describes one dialog. Its `build` gets the fields' texts in order, then a
list of rows for each repeatable group. It returns a `CommandAction`: the words of the equivalent `trizone` command, and
the request to send. In a row, a cell with an `action` is a button that sends that string to the page.
"""

import contextlib
import sys
from collections.abc import Mapping, Sequence
from typing import Any, Final, Literal

from msgspec import inspect

from trizone.cluster.clients.commands import SplitPartition, ThrottleTable, Throttling
from trizone.cluster.faults.messages import ClearFaults
from trizone.cluster.faults.model import (
    DEFAULT_SECONDS,
    KINDS,
    REQUEST_KINDS,
    Fault,
    FaultKind,
    FaultStatus,
    fault_from,
)
from trizone.console.model.actions import CommandAction, CreateClusterBackup, DeleteClusterBackup
from trizone.console.model.cells import UNKNOWN, Cells, GridCell, count_text
from trizone.console.model.forms import ActionForm, FieldGroup, FormField, whole_number
from trizone.dynamo.throughput_limits import Mode

SWITCHES: Final = {"default": "As the cluster", "on": "On", "off": "Off"}


def _option_types() -> dict[str, inspect.Type]:
    struct = inspect.type_info(Fault)
    assert isinstance(struct, inspect.StructType)
    return {each.name: each.type.types[0] for each in struct.fields if isinstance(each.type, inspect.UnionType)}


_TYPES: Final = _option_types()
"""The type of each optional field of `Fault`, without its None. The bounds of numbers are in `ge` and `le`."""


def add_fault(name: str, known: Mapping[str, Sequence[str]]) -> ActionForm:
    """Return the form that injects a fault of the kind `name`.

    Each option of the kind becomes a field, or a group of attribute and value pairs if it is a mapping. `known` has
    values to suggest, by option.
    """
    kind = KINDS[name]
    mappings = [each for each in kind.options if isinstance(_TYPES[each], inspect.DictType)]
    plain = [each for each in kind.options if each not in mappings]

    def build(*values: Any) -> CommandAction:
        texts = {option: text.strip() for option, text in zip(plain, values, strict=False) if text.strip()}
        options = {option: _parsed(option, text) for option, text in texts.items()}
        words = [f"--{option}={text}" for option, text in texts.items()]
        for option, pairs in zip(mappings, values[len(plain) :], strict=True):
            if len(dict(pairs)) < len(pairs):
                raise ValueError(f"The {option} names an attribute twice")
            options[option] = dict(pairs) or None
            words += [f"--{option}={attribute}={value}" for attribute, value in pairs]
        words += ["--forever"] if "seconds" in plain and "seconds" not in texts else []
        return CommandAction(("fault", "add", name, *words), fault_from({"kind": name, **options}))

    fields = [_fault_field(kind, each, known.get(each, ())) for each in plain]
    pair = (FormField("Attribute", required=True), FormField("Value", required=True))
    groups = [FieldGroup(f"{each} attribute", pair, 2) for each in mappings]
    summary = f"{kind.summary[0].upper()}{kind.summary[1:]}."
    # A kind without a duration is a single event, so its summary is shown as a warning.
    if "seconds" not in plain:
        return ActionForm(f"Add {name}", build, fields, f"{summary} Clearing does not undo this.", groups=groups)
    summary += f" Name a {' or a '.join(kind.either)}." if kind.either else ""
    return ActionForm(f"Add {name}", build, fields, groups=groups, note=summary)


def _fault_field(kind: FaultKind, option: str, known: Sequence[str]) -> FormField:
    label, hint = option.capitalize(), kind.help_of(option)
    if isinstance(type_ := _TYPES[option], inspect.LiteralType):
        return FormField(label, "", {"": "Default"} | {str(each): str(each) for each in type_.values}, hint=hint)
    if option == "seconds":
        return FormField(label, f"{DEFAULT_SECONDS:g}", hint=f"{hint}; empty: only when it is cleared")
    return FormField(label, required=option in kind.required, hint=hint, suggestions=known)


def _parsed(option: str, text: str) -> object:
    """Convert a field's text to the option's type, and check its bounds. Raises ValueError."""
    label, type_ = option.capitalize(), _TYPES[option]
    if isinstance(type_, inspect.IntType):
        return whole_number(label, text, type_.le or sys.maxsize)
    if not isinstance(type_, inspect.FloatType):
        return text
    most = type_.le or sys.maxsize
    with contextlib.suppress(ValueError):
        number = float(text)
        if number <= most and (number > 0 if type_.ge is None else number >= type_.ge):
            return number
    least = "above 0" if type_.ge is None else f"of at least {type_.ge:,.12g}"
    raise ValueError(f"{label} must be a number {least} and at most {most:,.12g}, such as {1.5 if most > 1 else 0.5}")


def clear_faults(id_: int | None) -> CommandAction:
    """Return the action that ends the fault with this id, or all faults for None."""
    return CommandAction(("fault", "clear", *([] if id_ is None else [str(id_)])), ClearFaults(id_))


def fault_row(status: FaultStatus) -> Cells:
    """Fault, hits, remaining time, and a button whose action is the id."""
    return [
        GridCell(str(status.fault), "wrapped"),
        count_text(status.hits) if status.fault.kind in REQUEST_KINDS else UNKNOWN,
        "when cleared" if status.seconds_left is None else f"in {status.seconds_left:,.0f} s",
        GridCell("Clear", action=str(status.id)),
    ]


def kind_rows() -> list[Cells]:
    """A button whose action is the kind, and its effect."""
    return [[GridCell(name, action=name), GridCell(kind.summary, "wrapped muted")] for name, kind in KINDS.items()]


def split_partition(tables: Sequence[str], table: str = "", partition: str = "") -> ActionForm:
    """Return the form that orders a split, which then appears as a job."""

    def build(name: str, id_: str, at: str) -> CommandAction:
        number = whole_number("Partition", id_) if id_.strip() else 0
        options = [*([f"--partition={number}"] if number else []), *([f"--at={at}"] if at else [])]
        words = ("partition", "split", "--no-wait", *options, "--", name.strip())
        return CommandAction(words, SplitPartition(name.strip(), [at] if at else None, number))

    fields = [
        FormField("Table", table, required=True, hint="or TABLE/INDEX", suggestions=tables),
        FormField("Partition", partition, hint="empty: the largest"),
        FormField("At partition key", hint="the first of the right half; empty: the middle"),
    ]
    return ActionForm("Split partition", build, fields, "The halves never merge again.")


def switch_throttling(mode: str) -> ActionForm:
    """Return the form that toggles the cluster's throttling, whose current mode is `mode`."""
    wanted: Mode = "dynamodb" if mode == "off" else "off"
    action = CommandAction(("throttling", wanted), Throttling(wanted))
    if wanted == "off":
        return ActionForm("Turn off for the cluster", lambda: action, note="Tables with their own switch keep it.")
    warning = "Requests beyond DynamoDB's limits will fail, on every table that has no switch of its own."
    return ActionForm("Turn on for the cluster", lambda: action, warning=warning)


def throttle_table(name: str, switch: str) -> ActionForm:
    """Return the form that overrides the cluster's throttling for a table and its indexes."""

    def build(wanted: Literal["on", "off", "default"]) -> CommandAction:
        return CommandAction(("table", "throttle", "--", name, wanted), ThrottleTable(name, wanted))

    return ActionForm("Switch for this table", build, [FormField("Throttling", switch, SWITCHES)])


def create_cluster_backup() -> ActionForm:
    """Return the form that creates a cluster backup."""

    def build(name: str) -> CommandAction:
        name = name.strip()
        return CommandAction(("cluster", "backup", *(("--", name) if name else ())), CreateClusterBackup(name))

    note = "One backup of each table, and a copy of all settings, users, policies, mappings and stacks."
    return ActionForm("Back up the cluster", build, [FormField("Name", hint="empty: the date and time")], note=note)


def delete_cluster_backup(name: str, written: float | None = None) -> ActionForm:
    """Return the form that deletes a cluster backup once the user has typed its name."""
    action = CommandAction(("cluster", "backup", f"--delete={name}"), DeleteClusterBackup(name, written))
    return ActionForm("Delete cluster backup", lambda: action, (), f"This deletes {name} for all its tables.", name)
