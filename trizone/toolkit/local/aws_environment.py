"""The environment variables that send a program's DynamoDB calls to Trizone, and keep it from using AWS.

Everything that starts a user's program uses them: `trizone run`, scenarios, handlers, and the runners of Python suites.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

from trizone.toolkit.local.tox_settings import pass_env_settings

ENDPOINT_VARIABLES: Final = ("AWS_ENDPOINT_URL_DYNAMODB", "AWS_ENDPOINT_URL_DYNAMODB_STREAMS")
IGNORES_ENDPOINTS: Final = "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"
DUMMY_KEY: Final = {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any"}
CREDENTIAL_FILES: Final = (
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_CREDENTIAL_PROFILES_FILE",
    "BOTO_CONFIG",
)
NO_OTHER_KEYS: Final = {
    **dict.fromkeys(CREDENTIAL_FILES, os.devnull),
    "AWS_SDK_LOAD_CONFIG": "1",  # otherwise the JavaScript SDK v2 ignores those variables, and reads ~/.aws
    "AWS_EC2_METADATA_DISABLED": "true",
}
"""With these, SDKs find no credentials in files or in the metadata service."""
NODE_HOOK: Final = Path(__file__).with_name("node_endpoint.cjs")
_HIDDEN: Final = (
    "AWS_ACCESS_KEY",
    "AWS_SECRET_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_SECURITY_TOKEN",
    "AWS_BEARER_TOKEN",
    "AWS_PROFILE",
    "AWS_DEFAULT_PROFILE",
    "AWS_CREDENTIAL",
    "AWS_CONTAINER_",
    "AWS_WEB_IDENTITY_",
    "AWS_ROLE_",
    "AMAZON_ACCESS_KEY",
    "AMAZON_SECRET_",
    "AMAZON_SESSION_TOKEN",
    # SDKs refuse these two beside a custom endpoint.
    "AWS_USE_FIPS_ENDPOINT",
    "AWS_USE_DUALSTACK_ENDPOINT",
)
"""Prefixes of the variables that a program with dummy credentials must not inherit."""


def region_in(environment: Mapping[str, str]) -> str:
    """Return the region that the variables name, or us-east-1."""
    return environment.get("AWS_DEFAULT_REGION") or environment.get("AWS_REGION") or "us-east-1"


def empty_profiles(folder: Path) -> dict[str, str]:
    """Create empty files in the folder, and return the variables that name them in place of the null device.

    The Java SDK v1 logs a stack trace for anything but a regular file.
    """
    credentials, config = folder / "aws-credentials", folder / "aws-config"
    credentials.touch()
    config.touch()
    return dict.fromkeys(CREDENTIAL_FILES, str(credentials)) | {"AWS_CONFIG_FILE": str(config)}


def dummy_environment(
    inherited: Mapping[str, str], endpoint: str, region: str, variables: Mapping[str, str] = {}
) -> dict[str, str]:
    """Return `inherited` with the endpoint, dummy credentials and no source of real ones, and then with `variables`.

    The endpoints of other services stay.
    """
    kept = without_hidden(inherited)
    own = {**NO_OTHER_KEYS, **DUMMY_KEY, "AWS_REGION": region, "AWS_DEFAULT_REGION": region, **variables}
    return kept | own | redirection(kept, endpoint, own)


def without_hidden(inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a program with dummy credentials may inherit."""
    return {name: value for name, value in inherited.items() if not is_hidden(name)}


def is_hidden(name: str) -> bool:
    """Return whether a program that gets dummy credentials must not inherit this variable."""
    return name.startswith(_HIDDEN)


def redirection(inherited: Mapping[str, str], endpoint: str, also_passed: Collection[str] = ()) -> dict[str, str]:
    """Return the variables that send DynamoDB calls to the endpoint. Task runners pass them on, with `also_passed`."""
    variables = dict.fromkeys(ENDPOINT_VARIABLES, endpoint)
    variables[IGNORES_ENDPOINTS] = "false"  # it overrides a profile's setting
    direct = inherited.get("no_proxy") or inherited.get("NO_PROXY", "")
    if (inherited.get("http_proxy") or inherited.get("HTTP_PROXY")) and direct != "*":
        variables |= dict.fromkeys(("no_proxy", "NO_PROXY"), extended(direct, ",", "127.0.0.1"))
    variables |= node_preload(inherited)
    return variables | through_task_runners(inherited, [*variables, *also_passed])


def node_preload(inherited: Mapping[str, str], file: Path = NODE_HOOK) -> dict[str, str]:
    """Return the variable that loads a file into every Node process.

    The default file sets the endpoint in JavaScript SDKs that do not read the endpoint variables.
    """
    quoted = str(file).replace("\\", "\\\\").replace('"', '\\"')
    return {"NODE_OPTIONS": extended(inherited.get("NODE_OPTIONS", ""), " ", f'--require "{quoted}"')}


def through_task_runners(inherited: Mapping[str, str], names: Collection[str]) -> dict[str, str]:
    """Return the variables that make tox and Turborepo pass on those with these names, which they would drop."""
    passed = ",".join((*names, "TOX_OVERRIDE", "TURBO_ENV_MODE"))
    given = inherited.get("TOX_OVERRIDE", "")
    overrides = ";".join(f"{setting}+={passed}" for setting in pass_env_settings(given))
    return {"TOX_OVERRIDE": extended(given, ";", overrides), "TURBO_ENV_MODE": "loose"}


def passed_names(environment: Mapping[str, str]) -> list[str]:
    """Return the names that `through_task_runners` has added to this environment's overrides for tox."""
    return environment["TOX_OVERRIDE"].rpartition("+=")[2].split(",")


def extended(value: str, separator: str, addition: str) -> str:
    """Return the value of a variable that holds a list, with the addition at its end unless it has that."""
    if f"{separator}{addition}{separator}" in f"{separator}{value}{separator}":
        return value
    return f"{value}{separator}{addition}" if value else addition
