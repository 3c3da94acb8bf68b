"""Lists the tables whose requests keep failing through the cluster's own fault, as the routers report them. No I/O."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from trizone.cluster.timekeeping.reporting import process_name
from trizone.cluster.wire import common_pb2

NAMED_MAX: Final = 10
REMEDY: Final = "trizone requests shows each failed request, with its error and its attempts."


class FailingRequests(msgspec.Struct, frozen=True):
    """So many `failed` of the `requests` that a router has answered in the last `seconds`.

    `table` is empty for all tables together. `nodes` has the number of failures by the node that was asked last.
    """

    router: str
    table: str
    failed: int
    requests: int
    seconds: int
    nodes: dict[str, int]


def failing_requests(routers: Iterable[common_pb2.RouterRecord]) -> tuple[FailingRequests, ...]:
    """Return the reports of all routers, those with most failures first."""
    found = []
    for router in routers:
        address = router.advertised or router.address
        name = process_name(router.name, address) if address else router.name
        for each in router.failing:
            nodes = dict(sorted(each.nodes.items(), key=lambda pair: (-pair[1], pair[0])))
            found.append(FailingRequests(name, each.table, each.failed, each.requests, each.seconds, nodes))
    return tuple(sorted(found, key=lambda each: (-each.failed, each.router, each.table)))


def describe_failing_requests(reports: Sequence[FailingRequests]) -> Iterator[tuple[str, str, str]]:
    """Yield the subject, the text and the remedy of the first reports."""
    for each in reports[:NAMED_MAX]:
        of_table = f" for {each.table}" if each.table else ""
        nodes = ", ".join(f"{count:,} at {node}" for node, count in each.nodes.items())
        share = f"{each.failed:,} of {each.requests:,} requests{of_table}"
        text = f"{share} have failed at {each.router} in {each.seconds} s"
        yield each.table or each.router, f"{text} ({nodes})." if nodes else f"{text}.", REMEDY
