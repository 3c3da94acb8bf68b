"""Lets the shell and read-only commands follow the AWS SDKs' endpoint where they would find no cluster.

The variable may name AWS, a tunnel to it or an emulator. So it counts only for a server on loopback that says, to a
request without credentials, that it is Trizone. Commands that change a cluster never follow it.
"""

import argparse
import ipaddress
import os
import sys
from typing import Final

from trizone.cluster.runtime.image import container_port
from trizone.errors import ClientError
from trizone.toolkit.client.target import DATA_DEFAULT, Endpoint, parse_endpoint

SDK_VARIABLE: Final = "AWS_ENDPOINT_URL_DYNAMODB"
PROBE_TIMEOUT_S: Final = 2.0
FOLLOWERS: Final = frozenset(
    {
        *("sql", "status", "tables", "jobs", "logs", "requests", "support-bundle", "throttling"),
        *("table list", "table describe", "table export", "table hot", "stack list", "stack plan"),
        *("trigger list", "trigger failures", "fault list", "node list", "regions status", "user list", "key list"),
    }
)


def follow_sdk_endpoint(arguments: argparse.Namespace) -> None:
    """Give the command the variable's endpoint as if by --endpoint, and say so, if all conditions hold."""
    name = f"{arguments.command} {getattr(arguments, 'action', '')}".rstrip()
    if name not in FOLLOWERS or (name == "throttling" and arguments.mode) or _has_cluster(arguments):
        return
    try:
        endpoint = parse_endpoint(os.environ[SDK_VARIABLE].strip())
    except argparse.ArgumentTypeError:
        return
    if _is_loopback(endpoint.host) and _is_trizone(endpoint):
        print(f"Using the cluster at {endpoint}, which {SDK_VARIABLE} names.", file=sys.stderr)
        arguments.endpoint = endpoint


def _has_cluster(arguments: argparse.Namespace) -> bool:
    """Return whether an option names a cluster or the default folder holds one, even a stopped one."""
    from trizone.toolkit.local.data_directory import REGIONS_FILE

    if arguments.config or arguments.url or arguments.endpoint or arguments.port or arguments.data is not DATA_DEFAULT:
        return True
    return bool(container_port()) or any(os.path.exists(DATA_DEFAULT / name) for name in ("cluster.json", REGIONS_FILE))


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _is_trizone(endpoint: Endpoint) -> bool:
    from trizone.toolkit.client.destination import server_kind
    from trizone.toolkit.client.router_client import RouterClient
    from trizone.toolkit.local.discovery import find_directory

    if find_directory(endpoint.host, endpoint.port):  # its folder has the authority that a probe over HTTPS would need
        return True
    unsigned = RouterClient(endpoint, {"AWS_ACCESS_KEY_ID": ""})
    try:
        unsigned.probe(PROBE_TIMEOUT_S)
    except ClientError:
        return False
    return server_kind(endpoint.host, unsigned.headers) == "trizone"
