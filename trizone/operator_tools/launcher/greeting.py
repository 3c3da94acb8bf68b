"""What `trizone up` prints when it is ready. Every command in it can be pasted into another terminal."""

import contextlib
import shlex
import socket
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from trizone.cluster.net.handshakes import TRUST_TABLE
from trizone.operator_tools.launcher.options import UpOptions
from trizone.toolkit.local.ports import ALL_ADDRESSES
from trizone.toolkit.terminal.text import command_line, counted

ALL_HIDDEN = "The disk hides both the values and the keys of items, once `trizone tables` says `on`."
VALUES_HIDDEN = "The disk hides the values of items, but their keys stay readable. See `trizone manual encryption`."


@dataclass(frozen=True)
class Started:
    """What the greeting says about one region's cluster.

    `enforces` says whether it enforces authentication. `console` and `dax` are URLs, or empty if those do not run.
    """

    region: str
    endpoint: str
    data: Path
    nodes: int
    enforces: bool
    certificates: Path | None
    console: str = ""
    encryption_key_file: str = ""
    dax: str = ""
    hides_keys: bool = False
    """Whether its disk hides the keys of items, if its tables are encrypted."""


def say(line: str) -> None:
    """Print a progress line to standard error."""
    with contextlib.suppress(OSError):  # a terminal that went away is no reason to stop
        print(line, file=sys.stderr, flush=True)


def announce_ready(text: str, on_ready: Callable[[], None]) -> None:
    """Print the greeting and call `on_ready`, also if nobody reads the output any more."""
    with contextlib.suppress(OSError):
        print(text, flush=True)
    on_ready()


def greeting(cluster: Started, options: UpOptions) -> str:
    """Return the greeting for a cluster of one region."""
    shape = f"{counted(cluster.nodes, 'storage node')} in 3 zones, {counted(options.routers, 'router')}"
    if options.single_process:
        shape += ", all in one process"
    place = "data is gone when it stops" if options.ephemeral else f"data in {cluster.data}"
    indent = " " * len("    dynamodb = boto3.resource(")
    keys = "" if cluster.enforces else f',\n{indent}aws_access_key_id="any", aws_secret_access_key="any"'
    return _paragraphs(
        f"Trizone is ready at {cluster.endpoint}  ({shape}; {place})",
        cluster.console and f"The console is at {cluster.console}",
        cluster.dax and f"DAX clients connect to {cluster.dax}",
        _access([cluster], options),
        _trust(cluster),
        "    import boto3\n"
        f'    dynamodb = boto3.resource("dynamodb", endpoint_url="{cluster.endpoint}", '
        f'region_name="{cluster.region}"{keys})',
        _encryption([cluster], options),
        _archive(options),
        _next_steps(["status"], cluster.data, options),
    )


def regions_greeting(clusters: Sequence[Started], options: UpOptions) -> str:
    """Return the greeting for the regions that one launcher runs."""
    first = clusters[0]
    width = max(len(cluster.region) for cluster in clusters)
    return _paragraphs(
        f"Trizone is ready at {first.endpoint}  (region {first.region}; each region is a cluster of its own)",
        "\n".join(f"    {cluster.region:<{width}}  {cluster.endpoint}" for cluster in clusters),
        "\n".join(f"The console is at {each.console}  (region {each.region})" for each in clusters if each.console),
        "\n".join(f"DAX clients connect to {each.dax}  (region {each.region})" for each in clusters if each.dax),
        "A table gets a replica in another region by UpdateTable with ReplicaUpdates.",
        _access(clusters, options),
        _encryption(clusters, options),
        _archive(options),
        _next_steps(["regions", "status"], first.data.parent if len(clusters) > 1 else first.data, options),
    )


def _paragraphs(*paragraphs: str) -> str:
    """Join the paragraphs that are not empty."""
    return "\n\n".join(filter(None, paragraphs))


def _trust(cluster: Started) -> str:
    """Return the paragraphs on trusting the certificate of a cluster with TLS."""
    if not cluster.certificates:
        return ""
    return _paragraphs(
        "Clients must trust the cluster's authority. This serves Python, Go and the AWS CLI; for other SDKs, see\n"
        f"{TRUST_TABLE}",
        f"    export AWS_CA_BUNDLE={shlex.quote(str(cluster.certificates / 'ca.pem'))}",
    )


def _access(clusters: Sequence[Started], options: UpOptions) -> str:
    """Return the paragraphs on authentication, if any."""
    creating = [
        _command(["user", "create", "root", "--admin"], each.data, options) for each in clusters if each.enforces
    ]
    if not creating:
        return (
            "Authentication is not enforced: anyone who reaches the port has full access." if options.container else ""
        )
    return _paragraphs(
        "It listens on all addresses of this machine." if options.host == ALL_ADDRESSES else "",
        "Requests must be signed. If you have no user yet, create one and export the two variables that this prints:",
        "\n".join(creating),
    )


def _encryption(clusters: Sequence[Started], options: UpOptions) -> str:
    hidden = ALL_HIDDEN if all(cluster.hides_keys for cluster in clusters) else VALUES_HIDDEN
    if options.settings.get("kms_endpoint"):
        return f"All tables are encrypted with the keys of kms_endpoint.\n{hidden}"
    files = " and ".join(sorted({cluster.encryption_key_file for cluster in clusters} - {""}))
    if not files:
        return ""
    if options.ephemeral:
        return f"All tables are encrypted.\n{hidden}"
    return (
        f"All tables are encrypted with the keys in {files}\n"
        f"Keep a copy: without it, all data and backups are lost.\n{hidden}"
    )


def _archive(options: UpOptions) -> str:
    if options.ephemeral or "archive" in options.settings:
        return ""
    return "Backups go to the data directory: they undo mistakes, not a lost disk. See `trizone manual backups`."


def _next_steps(status: Sequence[str], data: Path, options: UpOptions) -> str:
    commands = [status, ["logs"], ["stop"]] if options.detach else [status]
    return _paragraphs(
        "\n".join(_command(words, data, options) for words in commands),
        "It runs in the background." if options.detach else "Ctrl-C stops it.",
    )


def _command(words: Sequence[str], data: Path, options: UpOptions) -> str:
    # Docker's default host name is the container's id.
    prefix = f"docker exec {shlex.quote(socket.gethostname())} " if options.container else ""
    return f"    {prefix}{command_line(*words, '--data', data)}"
