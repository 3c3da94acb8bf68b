"""Reads and validates a scenario: a TOML file with a timeline of faults, and what clients expect despite them."""

from pathlib import Path
from typing import Annotated, Any, NamedTuple

import msgspec
from msgspec import Meta

from trizone.cluster.faults.model import Fault, FaultError, fault_from
from trizone.cluster.runtime.text_files import TextError, closest, parse_toml, read_limited, suggestion
from trizone.errors import CommandError

LIBRARY = Path(__file__).with_name("library")
WORKLOAD = "@workload"
"""As a fault's `table`, it stands for the workload's tables. No table can have this name."""

type _Seconds = Annotated[float, Meta(gt=0, le=3600)]


class Expectations(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The `[expect]` section of a scenario file. A call is *abandoned* if the client gives up retrying it.

    A limit that is None is not checked.
    """

    write_pause_under: _Seconds | None = None
    read_pause_under: _Seconds | None = None
    abandoned_max: Annotated[int, Meta(ge=0)] | None = None
    nothing_lost: bool = False
    nothing_applied_twice: bool = False


class _ScenarioFile(msgspec.Struct, forbid_unknown_fields=True):
    seconds: _Seconds
    description: str = ""
    settings: dict[str, Any] = {}
    fault: list[dict[str, Any]] = []
    expect: Expectations = Expectations()


class TimedFault(NamedTuple):
    """A fault that begins `at` seconds after the program's first request for items."""

    at: float
    fault: Fault


class Scenario(NamedTuple):
    """A validated scenario, with its timeline in order."""

    name: str
    description: str
    seconds: float
    settings: dict[str, Any]
    timeline: list[TimedFault]
    expect: Expectations
    is_shipped: bool = False


def shipped() -> dict[str, Path]:
    """Return the files of the scenarios that come with Trizone, by name."""
    return {path.stem: path for path in sorted(LIBRARY.glob("*.toml"))}


def read_scenario(name: str) -> Scenario:
    """Read the scenario in the file `name`, or else the shipped one of that name. Raises CommandError."""
    try:
        path = Path(name) if Path(name).is_file() else shipped().get(name, Path(name))
        file = msgspec.convert(parse_toml(read_limited(path)), _ScenarioFile)
    except OSError as error:
        raise CommandError(f"{name} cannot be read: {error.strerror}.{suggestion(closest(name, shipped()))}") from None
    except (TextError, msgspec.ValidationError) as error:
        raise CommandError(f"{name} is not a valid scenario: {str(error).replace('$.', '')}.") from None
    timeline = []
    for number, fields in enumerate(file.fault, 1):
        at = fields.pop("at", 0)
        if type(at) not in (int, float) or not 0 <= at < file.seconds:
            raise CommandError(f"{name}, fault {number}: at must be a number from 0 to under {file.seconds:g}.")
        try:
            timeline.append(TimedFault(at, fault_from(fields)))
        except FaultError as error:
            raise CommandError(f"{name}, fault {number}: {error}") from None
    timeline.sort(key=lambda each: each.at)
    is_shipped = path.parent == LIBRARY
    return Scenario(path.stem, file.description, file.seconds, file.settings, timeline, file.expect, is_shipped)
