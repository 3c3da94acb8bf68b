#!/usr/bin/env python3
"""Runs uv with pip's index settings, which uv does not read itself.

    pip config list | tools/with_pip_settings.py uv pip install ...

It fails without running uv if a setting cannot be passed on, so that uv never goes around the user's mirror. Settings
travel in the environment, because a URL may hold a password.
"""

import ast
import os
import sys
from collections.abc import Mapping

SECTIONS = ("global", "install", ":env:")
"""The sections that `pip install` reads. A later one takes precedence."""
ALIASES = {"pypi-url": "index-url", "default-timeout": "timeout"}
SINGLE_VALUES = {
    "index-url": ("UV_INDEX_URL",),
    "keyring-provider": ("UV_KEYRING_PROVIDER",),
    "cert": ("SSL_CERT_FILE",),
    "client-cert": ("SSL_CLIENT_CERT",),
    "proxy": ("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"),
}
LISTS = {
    "extra-index-url": ("UV_EXTRA_INDEX_URL", " "),
    "find-links": ("UV_FIND_LINKS", ","),
    "trusted-host": ("UV_INSECURE_HOST", " "),
}
"""The variable of each setting, and what separates its values there."""
REPEATED_OPTIONS = ("constraint", "only-binary", "no-binary")
SWITCHES = ("no-index", "no-cache-dir", "require-hashes")
FALSE_WORDS = ("0", "n", "no", "f", "false", "off")


def parse_settings(listing: str) -> dict[str, str]:
    """Return the settings in force, from the output of `pip config list`. Raises ValueError or SyntaxError."""
    by_section: dict[str, dict[str, str]] = {section: {} for section in SECTIONS}
    for line in filter(None, listing.splitlines()):
        key, quoted = line.split("=", 1)
        section, name = key.split(".", 1)
        if section in by_section and (value := ast.literal_eval(quoted)):
            by_section[section][ALIASES.get(name, name)] = value.strip()
    return {name: value for section in SECTIONS for name, value in by_section[section].items()}


def uv_environment(settings: Mapping[str, str], inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the environment for uv. Variables that the user has set for uv itself take precedence."""
    variables = dict(inherited)
    for name, value in settings.items():
        if name in LISTS:
            variable, separator = LISTS[name]
            variables[variable] = separator.join(map(os.path.expanduser, value.split()))
        elif name == "timeout":
            variables["UV_HTTP_TIMEOUT"] = str(max(1, round(float(value))))
        elif name in SINGLE_VALUES:
            variables |= dict.fromkeys(SINGLE_VALUES[name], os.path.expanduser(value))
    if "extra-index-url" in settings:
        variables["UV_INDEX_STRATEGY"] = "unsafe-best-match"  # uv's name for searching all indexes, as pip does
    return variables | {name: value for name, value in inherited.items() if name.startswith("UV_") and value}


def uv_options(settings: Mapping[str, str]) -> list[str]:
    """Return the options for those settings that uv takes only on its command line."""
    options = [f"--{name}" for name in SWITCHES if settings.get(name, "no").lower() not in FALSE_WORDS]
    for name in REPEATED_OPTIONS:
        options += [f"--{name}={value}" for value in settings.get(name, "").split()]
    return options


def main() -> None:
    """Replace this process with the command in its arguments."""
    try:
        settings = parse_settings(sys.stdin.read())
        environment = uv_environment(settings, os.environ)
    except ValueError, SyntaxError:
        sys.exit("The settings of pip cannot be passed to uv.")
    os.execvpe(sys.argv[1], [*sys.argv[1:], *uv_options(settings)], environment)


if __name__ == "__main__":
    main()
