"""Which cluster a command is about: the options --data, --config and --port, and an endpoint's URL."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from trizone.errors import CommandError
from trizone.local.arguments import number_between
from trizone.local.ports import HOST

DATA_DEFAULT = Path("data")


class Endpoint(NamedTuple):
    """Where clients reach a router. Without a `scheme` both HTTP and HTTPS are tried."""

    scheme: str
    host: str
    port: int

    @property
    def address(self) -> str:
        """host:port."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return f"{self.scheme}://{self.address}" if self.scheme else self.address


def parse_endpoint(text: str) -> Endpoint:
    """An argument type: a URL, or host:port."""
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
    config: str = "",
    endpoint: bool = False,
    url_type: Callable[[str], Endpoint] = parse_endpoint,
) -> None:
    """Add --data and --port; --config if `config` says whose settings it takes; and an endpoint if asked for."""
    command.set_defaults(config=[], url=None, endpoint=None)
    command.add_argument(
        "--data", type=Path, metavar="DIR", default=DATA_DEFAULT, help="the data directory of trizone up (./data)"
    )
    others = command.add_mutually_exclusive_group()
    others.add_argument("--port", type=number_between(1, 65_535), help="or: the port of an endpoint on this machine")
    if config:
        others.add_argument("--config", metavar="FILE", action="append", help=f"or: {config}; may be repeated")
    if endpoint:
        others.add_argument("--endpoint", "--endpoint-url", type=parse_endpoint, metavar="URL", help="or: an endpoint")
        others.add_argument("url", nargs="?", type=url_type, metavar="URL", help="the same as --endpoint")


def locate(arguments: argparse.Namespace) -> Path | Endpoint:
    """The cluster's data directory, or its endpoint if this user's `trizone up` does not run it here."""
    endpoint: Endpoint | None = arguments.url or arguments.endpoint
    if arguments.port:
        endpoint = Endpoint("", HOST, arguments.port)
    if endpoint is None:
        return Path(arguments.data)
    if arguments.data is not DATA_DEFAULT:
        raise CommandError("Name the cluster either by --data or by its port or endpoint.")
    from trizone.local.discovery import find_directory

    return find_directory(endpoint.host, endpoint.port) or endpoint


def local_directory(arguments: argparse.Namespace, advice: str = "name its data directory with --data") -> Path:
    """The data directory, for commands that cannot work through an endpoint. Raises CommandError with `advice`."""
    found = locate(arguments)
    if isinstance(found, Endpoint):
        raise CommandError(f"No trizone up of yours on this machine serves {found}; {advice}.", code=1)
    return found


def target_options(arguments: argparse.Namespace) -> list[str]:
    """The options that name the same cluster in a printed command."""
    if arguments.config:
        return [part for path in arguments.config for part in ("--config", str(Path(path).absolute()))]
    return ["--data", str(local_directory(arguments).absolute())]
