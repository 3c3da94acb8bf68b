"""Defines and runs the commands of `trizone regions`, which ask each region's replicator process.

A *link* sends one global table's changes from one region to another. A *strong table* is strongly consistent across
regions, and uses a log that they share, its *journal*. A *witness* region votes in it without having the table.
A link is *parked* while its destination refuses changes whose timestamps are ahead of its clock.
"""

import argparse
import json
from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from google.protobuf.json_format import MessageToDict

from trizone.dynamo.link_states import ACCEPT_COMMAND
from trizone.toolkit.client import client_for
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser
from trizone.toolkit.terminal.tables import RED, Styled, print_table
from trizone.toolkit.terminal.text import printable

_MEMBERS = ("items_here", "items_there", "ranges", "differing", "mended_here", "mended_there", "error")

FIGURES = ("state", "lag", "pending", "sent", "conflicts resolved", "last error")
JOURNAL_COLUMNS = ("strong table", "region", "state", "leader", "kept", "unapplied", "writes", "conflicts", "trouble")


def define_regions(regions: Parser) -> None:
    """Define `trizone regions`."""
    status = regions.add_subcommand("status", "show how far tables' changes have come in other regions", _status)
    status.add_argument("--json", action="store_true", help="print the result as JSON")
    status.add_argument("--details", "-v", action="store_true", help="show each direction between two regions")
    compare = regions.add_subcommand("compare", "compare a table in all regions now, and mend what differs", _compare)
    compare.add_argument("table", help="the global table's name")
    compare.add_argument("--json", action="store_true", help="print the result as JSON")
    detach = regions.add_subcommand(
        "detach", "continue a strong table in one region, when the other two are lost for good", _detach
    )
    detach.add_argument("table", help="the strong table's name")
    detach.add_argument("--unsafe", action="store_true", help="go ahead, and lose what only the other regions had")
    trust = regions.add_subcommand("trust", "release a held link, by naming the region whose items are right", _trust)
    trust.add_argument("table", help="the global table's name")
    trust.add_argument(
        "trusted",
        metavar="region",
        nargs="+",
        help="an undecided item stays if this region has it; name all to keep every item",
    )
    rejoin = regions.add_subcommand("rejoin", "join the regions of a dissolved global table again", _rejoin)
    rejoin.add_argument("table", help="the global table's name")
    accept = regions.add_subcommand(
        "accept-loss", "end a region's wait for others, which may have newer writes", _accept
    )
    accept.add_argument("restored", metavar="region", help="the region that waits, as after a restore")
    accept.add_argument(
        "--without",
        metavar="REGION",
        help="let strong tables go on without this region, and lose what only it has (default: they keep waiting)",
    )
    add_target(accept, config="a replicator's settings")
    add_target(trust, config="a replicator's settings")
    add_target(rejoin, config="a replicator's settings")
    add_target(detach, config="a replicator's settings")
    add_target(status, config="a replicator's settings", url=parse_endpoint)
    add_target(compare, config="a replicator's settings")


def _status(arguments: argparse.Namespace) -> int:
    return show_status(client_for(arguments).links(), as_json=arguments.json, details=arguments.details)


def _detach(arguments: argparse.Namespace) -> None:
    from trizone.cli.region_detaching import detach

    detach(client_for(arguments), arguments.table, unsafe=arguments.unsafe)


def _trust(arguments: argparse.Namespace) -> None:
    from trizone.cli.region_repairs import trust

    trust(client_for(arguments), arguments.table, ",".join(arguments.trusted).split(","))


def _accept(arguments: argparse.Namespace) -> None:
    from trizone.cli.region_repairs import accept_loss, go_on_without

    if arguments.without is None:
        accept_loss(client_for(arguments), arguments.restored)
    else:
        go_on_without(client_for(arguments), arguments.restored, arguments.without)


def _rejoin(arguments: argparse.Namespace) -> None:
    from trizone.cli.region_repairs import rejoin

    rejoin(client_for(arguments), arguments.table)


def _compare(arguments: argparse.Namespace) -> int:
    """Compare the table in all regions, and return 0 if all regions match or were repaired."""
    lines = []
    rows = []
    failed = False
    for region, reply in client_for(arguments).compare(arguments.table).items():
        if reply.error:
            failed = True
            lines.append(f"{region}: {reply.error}.")
            rows.append({"region": region, "error": reply.error})
        for each in reply.comparisons:
            failed = failed or bool(each.error)
            rows.append({"region": region, "other": each.region} | {name: getattr(each, name) for name in _MEMBERS})
            lines.append(_comparison_line(region, each))
    if arguments.json:
        print(json.dumps(rows, indent=2))
    else:
        print("\n".join(lines) or "The table has no replicas.")
    return int(failed)


def _comparison_line(region: str, each: Any) -> str:
    if each.error:
        return f"{region} and {each.region}: not compared: {each.error}"
    counts = f"{each.items_here} and {each.items_there} items, {each.ranges} ranges"
    if not each.differing:
        return f"{region} and {each.region} hold the same ({counts})"
    mended = f"mended {each.mended_here} items here and {each.mended_there} there"
    return f"{region} and {each.region} differed in {each.differing} ranges ({counts}); {mended}"


def show_status(found: dict[str, Any], *, as_json: bool, details: bool = False) -> int:
    """Print each region's replicator status. Returns 1 if one is None, which means no response."""
    missing = int(any(reply is None for reply in found.values()))
    if as_json:
        print(json.dumps(_rows(found), indent=2))
        return missing
    tables = defaultdict(list)
    journals = []
    for region, reply in found.items():
        if reply is None:
            print(f"the replicator of {region} does not answer")
            continue
        for peer in reply.peers:
            if not peer.reachable:
                print(printable(f"{region} cannot reach {peer.region}: {peer.last_error}"))
        journals += [_journal_row(region, journal) for journal in reply.journals]
        for link in reply.links:
            tables[link.table].append((region, link))
    if tables and details:
        links = (each for name in sorted(tables) for each in tables[name])
        rows = ((link.table, source, link.region, *_figures([link])) for source, link in links)
        print_table(("table", "from", "to", *FIGURES), rows)
    elif tables:
        print_table(("table", "regions", *FIGURES), (_table_row(name, tables[name]) for name in sorted(tables)))
    elif not missing and not journals:
        print("no global tables yet")
    for text in _explanations(tables):
        print(f"\n{printable(text)}")
    if journals:
        if tables:
            print()
        print_table(JOURNAL_COLUMNS, sorted(journals, key=lambda row: row[:2]))
    return missing


def _explanations(tables: dict[str, list[tuple[str, Any]]]) -> list[str]:
    """Return what each link in trouble needs, once for both its directions. A region that refuses says more."""
    found: dict[tuple[str, ...], str] = {}
    for name in sorted(tables):
        for source, link in tables[name]:
            key = (name, link.link, *sorted((source, link.region)))
            if link.explanation and (key not in found or ACCEPT_COMMAND in link.explanation):
                found[key] = link.explanation
    return list(dict.fromkeys(found.values()))


def _journal_row(region: str, journal: Any) -> tuple[object, ...]:
    """Return one region's view of a journal, as a row of `JOURNAL_COLUMNS`."""
    region_label = f"{region} (witness)" if region == journal.witness else region
    if journal.standby:  # this replicator does not run the journal, and so has no figures
        note = "no replicator that answered runs this journal"
        return journal.table, region_label, journal.state, "", "", "", "", "", note
    problems = []
    if journal.trouble:
        problems.append(journal.trouble)
    if journal.silent:
        problems.append(f"no answer from {', '.join(journal.silent)}")
    if journal.state == "CREATING":
        problems.append("needs an answer from all three regions")
    return (
        journal.table,
        region_label,
        journal.state,
        journal.leader or Styled("none", RED),
        journal.kept,
        journal.unapplied,
        journal.writes,
        journal.conflicts,
        Styled("; ".join(problems), RED),
    )


def _table_row(name: str, links: Sequence[tuple[str, Any]]) -> Sequence[object]:
    regions = sorted({region for source, link in links for region in (source, link.region)})
    return name, ",".join(regions), *_figures([link for _, link in links])


def _figures(links: Sequence[Any]) -> Sequence[object]:
    """Return the worst state, the longest lag, the sums and the newest error that lasts, of some links."""
    unsettled = ",".join(sorted({link.link if link.explanation else link.state for link in links} - {"ACTIVE"}))
    errors = [(link.last_error_ms, link.last_error) for link in links if link.last_error and not link.has_recovered]
    return (
        Styled("parked", RED) if any(link.parked for link in links) else unsettled or "ACTIVE",
        f"{max(link.lag_seconds for link in links):.1f} s",
        sum(link.pending for link in links),
        sum(link.sent for link in links),
        sum(link.conflicts for link in links),
        max(errors, default=(0, ""))[1],
    )


def _rows(found: dict[str, Any]) -> list[dict[str, Any]]:
    """Convert the replies for --json. Protobuf renders 64-bit integers as strings, so those are converted back."""
    rows = []
    for region, reply in found.items():
        if reply is None:
            rows.append({"region": region, "answers": False})
            continue
        shown = MessageToDict(reply, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)
        for link in shown["links"]:
            for count in ("pending", "sent", "conflicts", "last_error_ms"):
                link[count] = int(link[count])
            del link["has_recovered"]  # scripts get the last error either way, with its time
        for journal in shown["journals"]:
            for count in ("epoch", "kept", "unapplied", "writes", "conflicts"):
                journal[count] = int(journal[count])
        lists = {name: shown[name] for name in ("links", "peers", "journals")}
        rows.append({"region": region, "answers": True, **lists})
    return rows
