"""Prints what differs from the released interface, as far as that shows without a cluster.

It is a process of its own, because it runs the services' `main`, which changes a process for good.
"""

import argparse
import importlib.metadata
import inspect
import json
import re
import sys
import tempfile
from collections.abc import Iterator
from contextlib import chdir, redirect_stdout, suppress
from importlib import import_module
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
import yaml

import trizone
from tests.released.checks import ROOT
from tests.released.interfaces import LAST_RELEASE, LIVE_SECTIONS, RECORDED, RELEASE, differences, run_command
from tests.support.sources import PACKAGES, python_files
from trizone.__main__ import parser
from trizone.scenario.definition import Expectations, shipped

INTENDED = (
    r"Cluster > \(\) > defaults > strict: False became True",
    r"settings > router > strict: gone",
    r"settings > storagenode > snapshot_log_bytes: gone",
    r"settings > \w+ > (journal_)?roll_call_seconds: gone",
    r"settings > router > export_needs_recovery: False became True",
    r"settings > router > forward_regions: 'off' became 'refuse'",
    r"--replace-after > default: 300 became None",  # the data directory's value, or else 300
    r"pytest options > (--trizone-no-strict|trizone_no_strict): gone",
    r"deploy > deploy/kubernetes/",
    r"deploy/compose.regions.yaml > sets > TRIZONE_REGIONS_TOKEN: gone",
)
"""Patterns for the differences that CHANGES.md names in its upgrade steps."""
MADE_BY_TRIZONE = ("Dax", "Triggers", "FaultHandle", "DeployedStack", "SuiteServer")
"""Classes whose constructors are internal."""


# --- the command line ---


def _parsers(parser: argparse.ArgumentParser, name: str = "trizone") -> Iterator[tuple[str, Any]]:
    options, order, required = {}, [], []
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for child, made in action.choices.items():
                yield from _parsers(made, f"{name} {child}")
            continue
        if isinstance(action, argparse._HelpAction):
            continue
        if not action.option_strings:
            order.append(action.dest)
        if action.required:
            required.append(action.dest)
        for spelled in action.option_strings or [action.dest]:
            options[spelled] = {
                "takes": "nothing" if action.nargs == 0 else str(action.nargs or "a value"),
                "default": None if action.default is argparse.SUPPRESS else _shown(action.default),
                "choices": [str(choice) for choice in action.choices or ()],
                "may be repeated": isinstance(action, argparse._AppendAction),
            }
    yield name, {"options": options, "order": order, "required": required}


def _shown(value: Any) -> Any:
    return value if value is None or isinstance(value, bool | int | float | str | list) else str(value)


def exit_codes(commands: list[str]) -> dict[str, int]:
    """The exit codes of these commands, one after the other, in an empty folder."""
    turn = {"up": -1, "cluster": 1, "certs": 2}  # as they were recorded: these leave files that later ones find
    ordered = sorted(commands, key=lambda command: turn.get(command.partition(" ")[0], 0))
    with tempfile.TemporaryDirectory(prefix="released-") as folder, chdir(folder):
        return {command: run_command(*command.split()).returncode for command in ordered}


# --- settings ---


def documented_settings() -> dict[str, Any]:
    """The defaults of each service's settings, from the generated page."""
    found: dict[str, Any] = {}
    for section in next(ROOT.glob("docs/**/configuration.md")).read_text().split("\n## ")[1:]:
        own = found[section.partition("\n")[0]] = {}
        for name, default, kind in re.findall(r"^\| `(\w+)` \| `?([^` ]+).*? \| (.*?) \|", section, re.MULTILINE):
            own[name] = default if default != "none" else [] if kind.startswith("list") else ""
            with suppress(ValueError):
                own[name] = json.loads(default)
    return {service: found["Every process"] | found[service] for service in found}


def accepted(recorded: dict[str, Any]) -> dict[str, Any]:
    """Each service must refuse a file of all recorded settings only for an unknown one at its end."""
    found: dict[str, Any] = {"Cluster": []}
    for service, values in recorded.items():
        with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
            file.writelines(f"{name} = {json.dumps(value)}\n" for name, value in (values | {"zzz": 1}).items())
            file.flush()
            error = run_command(service, "--config", file.name).stderr
        found[service] = "all" if "zzz" in error else error
        for name, value in values.items():
            with suppress(ValueError):
                trizone.Cluster(settings={name: value}, dax=True)
                found["Cluster"].append(name)
    return found


# --- Python ---


def signature(thing: Any) -> dict[str, Any]:
    """Only positional parameters have an order."""
    parameters = inspect.signature(thing).parameters.values()
    return {
        "order": [each.name for each in parameters if "POSITIONAL" in each.kind.name],
        "keywords": [each.name for each in parameters if "KEYWORD" in each.kind.name],
        "defaults": {each.name: _shown(each.default) for each in parameters if each.default is not each.empty},
        "required": [each.name for each in parameters if each.default is each.empty],
        "is": "async" if inspect.iscoroutinefunction(thing) else "plain",
    }


def described(name: str, thing: Any) -> Any:
    """A public constant, function or class."""
    if not inspect.isclass(thing):
        return thing if isinstance(thing, str) else signature(thing) if inspect.isfunction(thing) else {}
    found: dict[str, Any] = {"fields": sorted(inspect.get_annotations(thing))}
    found["bases"] = [each.__name__ for each in thing.__mro__ if each.__module__ == "builtins"]
    with suppress(ValueError):  # dictionaries and plain exceptions have no signature
        found["()"] = {} if name in MADE_BY_TRIZONE else signature(thing)
    for member, value in inspect.getmembers(thing):
        if re.match(r"[a-z]|__a?(enter|exit)__", member) and not issubclass(thing, dict | Exception):
            found[f".{member}"] = signature(value) if inspect.isfunction(value) else {}
    return found


def exports(name: str) -> dict[str, Any]:
    """The public names of a module."""
    module = import_module(name)
    return {each: described(each, getattr(module, each)) for each in module.__all__}


def fixtures() -> dict[str, Any]:
    """The fixtures of the pytest plugin, with their scopes."""
    (entry,) = importlib.metadata.entry_points(group="pytest11", name="trizone")
    markers = {name: getattr(value, "_fixture_function_marker", None) for name, value in vars(entry.load()).items()}
    return {marker.name or name: {"scope": marker.scope} for name, marker in markers.items() if marker}


def pytest_options() -> list[str]:
    """The plugin's options for pytest's command line and for its configuration file."""
    with redirect_stdout(StringIO()) as usage:
        pytest.main(["--help", "--noconftest"])
    return re.findall(r"^  (-*trizone[\w-]*)", usage.getvalue(), re.MULTILINE)


# --- files ---


def files(checkout: Path) -> dict[str, Any]:
    """Targets of the Makefile; files of deploy/ with variables, services, volumes and objects."""
    makefile = (checkout / "Makefile").read_text()
    deploy = {}
    for path in sorted((checkout / "deploy").rglob("*")):
        if path.is_file() and not {"tests", "__pycache__"}.intersection(path.parts):
            deploy[str(path.relative_to(checkout))] = _deployed(path.read_text())
    return {
        "make targets": re.findall(r"^([a-z][\w-]*):", makefile, re.MULTILINE),
        "deploy": deploy,
        "chart values": yaml.safe_load((checkout / "deploy/helm/trizone/values.yaml").read_text()),
    }


def generated_servers() -> list[str]:
    """The files that `cluster generate` writes."""
    with tempfile.TemporaryDirectory(prefix="released-") as name:
        root = Path(name, "servers")
        run_command("cluster", "generate", RELEASE / "servers.toml", "--directory", root)
        return [str(path.relative_to(root)) for path in root.rglob("*")]


def still_in_source(names: list[str]) -> list[str]:
    """The variables and routes that the source or the installer still names."""
    paths = [*python_files(*PACKAGES), "tools/install"]
    sources = "".join((ROOT / path).read_text() for path in paths)
    return [name for name in names if name in sources]


def _deployed(content: str) -> dict[str, Any]:
    """What a user's own files and commands may name: variables, settings, services, volumes, objects."""
    found: dict[str, Any] = {
        "variables": re.findall(r"\$\{(\w+)", content),
        "sets": sorted(set(re.findall(r"\b(TRIZONE_[A-Z_]+)\b", content))),
    }
    for section in ("services", "volumes"):
        if block := re.search(rf"^{section}:\n((?:[ #].*\n|\n)+)", content, re.MULTILINE):
            found[section] = re.findall(r"^  ([\w-]+):", block[1], re.MULTILINE)
    objects = re.findall(r"^kind: (\w+)\nmetadata:\n  name: (\S+)", content, re.MULTILINE)
    found["objects"] = [f"{kind} {name}" for kind, name in objects]
    return {name: value for name, value in found.items() if value}


def all_differences() -> Iterator[str]:
    """The differences from the release."""
    found = {
        "commands": dict(_parsers(parser())),
        "exit codes": exit_codes(RECORDED["exit codes"]),
        "settings": documented_settings(),
        "accepted settings": accepted(RECORDED["settings"]),
        "python": {name: exports(name) for name in RECORDED["python"]},
        "scenarios": {"shipped": list(shipped()), "expectations": list(inspect.get_annotations(Expectations))},
        "fixtures": fixtures(),
        "pytest options": pytest_options(),
        "alerts": re.findall(r"alert: (\w+)", (ROOT / "deploy/prometheus/trizone.rules.yml").read_text()),
        "variables and routes": still_in_source(RECORDED["variables and routes"]),
        "generated servers": generated_servers(),
        **files(ROOT),
    }
    expected = {name: section for name, section in RECORDED.items() if name not in LIVE_SECTIONS}
    lines = list(differences(expected, found, LAST_RELEASE))
    yield from (line for line in lines if not any(re.search(pattern, line) for pattern in INTENDED))
    for pattern in INTENDED:
        if not any(re.search(pattern, line) for line in lines):
            yield f"no longer differs: {pattern}"


if __name__ == "__main__":
    sys.exit("\n".join(all_differences()) or 0)
