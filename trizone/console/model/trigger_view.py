"""The content of a table's Triggers tab.

A trigger is an event source *mapping*, which passes stream records to a function. It is a dict with the members of
Lambda's API. If its status could be read, it also has Trizone's own, such as LagSeconds and Owner, the process that
runs it. A cell with an `action` is a button that sends that string to the page.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from trizone.console.model.actions import Json
from trizone.console.model.cells import UNKNOWN, Cells, GridCell, badge, count_text, time_text
from trizone.dynamo.errors import ApiError
from trizone.testing.handlers.attachment import function_of

_OPTIONS: Final[dict[str, tuple[object, str]]] = {
    "BatchSize": (None, "batch {:,}"),
    "MaximumBatchingWindowInSeconds": (0, "window {} s"),
    "ParallelizationFactor": (1, "parallel {}"),
    "MaximumRetryAttempts": (-1, "retries {:,}"),
    "MaximumRecordAgeInSeconds": (-1, "age {:,} s"),
    "BisectBatchOnFunctionError": (False, "bisect"),
    "FunctionResponseTypes": ([], "partial responses"),
    "TumblingWindowInSeconds": (0, "tumbling {} s"),
    "FilterCriteria": (None, "filtered"),
    "Local": (False, "local"),
}
"""For each option of a mapping: the default, which is not shown, and the format for any other value."""


@dataclass(frozen=True)
class TableTriggers:
    """One reading of a table's triggers.

    `destinations` are its Kinesis destinations, or None if they cannot be read. `failures` are the dropped batches of
    the `chosen` mapping. `refusal` and `failures_refusal` say why the mappings or the failures could not be listed.
    """

    destinations: Sequence[Json] | None
    mappings: Sequence[Json] = ()
    chosen: Json | None = None
    failures: Sequence[Json] = ()
    refusal: str = ""
    failures_refusal: str = ""


def refusal_text(error: ApiError) -> str:
    """Why the mappings cannot be listed."""
    if error.type == "AccessDeniedException":
        return f"Your policies do not let you list triggers. {error.message}"
    return f"The router does not list triggers. {error.message}"


def mapping_row(mapping: Json) -> Cells:
    """Function, state, options, owner, lag, handled, dropped, and two buttons. An action is a verb and the UUID."""
    uuid, lag = mapping["UUID"], mapping.get("LagSeconds")
    return [
        GridCell(function_of(mapping), "value", action=f"Show {uuid}"),
        *(badge(_state(mapping)), GridCell(_options(mapping), "wrapped"), _owner(mapping)),
        UNKNOWN if lag is None else f"{lag:,.1f} s",
        *(count_text(mapping.get("RecordsHandled")), count_text(mapping.get("RecordsDropped"))),
        *(
            GridCell(verb, action=f"{verb} {uuid}")
            for verb in ("Disable" if mapping["State"] == "Enabled" else "Enable", "Delete")
        ),
    ]


def mapping_facts(mapping: Json) -> dict[str, str]:
    """Return the details of the selected mapping, by label."""
    error, filters = mapping.get("LastError"), mapping.get("FilterCriteria", {}).get("Filters", ())
    return {
        "Function": mapping["FunctionArn"],
        "Last result": mapping["LastProcessingResult"],
        "Last error": f"{time_text(mapping['LastErrorTime'])}: {error}" if error else UNKNOWN,
        **{f"Filter {number}": each["Pattern"] for number, each in enumerate(filters, 1)},
        "Stream": mapping["EventSourceArn"],
        "UUID": mapping["UUID"],
    }


def failure_row(numbered: tuple[int, Json]) -> Cells:
    """Time, reason, error, records and calls. The time's action is the number."""
    number, failure = numbered
    request = failure["requestContext"]
    return [
        GridCell(failure["timestamp"], action=str(number)),
        *(request["condition"], GridCell(failure["error"], "value fitted")),
        *(count_text(failure["DDBStreamBatchInfo"]["batchSize"]), count_text(request["approximateInvokeCount"])),
    ]


def destination_row(destination: Json) -> Cells:
    """Stream, status, and its description."""
    return [
        *(GridCell(destination["StreamArn"], "value"), badge(destination["DestinationStatus"])),
        GridCell(destination.get("DestinationStatusDescription", ""), "wrapped"),
    ]


def _state(mapping: Json) -> str:
    if mapping["State"] == "Enabled" and mapping.get("OwnerIsAlive") is False:
        return "not running"
    is_failing = mapping["State"] == "Enabled" and mapping["LastProcessingResult"].startswith("PROBLEM")
    return "failing" if is_failing else str(mapping["State"])


def _options(mapping: Json) -> str:
    return ", ".join(
        words.format(mapping[member])
        for member, (usual, words) in _OPTIONS.items()
        if mapping.get(member, usual) != usual
    )


def _owner(mapping: Json) -> str:
    return str(mapping["Owner"].partition("/")[0]) if mapping.get("OwnerIsAlive") else UNKNOWN
