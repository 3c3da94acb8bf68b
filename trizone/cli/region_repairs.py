"""Runs the commands of `trizone regions` that decide about global tables: `trust`, `rejoin` and `accept-loss`."""

from collections.abc import Sequence

from trizone.dynamo.link_states import ACCEPT_COMMAND
from trizone.errors import CommandError
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.terminal.text import printable


def trust(client: ClusterClient, table: str, regions: Sequence[str]) -> None:
    """Release the table's held links that end in one of these regions. Raises CommandError, ClientError."""
    if not _repair(client, table, regions):
        where = " or ".join(dict.fromkeys(regions))
        raise CommandError(f"Table {table} has no held link to {where}, so nothing was changed.", code=1)
    print(f"A region that is not trusted moves its undecided items to a table {table}.removed-DATE-TIME-undecided.")


def rejoin(client: ClusterClient, table: str) -> None:
    """Make the regions of a dissolved table replicas again. Raises CommandError, ClientError."""
    if not _repair(client, table, ()):
        print(f"All regions that have table {table} are replicas already, so nothing was changed.")
        print("A held link needs trizone regions trust instead.")


def accept_loss(client: ClusterClient, region: str) -> None:
    """Let a restored region serve all its global tables as they are. Raises CommandError, ClientError."""
    reply = client.accept_loss(region)
    for table in reply.tables:
        print(printable(f"Table {table} serves all requests again."))
    if reply.error:
        raise CommandError(printable(f"{reply.error.rstrip('.')}. Repeat the command."), code=1)
    if reply.tables:
        print(f"Updates in {region} replace newer versions in the other regions once those answer.")
    elif not reply.awaited:
        print(f"No table of {region} waits for another region, so nothing was changed.")
    _print_awaited(region, reply.awaited)


def go_on_without(client: ClusterClient, region: str, without: str) -> None:
    """End the wait of a region's strong tables for the region `without`. Raises CommandError, ClientError."""
    if without in ("", region):
        raise CommandError(f"--without needs the other region for which {region} waits, so nothing was changed.")
    reply = client.accept_loss(region, without)
    if reply.error:
        raise CommandError(printable(f"{reply.error.rstrip('.')}."), code=1)
    for table in reply.tables:
        print(printable(f"Table {table} goes on without {without}, and without any writes that only it has."))
    _print_awaited(region, reply.awaited)
    if not reply.tables:
        raise CommandError(
            printable(f"No strong table of {region} waits for {without}, so nothing was changed."), code=1
        )


def _print_awaited(region: str, awaited: Sequence[str]) -> None:
    for other in awaited:
        command = f"{ACCEPT_COMMAND} {region} --without {other}"
        print(printable(f"Strong tables wait for {other}. To give up the writes that only it has, run: {command}"))


def _repair(client: ClusterClient, table: str, trusted: Sequence[str]) -> bool:
    """Give the order, print the links that it has changed, and return whether there are any."""
    reply = client.repair_links(table, trusted)
    for link in reply.links:
        print(printable(f"The link between {link} is being refilled."))
    if reply.errors:
        advice = " Repeat the command for the remaining links." if reply.links else ""
        raise CommandError(printable(". ".join(reply.errors)) + f".{advice}", code=1)
    if reply.links:
        print("trizone regions status shows ACTIVE when that is done.")
    return bool(reply.links)
