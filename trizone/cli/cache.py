"""`trizone cache`: runs a cache for DAX clients, or sends a command to one.

The operators' clients are imported late, because a running cache does not need them.
"""

import argparse
import os
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple, get_type_hints

import msgspec

from trizone.cli.services import define_service, run_service
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.configuration import problem_text
from trizone.errors import CommandError
from trizone.toolkit.client.target import Endpoint, SettingsFiles, add_target, locate, needs_settings, parse_endpoint
from trizone.toolkit.local.data_directory import CERTIFICATES_FOLDER, clusters_in
from trizone.toolkit.terminal.arguments import Parser, byte_size

_FLAGS = {
    "--listen": ("listen", "HOST:PORT", "listen here; any address but loopback needs TLS (default: 127.0.0.1:8111)"),
    "--advertise": ("dax_advertise", "HOST:PORT", "send clients to this address (default: the one that they reached)"),
    "--router": ("router_endpoint", "URL", "cache the cluster at this endpoint (default: http://127.0.0.1:8000)"),
    "--region": ("region", "REGION", "sign for this region of the cluster (default: us-east-1)"),
    "--size": ("dax_bytes_max", "SIZE", "limit items and queries together to this size (default: 256MiB)"),
    "--record-ttl": ("dax_record_ttl", "SECONDS", "cache items for this long; 0 is no limit (default: 300)"),
    "--query-ttl": ("dax_query_ttl", "SECONDS", "cache queries and scans for this long; 0 is off (default: 300)"),
    "--refresh-delay": ("dax_refresh_delay", "SECONDS", "leave a transaction's items stale for this long (default: 0)"),
    "--certificate": ("dax_certificate", "FILE", "serve daxs:// with this PEM certificate (default: none)"),
    "--key": ("dax_key", "FILE", "read the certificate's private key from this PEM file (default: none)"),
}
"""The options that start a cache, each with its setting, its metavar and its help text."""
_COMMANDS = {
    "flush": "forget all cached items and queries",
    "advance": "move the cache's clock forward, so that entries expire",
    "statistics": "show hits, misses and sizes",
}


class _CacheAddress(NamedTuple):
    """How to reach a cache. If `region` or `authorities` (a CA file) is empty, the AWS variables supply it."""

    endpoint: Endpoint
    region: str = ""
    authorities: str = ""


def define_cache(cache: Parser) -> None:
    """Define `trizone cache`."""
    define_service(cache)
    for flag, (setting, metavar, text) in _FLAGS.items():
        kind: Callable[[str], object] = byte_size if flag == "--size" else partial(_setting_text, setting)
        cache.add_argument(flag, dest=setting, metavar=metavar, help=text, type=kind)
    cache.set_defaults(run=_serve)
    actions = cache.add_subparsers(dest="action", metavar="COMMAND")
    for name, text in _COMMANDS.items():
        command = actions.add_parser(name, help=text, description=text)
        command.set_defaults(run=_control, seconds=0.0)
        if name == "advance":
            command.add_argument("seconds", type=_seconds, metavar="SECONDS", help="the number of seconds to skip")
        if name == "statistics":
            command.add_argument("--json", action="store_true", help="print the result as JSON")
        add_target(command, config="the cache's settings")
        command.add_argument(
            "--dax",
            type=_dax_url,
            metavar="URL",
            help="use the cache at this address, such as dax://127.0.0.1:8111 (default: the cluster's cache)",
        )


def _serve(arguments: argparse.Namespace) -> None:
    """Run a cache in this process, passing the options to it as environment variables."""
    for setting, _, _ in _FLAGS.values():
        if (value := getattr(arguments, setting)) is not None:
            os.environ[f"TRIZONE_{setting.upper()}"] = str(value)
    run_service(arguments)


def _setting_text(setting: str, text: str) -> str:
    """Check a setting's value here, because the service would blame the environment variable that carries it."""

    try:
        msgspec.convert(text, get_type_hints(CacheSettings, include_extras=True)[setting], strict=False)
    except ValueError as error:
        problem = problem_text(str(error)).replace("float", "a number of seconds").removesuffix(", got str")
        raise argparse.ArgumentTypeError(f"{text!r} is wrong: {problem}") from None
    return text


def _seconds(text: str) -> float:
    from trizone.cache.control import ADVANCE_S_MAX

    with suppress(ValueError):
        if 0 <= float(text) <= ADVANCE_S_MAX:
            return float(text)
    raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds from 0 to {ADVANCE_S_MAX:.0f}")


def _dax_url(text: str) -> Endpoint:
    scheme, _, address = text.partition("://")
    with suppress(argparse.ArgumentTypeError):
        if scheme in ("dax", "daxs"):
            return parse_endpoint(address)._replace(scheme=scheme)
    raise argparse.ArgumentTypeError(f"{text!r} is not a cache's URL, such as dax://127.0.0.1:8111")


def _control(arguments: argparse.Namespace) -> None:
    """Send `flush`, `advance` or `statistics` to the running caches, and print the result."""
    from trizone.cache.control import CacheCommand, dax_signature, send_command
    from trizone.toolkit.client.dynamo_client import client_tls_context
    from trizone.toolkit.terminal.json_output import print_json

    def variable(name: str) -> str:
        return os.environ.get(f"AWS_{name}", "").strip()

    for flag, (setting, _, _) in _FLAGS.items():
        if getattr(arguments, setting) is not None:
            raise CommandError(f"{flag} is for starting a cache; name a running one with --dax.")
    caches = [_CacheAddress(arguments.dax)] if arguments.dax else _caches(arguments)
    if arguments.action == "statistics" and len(caches) > 1:
        raise CommandError("Each region has its own cache; name one with --dax, or its folder with --data.")
    for (scheme, host, port), region, authorities in caches:
        command = CacheCommand(arguments.action, arguments.seconds)
        if key := variable("ACCESS_KEY_ID"):
            region = region or variable("REGION") or variable("DEFAULT_REGION") or "us-east-1"
            secret = variable("SECRET_ACCESS_KEY")
            token = variable("SESSION_TOKEN")
            command.signature = dax_signature(key, secret, token, region, time.time())
        tls = client_tls_context(authorities or variable("CA_BUNDLE")) if scheme == "daxs" else None
        statistics = send_command(host, port, tls, command)
    if arguments.action == "flush":
        print("The cache is empty.")
    elif arguments.action == "advance":
        print(f"The cache's clock has advanced by {arguments.seconds:g} s.")
    elif arguments.json:
        print_json(statistics)
    else:
        for name, value in statistics.items():
            counts = sorted(value.items()) if isinstance(value, dict) else [("", value)]
            for operation, count in counts:
                print(f"{name.replace('_', ' '):<14}{operation:<24}{count:>14,}")


def _caches(arguments: argparse.Namespace) -> list[_CacheAddress]:
    """Find the target's caches. It never guesses the usual port, where another cluster's cache may listen."""
    from trizone.toolkit.client.located_cluster import settings_in

    target = locate(arguments)
    if isinstance(target, Endpoint):
        raise needs_settings(target, "name the cluster's endpoint, or the cache with --dax dax://HOST:PORT")
    if isinstance(target, SettingsFiles):
        settings = settings_in(target.paths, [CacheSettings])
        endpoint = parse_endpoint(settings.listen.replace("0.0.0.0:", "127.0.0.1:"))
        return [_CacheAddress(endpoint._replace(scheme="daxs" if settings.dax_key else "dax"), settings.region)]
    runs = [(each.path, each.run_file()) for each in clusters_in(Path(target)) if each.in_use()]
    caches = []
    for path, run in runs:
        if not run:
            continue
        for process in run.processes:
            if process.role == "cache":
                scheme = "daxs" if process.https else "dax"
                endpoint = _dax_url(f"{scheme}://{process.address}")
                caches.append(_CacheAddress(endpoint, process.region, f"{path}/{CERTIFICATES_FOLDER}/ca.pem"))
    if not caches:
        raise CommandError(f"No cache runs in {target}; start one with trizone up --dax, or name one with --dax.", 1)
    return caches
