"""Redirects the workers of `multiprocessing` that are not forked from their parent, and so lack its patches.

A fork server keeps the environment of its first use, and any clients that its preloaded modules have created. So each
worker's start carries the parent's current AWS variables, and a patch of botocore that keeps DynamoDB requests on this
machine. The worker passes both on to its own workers.

A worker loads this file by its path, because its Python may have no Trizone. Import nothing from Trizone here.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeAlias
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from trizone.testing.redirect.patches import Patches

SERVICES: Final = ("dynamodb", "streams.dynamodb")
_SDK_PREFIXES: Final = ("AWS_", "AMAZON_", "BOTO_")
_FOLDER: Final = str(Path(__file__).parent)
_LOADER: Final = """
from importlib.util import module_from_spec, spec_from_file_location

def load(name):
    spec = spec_from_file_location(f"_trizone_{name}", f"{folder}/{name}.py")
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module

load("workers").set_up_worker(load("patches").Patches(), endpoint, variables)
"""
_Method: TypeAlias = Callable[..., Any]


class _WorkerSetup:
    """Calls `set_up_worker` in the process that unpickles it. A worker does so before it imports the main module."""

    def __init__(self, endpoint: str, variables: Mapping[str, str]) -> None:
        self._names = {"folder": _FOLDER, "endpoint": endpoint, "variables": variables}

    def __reduce__(self) -> tuple[_Method, tuple[object, ...]]:
        return exec, (_LOADER, self._names)


def redirect_workers(patches: Patches, endpoint: str, changes: Callable[[], Mapping[str, str]]) -> None:
    """Make each new worker call `endpoint` instead of other hosts, and give it our AWS variables with the `changes`."""

    def with_setup(original: _Method, name: str) -> Any:
        current = {variable: value for variable, value in os.environ.items() if variable.startswith(_SDK_PREFIXES)}
        return original(name) | {"trizone": _WorkerSetup(endpoint, {**current, **changes()})}

    patches.wrap("multiprocessing.spawn", "get_preparation_data", with_setup)


def set_up_worker(patches: Patches, endpoint: str, variables: Mapping[str, str]) -> None:
    """Replace the AWS variables that this worker has inherited, and patch it for the rest of its life."""
    for name in [name for name in os.environ if name.startswith(_SDK_PREFIXES)]:
        del os.environ[name]
    os.environ.update(variables)
    patches.wrap("botocore.endpoint", "Endpoint.prepare_request", partial(_prepare, endpoint))
    patches.wrap("botocore.httpsession", "ProxyConfiguration.proxy_url_for", partial(proxy_unless_for, endpoint))
    redirect_workers(patches, endpoint, dict)


def _prepare(server: str, original: _Method, endpoint: Any, request: Any) -> Any:
    prepared = original(endpoint, request)
    if endpoint._endpoint_prefix in SERVICES and not is_loopback(prepared.url):
        prepared.url = f"{server}/"
    return prepared


def proxy_unless_for(server: str, original: _Method, configuration: Any, url: str) -> Any:
    """Return the proxy that botocore chooses for the URL, or None if the URL leads to the test server."""
    return None if url.startswith(f"{server}/") else original(configuration, url)


def is_loopback(url: str) -> bool:
    """Return whether the URL names this machine's loopback interface."""
    with suppress(ValueError):
        host = urlsplit(url).hostname or ""
        return host == "localhost" or ip_address(host).is_loopback
    return False
