"""Finds the settings in a project's tox configuration that decide which variables reach its tests.

This runs whenever a test starts a child. The test may have mocked `open` or functions of `os`, so the module uses only
functions that it has bound at its import.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from io import FileIO
from itertools import islice, product
from os import getcwd, stat
from pathlib import PurePath
from stat import S_ISREG
from typing import Final

_INI_BASE: Final = "testenv"
_TOML_BASES: Final = ("env_run_base", "tool.tox.env_run_base")
"""What all environments inherit, in tox.toml and pyproject.toml."""
TOX_FILES: Final = ("tox.ini", "setup.cfg", "tox.toml", "pyproject.toml")
_BYTES_MAX: Final = 1 << 20
_SETTINGS_MAX: Final = 100  # each adds 400 bytes to a variable, which Linux limits to 128 KiB
_SECTION: Final = re.compile(
    r"""\s*\[(testenv|(?:tool\.tox\.)?env_run_base|(?:testenv:|env\.|tool\.tox\.env\.)[\w."'{}, -]+)\]"""
)
_PASS_ENV: Final = re.compile(r"\s*(pass_?env)\s*[=:]", re.IGNORECASE)


def pass_env_settings(overrides: str) -> list[str]:
    """Return the settings to extend, such as `testenv.pass_env`. `overrides` is the user's TOX_OVERRIDE.

    An environment's own list replaces the inherited one. In older versions of tox 4, any `pass_env` also replaces a
    `passenv`, so each list is extended under the name that the user has given it.
    """
    found = _first_settings(_configurations())
    found += re.findall(r"(?:^|;)([^;=]+)\.(pass_?env)\+?=", overrides)
    sections = {section for section, _ in found}
    if _INI_BASE not in sections:
        found.append((_INI_BASE, "passenv" if any(name == "passenv" for _, name in found) else "pass_env"))
    found += [(base, "pass_env") for base in _TOML_BASES if base not in sections]
    return sorted({f"{section}.{name}" for section, name in found})


def listed_settings(configurations: Iterable[str]) -> list[str]:
    """Return the settings in these files' texts that list variables to pass on."""
    return sorted(f"{section}.{name}" for section, name in _first_settings(configurations))


def _first_settings(configurations: Iterable[str]) -> list[tuple[str, str]]:
    found: dict[tuple[str, str], None] = {}
    for text in configurations:
        found |= dict.fromkeys(islice(_settings_in(text), _SETTINGS_MAX))
    return list(found)[:_SETTINGS_MAX]


def _settings_in(text: str) -> Iterator[tuple[str, str]]:
    """Yield each section that lists variables to pass on, with its spelling of that setting."""
    header = None
    for line in text.splitlines():
        if line.startswith("[") or _SECTION.match(line):
            header = _SECTION.match(line)
        elif header and (setting := _PASS_ENV.match(line)):
            for section in _generated_sections(re.sub("[\"' ]", "", header[1])):
                yield section, setting[1].lower()


def _generated_sections(header: str) -> Iterator[str]:
    """Return the sections for which a header such as `testenv:py{310,311}` stands."""
    parts = re.split("[{}]", header)  # every second one was in braces
    choices = [_alternatives(part) if at % 2 else part.split(",") for at, part in enumerate(parts)]
    return map("".join, product(*choices))


def _alternatives(group: str) -> list[str]:
    """Return the names in braces. tox reads `10-12` there as a range of numbers."""
    names = []
    for name in group.split(","):
        names.append(name)
        if bounds := re.fullmatch(r"(\d{1,3})-(\d{1,3})", name):
            first, last = sorted(map(int, bounds.groups()))
            names += map(str, range(first, last + 1))
    return names


def _configurations() -> list[str]:
    """Read the files that may configure tox, from the nearest folder at or above the current one that has any."""
    with suppress(OSError):
        current = PurePath(getcwd())
        for folder in (current, *current.parents):
            if texts := [text for name in TOX_FILES if (text := read_beginning(f"{folder}/{name}")) is not None]:
                return texts
    return []


def read_beginning(path: str) -> str | None:
    """Return the beginning of a regular file, or None if there is none that can be read."""
    with suppress(OSError, ValueError):
        if S_ISREG(stat(path).st_mode):
            with FileIO(path) as file:
                return file.read(_BYTES_MAX).decode(errors="replace").removeprefix("\ufeff")
    return None
