"""Writes AWS configuration files with the names of the user's profiles and dummy keys, for programs that name one.

Nothing but the names is copied, so no key, role, single sign-on or credential process reaches the program.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path

from trizone.cluster.runtime.text_decoding import read_limited
from trizone.toolkit.local.aws_environment import DUMMY_KEY


def write_dummy_profiles(folder: Path, environment: Mapping[str, str], region: str) -> dict[str, str]:
    """Write the files for the user with this environment into the folder. Return the variables that name them."""
    names = _section_names(environment, "AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")
    configured = _section_names(environment, "AWS_CONFIG_FILE", "~/.aws/config")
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


def _section_names(environment: Mapping[str, str], variable: str, usual_file: str) -> list[str]:
    """Return the sections of the usual file, and of the one that the variable names. An unreadable file has none."""
    names = []
    for file in filter(None, (usual_file, environment.get(variable))):
        try:
            text = read_limited(os.path.expanduser(file)).decode("utf-8-sig", errors="replace")
        except OSError:
            continue
        names += re.findall(r"^[ \t]*\[([^\]\r\n]+)\]", text, re.MULTILINE)
    return list(dict.fromkeys(names))
