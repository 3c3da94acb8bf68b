"""Finds a command's *target*, the cluster that it works on, from --data, --port, --endpoint and --config."""

import argparse
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from trizone.cluster.runtime.image import container_port
from trizone.errors import RefusedError, SetupError
from trizone.toolkit.local.ports import HOST
from trizone.toolkit.terminal.arguments import folder_path, number_between

DATA_DEFAULT = Path("data")


class Endpoint(NamedTuple):
    """Where clients reach a router. Without a `scheme` both HTTP and HTTPS are tried."""

    scheme: str
    host: str
    port: int

    @property
    def address(self) -> str:
        """The address as host:port, with brackets around an IPv6 host."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return f"{self.scheme}://{self.address}" if self.scheme else self.address


class SettingsFiles(NamedTuple):
    """The settings of one of a cluster's processes. Later files override earlier ones."""

    paths: Sequence[str]


type Target = Path | Endpoint | SettingsFiles
"""A path is the data directory of `trizone up`."""


def parse_endpoint(text: str) -> Endpoint:
    """Parse a URL or host:port. Raises ArgumentTypeError, so that argparse can use it as a type."""
    try:
        url = urlsplit(text if "://" in text else f"//{text}")
        port = url.port or {"http": 80, "https": 443}.get(url.scheme)
        if url.scheme in ("", "http", "https") and url.hostname and port and url.path in ("", "/") and " " not in text:
            return Endpoint(url.scheme, url.hostname, port)
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(f"{text!r} is not an endpoint, such as http://127.0.0.1:8000")


def add_target(
    command: argparse.ArgumentParser,
    *,
    config: str = "the settings of any of its processes",
    url: Callable[[str], Endpoint] | None = None,
) -> None:
    """Add the options that name a cluster to a command.

    `config` tells the help whose settings --config takes. With `url`, which parses it, an endpoint may be positional.
    """
    command.set_defaults(config=[], url=None)
    group = command.add_argument_group("choosing the cluster")
    group.add_argument(
        "--data",
        type=folder_path,
        metavar="DIR",
        default=DATA_DEFAULT,
        help="use the cluster in this data directory (default: %(default)s)",
    )
    others = group.add_mutually_exclusive_group()
    others.add_argument("--port", type=number_between(1, 65_535), help="use the one at this local port instead")
    others.add_argument("--config", metavar="FILE", action="append", help=f"find it by {config} instead (repeatable)")
    others.add_argument(
        "--endpoint", "--endpoint-url", type=parse_endpoint, metavar="URL", help="use the one at this endpoint instead"
    )
    if url:
        others.add_argument("url", nargs="?", type=url, metavar="URL", help="the same as --endpoint")


def locate(arguments: argparse.Namespace) -> Target:
    """Return the cluster that the options name. An endpoint of this user's `trizone up` gives its data directory."""
    if arguments.config:
        return SettingsFiles(arguments.config)
    endpoint: Endpoint | None = arguments.url or arguments.endpoint
    if arguments.port:
        endpoint = Endpoint("", HOST, arguments.port)
    # `is DATA_DEFAULT` means that --data was not given. The container image may have recorded its cluster's port.
    if endpoint is None and arguments.data is DATA_DEFAULT and (port := container_port()):
        endpoint = Endpoint("", HOST, port)
    if endpoint is None:
        return Path(arguments.data)
    if arguments.data is not DATA_DEFAULT:
        raise SetupError("Name the cluster either by --data or by its port or endpoint.")
    from trizone.toolkit.local.discovery import find_directory

    return find_directory(endpoint.host, endpoint.port) or endpoint


def needs_settings(endpoint: Endpoint, advice: str) -> RefusedError:
    """Return the error of a command that cannot work through a router."""
    return RefusedError(f"No trizone up of yours on this machine serves {endpoint}; {advice}.")


def local_directory(arguments: argparse.Namespace) -> Path:
    """Return the data directory, for commands that only work on `trizone up`. Raises ClientError."""
    found = locate(arguments)
    advice = "name its data directory with --data"
    if isinstance(found, Endpoint):
        raise needs_settings(found, advice)
    if isinstance(found, SettingsFiles):
        file = Path(found.paths[0]).resolve()
        if not (file.is_file() and file.parent.name == "config" and (file.parents[1] / "cluster.json").exists()):
            raise RefusedError(f"{found.paths[0]} is not a settings file that trizone up wrote; {advice}.")
        return file.parents[1]
    return found


def target_options(arguments: argparse.Namespace) -> list[str]:
    """Return the options that name the same cluster in a printed command."""
    if arguments.config:
        return [part for path in arguments.config for part in ("--config", str(Path(path).absolute()))]
    return ["--data", str(local_directory(arguments).absolute())]
