"""The destination of a command that writes items in bulk: its options, and the client for it."""

import argparse
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from trizone.toolkit.client import routers_of
from trizone.toolkit.client.target import Endpoint, add_target, locate
from trizone.toolkit.terminal.progress import print_progress

if TYPE_CHECKING:
    from trizone.toolkit.client.router_client import RouterClient


def add_destination(command: argparse.ArgumentParser, url: Callable[[str], Endpoint] | None = None) -> None:
    """Add the options of `add_target`, and the one that allows AWS."""
    add_target(command, url=url)
    command.add_argument("--write-to-aws", action="store_true", help="allow a destination that is DynamoDB itself")


@contextmanager
def destination_for(
    arguments: argparse.Namespace, announce: Callable[[Endpoint], None] = lambda _: None
) -> Iterator[RouterClient]:
    """Yield a client of the destination that the options name. Raises CommandError and ClientError.

    `announce` gets the endpoint first. Without --write-to-aws, an AWS host name is refused before it is resolved.
    """
    from trizone.toolkit.client.destination import check_not_aws, warn_unless_trizone

    if named := arguments.url or arguments.endpoint:
        announce(named)
        if not arguments.write_to_aws:
            check_not_aws(named)
    cluster = routers_of(locate(arguments))
    if not named:
        announce(cluster.endpoint())
    with cluster.api() as client:
        if not arguments.write_to_aws:
            check_not_aws(client.endpoint, cluster.router.headers)
        warn_unless_trizone(client.endpoint, cluster.router.headers, print_progress)
        yield client
