"""Loads settings from TOML files and the environment. Later files override earlier ones; variables override all.

The environment variable TRIZONE_LISTEN stands for the setting `listen`, and so on; a list is written with commas.

A parameter `kind` is the settings class of one service. Each file and each variable gives a *layer*, a pair of its
source as error messages name it, and its values by setting. A layer with an empty source holds values that are not
the user's explicit choice.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal, get_args, get_origin, get_type_hints

import msgspec

from trizone.cluster import cache_settings  # noqa: F401 (`_names` must find every subclass of Settings)
from trizone.cluster.runtime.image import (
    CONSOLE_VARIABLE,
    DAX_VARIABLE,
    ISOLATE_VARIABLE,
    SEED_VARIABLE,
    SINGLE_PROCESS_VARIABLE,
    STACK_VARIABLE,
    START_VARIABLE,
)
from trizone.cluster.runtime.text_files import TextError, closest, parse_toml, read_limited, suggestion
from trizone.cluster.settings import FORMS, RouterSettings, Settings, SettingsError, check_settings
from trizone.migration.retired_settings import RETIRED, without_retired

PREFIX = "TRIZONE_"
PARENT_VARIABLE = "TRIZONE_PARENT"
"""Set by the launcher for its children; no setting."""
GATE_VARIABLE = "TRIZONE_GATE"
"""Set by the launcher for its routers: see `launcher.seed.EndpointGate`."""
ADVISE_VARIABLE = "TRIZONE_ADVISE"
"""Set by `trizone design advise` for its command: the socket to which each `trizone.Cluster` reports."""
_NO_SETTINGS = (
    *(PARENT_VARIABLE, GATE_VARIABLE, ADVISE_VARIABLE),
    *(START_VARIABLE, CONSOLE_VARIABLE, DAX_VARIABLE, SEED_VARIABLE, STACK_VARIABLE),
    *(SINGLE_PROCESS_VARIABLE, ISOLATE_VARIABLE),
    "TRIZONE_KEEP_ENDPOINT",  # see testing/redirect/environments.py
)

_ROUTER_NAMES = {"zone": "router_zone", "advertise": "router_advertise"}
"""What the environment calls these settings of a router. The plain names are only a storage node's, whose environment
a router may share."""

_ServiceLink = re.compile(r"_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT|PORT_\d+_(TCP|UDP)(_\w+)?)$")
"""Variables that Kubernetes and Docker set for other services, whose names may start with "trizone"."""


def read_settings[S: Settings](kind: type[S], paths: Sequence[str], environment: Mapping[str, str]) -> S:
    """The settings that the files at `paths` and the environment give. Raises SettingsError."""
    layers = [(path, _table(_content(path), path)) for path in paths]
    return _settings(kind, [*layers, *_from_environment(kind, environment)])


def read_closest_settings[S: Settings](
    kinds: Sequence[type[S]], paths: Sequence[str], environment: Mapping[str, str]
) -> S:
    """Read settings of an unknown service as the first of `kinds` that knows most of them. Raises SettingsError."""
    layers = [(path, _table(_content(path), path)) for path in paths]
    in_files, in_environment = {name for _, layer in layers for name in layer}, set(environment_values(environment))

    def unknown_names(kind: type[S]) -> tuple[int, int]:
        return len(in_files - set(kind.__struct_fields__)), len(in_environment - set(_names_in_environment(kind)))

    kind = min(kinds, key=unknown_names)
    return _settings(kind, [*layers, *_from_environment(kind, environment)])


def parse_settings[S: Settings](kind: type[S], content: bytes, source: str) -> S:
    """The settings in TOML `content`; `source` names it in errors. Raises SettingsError."""
    return _settings(kind, [(source, _table(content, source))])


def with_values[S: Settings](settings: S, values: Mapping[str, str]) -> S:
    """Override settings with the `values` that apply to this service. Names are written as in files, values as in the
    environment. Raises SettingsError, also for a name that no service knows.
    """
    for name in values:
        check_name(name)
    environment = {PREFIX + name.upper(): value for name, value in values.items()}
    kind = type(settings)
    return _settings(kind, [("", msgspec.to_builtins(settings)), *_from_environment(kind, environment)])


def check_name(name: str) -> None:
    """Raise SettingsError unless some service has this setting, or once had it."""
    if name.lower() not in (every := _names(Settings)) and name.lower() not in RETIRED:
        raise SettingsError(f"{name} stands for no setting.{suggestion(closest(name, every))}")


def is_text(name: str) -> bool:
    """Return whether a setting holds text, and not a number or a switch."""
    kinds = (kind for kind in _kinds(Settings) if name in kind.__struct_fields__)
    return any(get_type_hints(kind)[name] not in (bool, int, float) for kind in kinds)


def _content(path: str) -> bytes:
    try:
        return read_limited(path)
    except OSError as error:
        raise SettingsError(f"Cannot read the settings file {path}: {error.strerror}.") from error


def _table(content: bytes, source: str) -> dict[str, Any]:
    try:
        return parse_toml(content)
    except TextError as error:
        raise SettingsError(f"{source} is not a TOML file: {str(error).rstrip('.')}.") from error


def implied_by(explicit: dict[str, Any]) -> dict[str, Any]:
    """Return the settings whose defaults follow from those that the user has given."""
    implied: dict[str, Any] = {}
    if "partitions_per_table" in explicit:
        related = ("partitions_per_provisioned_table", "partitions_per_throttled_table")
        implied |= dict.fromkeys(related, explicit["partitions_per_table"])
    if "archive_bytes_per_second" in explicit:
        implied["archive_limits_idle"] = True
    return {name: value for name, value in implied.items() if name not in explicit}


def _settings[S: Settings](kind: type[S], layers: Sequence[tuple[str, dict[str, Any]]]) -> S:
    """Merge the layers, of which later ones win, and validate the result. Raises SettingsError."""
    layers = [(source, without_retired(layer)) for source, layer in layers]
    raw = {name: value for _, layer in layers for name, value in layer.items()}
    explicit = {name for source, layer in layers if source for name in layer}
    raw |= implied_by({name: raw[name] for name in explicit})
    try:
        settings = msgspec.convert(raw, kind)
    except msgspec.ValidationError as error:
        raise SettingsError(_sentence(kind, str(error), layers)) from error
    check_settings(settings)
    return settings


# --- the environment ---


def _from_environment[S: Settings](
    kind: type[S], environment: Mapping[str, str]
) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield a layer for each variable that sets something of `kind`.

    Variables of other services are ignored, since services often share an environment. Raises SettingsError for a
    variable that no service knows.
    """
    own = get_type_hints(kind, include_extras=True)
    names = _names_in_environment(kind)
    for given, text in environment_values(environment).items():
        if name := names.get(given):
            variable = PREFIX + given.upper()
            yield f"The environment variable {variable}", {name: _value(text, own[name], variable)}


def parse_switch(text: str, name: str) -> bool:
    """Parse a Boolean as it is written in the environment. `name` is for the error. Raises SettingsError."""
    try:
        return bool(_value(text, bool, name))
    except SettingsError:
        raise SettingsError(f"{name} has a wrong value: expected true or false.") from None


def _names_in_environment(kind: type[Settings]) -> dict[str, str]:
    """Return the settings of `kind`, by the names that the environment has for them."""
    renamed = _ROUTER_NAMES if issubclass(kind, RouterSettings) else {}
    return {renamed.get(name, name): name for name in kind.__struct_fields__}


def environment_values(environment: Mapping[str, str]) -> dict[str, str]:
    """The values that the environment gives, by the name of their setting. Raises SettingsError."""
    every, values = _names(Settings) | set(_ROUTER_NAMES.values()), {}
    for variable in sorted(environment):
        if not variable.startswith(PREFIX) or variable in _NO_SETTINGS or _ServiceLink.search(variable):
            continue
        name = variable.removeprefix(PREFIX).lower()
        if name not in every and name not in RETIRED:
            meant = closest(name, every)
            hint = suggestion(meant and PREFIX + meant.upper())
            raise SettingsError(f"The environment variable {variable} stands for no setting.{hint}")
        values[name] = environment[variable]
    return without_retired(values)


def _names(kind: type[Settings]) -> set[str]:
    """The setting names of a class and its subclasses."""
    return {name for each in _kinds(kind) for name in each.__struct_fields__}


def _kinds(kind: type[Settings]) -> list[type[Settings]]:
    return [kind, *(each for child in kind.__subclasses__() for each in _kinds(child))]


def _value(text: str, hint: Any, variable: str) -> Any:
    """A variable's text as a setting of type `hint`, still to be validated with the others."""
    if get_origin(hint) is tuple:
        return [part.strip() for part in text.split(",") if part.strip()]
    try:
        return msgspec.to_builtins(msgspec.convert(text, hint, strict=False))
    except msgspec.ValidationError as error:
        choices = ("true", "false") if hint is bool else get_args(hint) if get_origin(hint) is Literal else ()
        problem = f"expected {' or '.join(map(str, choices))}" if choices else problem_text(str(error))
        raise SettingsError(f"The environment variable {variable} has a wrong value: {problem}.") from error


# --- errors ---


def _sentence(kind: type[Settings], problem: str, layers: Sequence[tuple[str, dict[str, Any]]]) -> str:
    """Reword msgspec's "Expected `int`, got `str` - at `$.name`" as one sentence that names the source."""
    problem, _, place = problem.partition(" - at ")
    member = re.split(r"[.\[]", place.strip("`").removeprefix("$").removeprefix("."))[0]
    if problem.startswith("Object contains unknown field "):
        name = problem.removeprefix("Object contains unknown field ").strip("`")
        hint = suggestion(closest(name, kind.__struct_fields__))
        if name in _names(Settings):
            hint = " It is a setting of another service."
        return f"{_source(name, layers)} has a setting that does not exist: {name}.{hint}"
    if problem.startswith("Object missing required field "):
        name = problem.removeprefix("Object missing required field ").strip("`")
        files = [source for source, _ in layers if not source.startswith("The environment")]
        if not files:
            return f"The setting {name} is missing: give it in a file with --config, or as {PREFIX}{name.upper()}."
        return f"{' and '.join(files)} {'lack' if len(files) > 1 else 'lacks'} the setting {name}."
    source = _source(member, layers)
    of = "" if source.startswith("The environment variable") else f" for {member}"
    hint = " Put it in quotes." if problem == "Expected `str`, got `int`" else ""
    return f"{source} has a wrong value{of}: {problem_text(problem)}.{hint}"


def _source(name: str, layers: Sequence[tuple[str, dict[str, Any]]]) -> str:
    """Where the value of a setting came from."""
    return next((source for source, layer in reversed(layers) if name in layer), "")


def problem_text(problem: str) -> str:
    """Reword msgspec's message as part of a sentence, with a description in place of each pattern."""
    for pattern, form in FORMS.items():
        problem = problem.replace(f"`str` matching regex {pattern!r}", form)
    return f"{problem[0].lower()}{problem[1:].replace('`', '')}"
