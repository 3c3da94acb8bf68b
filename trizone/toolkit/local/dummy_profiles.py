"""Writes AWS configuration files with the names of the user's profiles and dummy keys, for programs that name one.

No key, role, single sign-on or credential process is copied, so none reaches the program.
"""

from __future__ import annotations

import configparser
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from trizone.cluster.runtime.text_decoding import read_limited
from trizone.toolkit.local.aws_environment import DUMMY_KEY, NO_OTHER_KEYS, empty_profiles

CREDENTIALS: Final = ("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")
CONFIG: Final = ("AWS_CONFIG_FILE", "~/.aws/config")
"""Each is the variable that may name the file, and its usual place."""
_HARMLESS: Final = ("region", "endpoint_url", "services", "s3", "ca_bundle", "retry_mode", "max_attempts")
"""The settings of a profile that say where and how requests are sent, and grant nothing."""


def write_dummy_profiles(folder: Path, environment: Mapping[str, str], region: str) -> dict[str, str]:
    """Write the files for the user with this environment into the folder. Return the variables that name them."""
    names = _section_names(environment, *CREDENTIALS)
    configured = _section_names(environment, *CONFIG)
    profiles = [each for each in configured if each == "default" or each.startswith("profile")]
    members = "".join(f"{name.lower()} = {value}\n" for name, value in (DUMMY_KEY | {"region": region}).items())
    credentials, config = folder / "credentials", folder / "config"
    for file, sections in ((credentials, names), (config, profiles)):
        file.write_text("".join(f"[{each}]\n{members}" for each in sections), encoding="utf-8")
    return {
        "AWS_CONFIG_FILE": str(config),
        "AWS_SHARED_CREDENTIALS_FILE": str(credentials),
        "AWS_CREDENTIAL_PROFILES_FILE": str(credentials),
    }


def masked_credentials(folder: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """Write the user's profiles into the folder, and return the variables that replace all credentials with dummies.

    Each profile keeps its region and endpoints. The one that AWS_PROFILE selects becomes the default, since that
    variable is hidden.
    """
    profiles: dict[str, dict[str, str]] = {}
    services: dict[str, dict[str, str]] = {}
    for section, settings in _sections(environment, *CONFIG).items():
        kind, _, name = section.partition(" ")
        if kind == "services":
            services[section] = settings
        elif kind in ("default", "profile"):
            profiles[name.strip(" \"'") or kind] = _harmless(settings)
    for name, settings in _sections(environment, *CREDENTIALS).items():
        profiles[name] = profiles.get(name, {}) | _harmless(settings)
    selected = environment.get("AWS_DEFAULT_PROFILE") or environment.get("AWS_PROFILE", "")
    if selected in profiles:
        profiles["default"] = profiles[selected]

    variables = NO_OTHER_KEYS | empty_profiles(folder) | DUMMY_KEY
    sections = {name if name == "default" else f"profile {name}": each for name, each in profiles.items()}
    _write(variables[CONFIG[0]], sections | services)
    _write(variables[CREDENTIALS[0]], dict.fromkeys(profiles, DUMMY_KEY))
    return variables


def _harmless(settings: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in settings.items() if name in _HARMLESS}


def _sections(environment: Mapping[str, str], variable: str, usual_file: str) -> dict[str, dict[str, str]]:
    """Return the settings in the file that SDKs would read, by section. A malformed line is skipped."""
    parser = configparser.RawConfigParser(strict=False)
    with suppress(configparser.Error):
        parser.read_string(_text(environment.get(variable) or usual_file))
    return {section: dict(parser[section]) for section in parser.sections()}


def _write(file: str, sections: Mapping[str, Mapping[str, str]]) -> None:
    parser = configparser.RawConfigParser()
    parser.read_dict(sections)
    with open(file, "w", encoding="utf-8") as output:
        parser.write(output)


def _section_names(environment: Mapping[str, str], variable: str, usual_file: str) -> list[str]:
    """Return the sections of the usual file, and of the one that the variable names."""
    text = "\n".join(_text(file) for file in (usual_file, environment.get(variable)) if file)
    return list(dict.fromkeys(re.findall(r"^[ \t]*\[([^\]\r\n]+)\]", text, re.MULTILINE)))


def _text(file: str) -> str:
    """Return a file's text, or "" if it cannot be read."""
    try:
        return read_limited(os.path.expanduser(file)).decode("utf-8-sig", errors="replace")
    except OSError:
        return ""
