"""Prints what differs from the released interfaces, as far as that shows without a cluster.

It is a process of its own, because it runs the services' `main`, which changes a process for good.
"""

import argparse
import importlib.metadata
import inspect
import json
import re
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from contextlib import chdir, redirect_stdout, suppress
from importlib import import_module
from io import StringIO
from pathlib import Path
from typing import Any, Literal, get_args, get_origin, get_type_hints

import pytest
import yaml

import trizone
from tests.released.checks import ROOT
from tests.released.interfaces import LAST_RELEASE, LIVE_SECTIONS, RECORDED, differences, run_command
from trizone.__main__ import parser

MADE_BY_TRIZONE = ("Dax", "Triggers", "FaultHandle", "DeployedStack", "SuiteServer")
"""Classes whose constructors are internal."""
VARIABLES = ("XDG_CONFIG_HOME", "TRIZONE_KEY_FILE", "PYTHON")
"""Of the environment, besides those that stand for settings."""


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


def settings() -> dict[str, Any]:
    """Every setting of each service: its type, and its default."""
    from trizone.cluster import settings as module

    kinds = {
        "storagenode": module.StorageNodeSettings,
        "router": module.RouterSettings,
        "autoadmin": module.AutoAdminSettings,
        "replicator": module.ReplicatorSettings,
    }
    found: dict[str, Any] = {}
    for service, kind in kinds.items():
        types, count = get_type_hints(kind), len(kind.__struct_defaults__)
        names = kind.__struct_fields__
        defaults = dict(zip(names[-count:], kind.__struct_defaults__, strict=True))
        every = {name: {"type": _type(types[name]), "default": _default(defaults.get(name))} for name in names}
        required = sorted(name for name in names if "NODEFAULT" in repr(defaults.get(name, "NODEFAULT")))
        for name in required:
            every[name]["default"] = None
        found[service] = {"settings": every, "required": required}
    return found


def _type(hint: Any) -> Any:
    if get_origin(hint) is Literal:
        return list(get_args(hint))
    return hint.__name__ if isinstance(hint, type) else str(hint)


def _default(value: Any) -> Any:
    return list(value) if isinstance(value, tuple) else value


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


def package() -> dict[str, Any]:
    """What `trizone` exports, with signatures."""
    found: dict[str, Any] = {}
    for name in trizone.__all__:
        thing = getattr(trizone, name)
        found[name] = _signature(thing)
        for member, value in inspect.getmembers(thing):
            if not member.startswith("_") or member in ("__enter__", "__exit__", "__aenter__", "__aexit__"):
                found[f"{name}.{member}"] = _signature(value) if callable(value) else {"is": "a property"}
    return found


def _signature(thing: Any) -> dict[str, Any]:
    parameters = inspect.signature(thing).parameters.values()
    return {
        "order": [each.name for each in parameters],
        "defaults": {each.name: _shown(each.default) for each in parameters if each.default is not each.empty},
        "required": [each.name for each in parameters if each.default is each.empty],
        "is": "async" if inspect.iscoroutinefunction(thing) else "plain",
    }


def signature(thing: Any) -> dict[str, Any]:
    """Only positional parameters have an order."""
    kinds = {name: each.kind.name for name, each in inspect.signature(thing).parameters.items()}
    order, keywords = ([name for name in kinds if word in kinds[name]] for word in ("POSITIONAL", "KEYWORD"))
    return _signature(thing) | {"order": order, "keywords": keywords}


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


def faults() -> dict[str, Any]:
    """The module trizone.faults, the kinds of faults, and scenarios."""
    from trizone import faults as module
    from trizone.cluster.faults.model import KINDS
    from trizone.scenario.definition import Expectations, shipped

    found: dict[str, Any] = {"exports": sorted(module.__all__), "Faults": _signature(module.Faults)}
    for kind in (module.Faults, module.FaultHandle):
        for name, value in inspect.getmembers(kind):
            if not name.startswith("_"):
                found[f"{kind.__name__}.{name}"] = _signature(value) if callable(value) else {"is": "a property"}
    found |= {
        kind.__name__: sorted(kind.__annotations__) for kind in (module.Fault, module.FaultStatus, module.RequestScope)
    }
    found["kinds"] = {
        name: {"options": [*each.required, *each.optional], "required": list(each.required)}
        for name, each in KINDS.items()
    }
    return found | {"shipped scenarios": sorted(shipped()), "expectations": sorted(Expectations.__annotations__)}


def plugin() -> dict[str, Any]:
    """The fixtures of the pytest plugin, and the options that it adds."""
    (entry,) = importlib.metadata.entry_points(group="pytest11", name="trizone")
    module = entry.load()
    fixtures = {}
    for name, value in vars(module).items():
        marker = getattr(value, "_fixture_function_marker", None)  # since pytest 8.4
        if marker is not None:
            fixtures[marker.name or name] = {"scope": marker.scope}
    return {"fixtures": fixtures, "adds options": hasattr(module, "pytest_addoption")}


def pytest_options() -> list[str]:
    """The plugin's options for pytest's command line and for its configuration file."""
    with redirect_stdout(StringIO()) as usage:
        pytest.main(["--help", "--noconftest"])
    return re.findall(r"^  (-*trizone[\w-]*)", usage.getvalue(), re.MULTILINE)


# --- files ---


def files(checkout: Path) -> dict[str, Any]:
    """Targets and variables of the Makefile; files of deploy/ with variables, services, volumes and objects."""
    makefile = (checkout / "Makefile").read_text()
    deploy = {}
    for path in sorted((checkout / "deploy").rglob("*")):
        if path.is_file() and not {"tests", "__pycache__"}.intersection(path.parts):
            deploy[str(path.relative_to(checkout))] = _deployed(path.read_text())
    named = set(re.findall(r"\$\((?:or \$\()?([A-Z_]+)\)", makefile))
    return {
        "make targets": re.findall(r"^([a-z][\w-]*):", makefile, re.MULTILINE),
        "make variables": [*named, "READY_FOR_CONSOLE", "READY_FOR_UP"],  # 288832b recorded these internal ones
        "deploy": deploy,
        "chart values": yaml.safe_load((checkout / "deploy/helm/trizone/values.yaml").read_text()),
    }


def generated_servers() -> dict[str, Any]:
    """The files that `cluster generate` writes, with the content of those that hold settings."""
    with tempfile.TemporaryDirectory(prefix="released-") as name:
        root = Path(name, "servers")
        run_command("cluster", "generate", ROOT / "tests/released/94c48c3d/project/servers.toml", "--directory", root)
        return {
            str(path.relative_to(root)): tomllib.loads(path.read_text()) if path.suffix == ".toml" else {}
            for path in root.rglob("*")
        }


def variables(checkout: Path) -> dict[str, bool]:
    """Whether sources or tools still read these."""
    sources = "".join(path.read_text() for path in [*(checkout / "trizone").rglob("*.py"), checkout / "tools/install"])
    return {name: re.search(rf"\b{name}\b", sources) is not None for name in VARIABLES}


def _deployed(content: str) -> dict[str, Any]:
    """What a user's own files and commands may name: variables with defaults, settings, services, volumes, objects."""
    found: dict[str, Any] = {
        "variables": dict(re.findall(r"\$\{(\w+):?-?([^}]*)\}", content)),
        "sets": sorted(set(re.findall(r"\b(TRIZONE_[A-Z_]+)\b", content))),
    }
    for section in ("services", "volumes"):
        if block := re.search(rf"^{section}:\n((?:[ #].*\n|\n)+)", content, re.MULTILINE):
            found[section] = re.findall(r"^  ([\w-]+):", block[1], re.MULTILINE)
    objects = re.findall(r"^kind: (\w+)\nmetadata:\n  name: (\S+)", content, re.MULTILINE)
    found["objects"] = [f"{kind} {name}" for kind, name in objects]
    return {name: value for name, value in found.items() if value}


def all_differences() -> Iterator[str]:
    """The differences from every release."""
    last = RECORDED[LAST_RELEASE]
    accepted_settings = accepted(last["settings"])
    found = {
        "commands": dict(_parsers(parser())),
        "accepted settings": accepted_settings,
        "settings of Cluster": accepted_settings["Cluster"],
        "python": {name: exports(name) for name in last["python"]},
        "package": package(),
        "faults": faults(),
        "pytest plugin": plugin(),
        "fixtures": plugin()["fixtures"],
        "pytest options": pytest_options(),
        "alerts": re.findall(r"alert: (\w+)", (ROOT / "deploy/prometheus/trizone.rules.yml").read_text()),
        "environment": variables(ROOT),
        "generated servers": generated_servers(),
        **files(ROOT),
    }
    for release, recorded in RECORDED.items():
        found["exit codes"] = exit_codes(recorded["exit codes"])
        found["settings"] = documented_settings() if "accepted settings" in recorded else settings()
        expected = {name: section for name, section in recorded.items() if name not in LIVE_SECTIONS}
        yield from differences(expected, found, release)


if __name__ == "__main__":
    sys.exit("\n".join(all_differences()) or 0)
