"""Names the clusters that do run, for a command that found none. It reads records, and connects to nothing."""

import argparse
import os
import shlex
from contextlib import suppress

from trizone.errors import NoClusterError, NoRouterError
from trizone.toolkit.client.target import Endpoint, parse_endpoint
from trizone.toolkit.local import discovery
from trizone.toolkit.local.ports import ALL_ADDRESSES, HOST

_VARIABLES = ("AWS_ENDPOINT_URL_DYNAMODB", "AWS_ENDPOINT_URL")
_THIS_MACHINE = (HOST, ALL_ADDRESSES, "localhost", "::1")


def advice_after(error: BaseException | None, arguments: argparse.Namespace) -> str:
    """Return a hint at another cluster if the error, or one in its chain, says that none was found. Else return ""."""
    if error is None or "url" not in arguments:  # only commands with --data, --port and --endpoint have `url`
        return ""
    named = arguments.url or arguments.endpoint
    port = named.port if named else arguments.port
    if isinstance(error, NoClusterError) or (port and isinstance(error, NoRouterError)):
        return other_cluster(port)
    return advice_after(error.__context__, arguments)


def other_cluster(tried_port: int | None = None) -> str:
    """Return a sentence that says how to reach a running local cluster, or "" if there is none.

    It starts with a space, to be appended to a message. The endpoint in the AWS SDKs' variables is preferred.
    """
    clusters = [each for each in discovery.running_clusters() if each.port != tried_port]
    found = _sdk_endpoint()
    if found and found[1].port != tried_port:
        variable, endpoint = found
        clusters = [each for each in clusters if each.port == endpoint.port]
        if not clusters:
            return f" {variable} names a server on this machine; use it with --endpoint {shlex.quote(str(endpoint))}."
    if not clusters:
        return ""
    (port, host, data), *others = clusters
    option = f"--port {port}" if host in _THIS_MACHINE else f"--data {shlex.quote(data)}"
    subject = f"One of {len(clusters)} local clusters" if others else "A cluster"
    return f" {subject} runs in {data}; use it with {option}."


def _sdk_endpoint() -> tuple[str, Endpoint] | None:
    """Return the AWS variable that sets the SDKs' endpoint and its value, if that is on this machine."""
    for variable in _VARIABLES:
        with suppress(argparse.ArgumentTypeError):
            endpoint = parse_endpoint(os.environ.get(variable, ""))
            return (variable, endpoint) if endpoint.host in _THIS_MACHINE else None
    return None
