"""Collects what the routers of a cluster keep in memory: their slow and failed requests, and audit records.

Each router is asked at an address of its own if this machine reaches one. Otherwise the shared endpoint is asked again
and again, on new connections, until every router has answered or the tries are used up.
"""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from trizone.api.http.messages import CLUSTER_HEADER
from trizone.cluster.monitoring.audit import AuditRecord
from trizone.cluster.monitoring.kept_requests import (
    AUDIT_PATH,
    REQUESTS_PATH,
    ROUTERS_PATH,
    KeptPage,
    KeptQuery,
    RouterIdentity,
)
from trizone.cluster.monitoring.request_feed import RequestRecord
from trizone.errors import AccessError, ClientError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

TIMEOUT_S: Final = 3.0
"""The timeout for one answer. It exceeds the time for which a router waits for auto-admin."""
SEARCH_S: Final = 5.0
"""No new round of polls at a shared address begins after this."""
POLLS_PER_ROUTER: Final = 12
"""With this many polls for each router, random load balancing misses a given router once in 160,000 times."""
THREADS: Final = 8
SEEN_MAX: Final = 64
"""The most routers that a query names as already seen, to bound its length."""
UNKNOWN_ROUTERS: Final = "Auto-admin did not list the routers, so there may be others."


class Collected[Record](msgspec.Struct, frozen=True):
    """The records of each router that has answered, by its name and address.

    `problems` has a sentence for each router that has not, and one if the list of routers is unknown.
    """

    by_router: dict[str, list[Record]]
    problems: list[str]


def kept_requests(routers: Sequence[RouterClient], query: KeptQuery) -> tuple[list[RequestRecord], list[str]]:
    """Return the matching requests of all routers, oldest first, and the `Collected.problems`. Raises ClientError."""
    collected = collect(routers, REQUESTS_PATH, KeptPage[RequestRecord], query)
    named = (replace(each, router=router) for router, records in collected.by_router.items() for each in records)
    return sorted(named, key=lambda each: each.time), collected.problems


def audit_records(routers: Sequence[RouterClient]) -> Collected[AuditRecord]:
    """Return the latest audit records of all routers. Only admins may. Raises ClientError."""
    return collect(routers, AUDIT_PATH, KeptPage[AuditRecord], KeptQuery())


def collect[Record](
    routers: Sequence[RouterClient], path: str, kind: type[KeptPage[Record]], query: KeptQuery
) -> Collected[Record]:
    """Read a page from each router of the cluster that `routers` lead to.

    Raises ClientError if none answers, or the credentials are refused.
    """
    with ThreadPoolExecutor(THREADS, "trizone-collect") as pool:
        return _RouterSearch(pool, path, kind, query).run(routers)


class _RouterSearch[Record]:
    """The state of one `collect`."""

    def __init__(self, pool: ThreadPoolExecutor, path: str, kind: type[KeptPage[Record]], query: KeptQuery) -> None:
        self._pool = pool
        self._path = path
        self._kind = kind
        self._query = query
        self._pages: dict[RouterIdentity, list[Record]] = {}
        self._errors: dict[str, ClientError] = {}  # by address
        self._entries: list[RouterClient] = []  # the given clients through which some router has answered

    def run(self, routers: Sequence[RouterClient]) -> Collected[Record]:
        """Poll the given routers, then the missing ones at their own addresses, and then the shared addresses."""
        self._entries = self._poll(routers)
        if not self._entries:  # a frozen router may share its address with others
            repeated = list(routers) * (THREADS // len(routers))
            self._entries = self._poll(repeated)[:1]
        if not self._entries:
            raise next(iter(self._errors.values()))
        listed = self._list_routers()
        if missing := self._missing(listed or ()):
            self._poll(self._own_clients(missing))
        self._poll_shared(listed)
        return Collected({str(each): records for each, records in self._pages.items()}, self._problems(listed))

    def _missing(self, listed: Sequence[RouterIdentity]) -> list[RouterIdentity]:
        return [each for each in listed if each not in self._pages]

    def _poll(self, routers: Sequence[RouterClient]) -> list[RouterClient]:
        """Ask all at once, and return those that have answered."""
        # The query lists the short ids of the routers that have answered, so that they do not send their records again.
        seen = ",".join(each.tag for each in list(self._pages)[:SEEN_MAX])
        target = replace(self._query, seen=seen).target(self._path)
        answering = []
        for router, answer in zip(routers, self._ask_all(routers, self._kind, target), strict=True):
            if isinstance(answer, ClientError):
                self._errors[router.endpoint.address] = answer
            else:
                self._pages.setdefault(answer.router, answer.records)
                answering.append(router)
        return answering

    def _ask_all(self, routers: Sequence[RouterClient], kind: Any, target: str) -> list[Any]:
        """Return each router's answer or ClientError. Raises AccessError."""
        asks = [partial(each.ask, kind, "GET", target, b"", TIMEOUT_S) for each in routers]
        return list(self._pool.map(_answer_or_error, asks))

    def _list_routers(self) -> list[RouterIdentity] | None:
        """Return the routers that auto-admin knows, or None if it does not say."""
        for count in (1, THREADS):  # ask once, and if that fails, many times at once
            for answer in self._ask_all(self._repeated_entries(count), list[RouterIdentity] | None, ROUTERS_PATH):
                if not isinstance(answer, ClientError):
                    return None if answer is None else list(answer)
        return None

    def _repeated_entries(self, count: int) -> list[RouterClient]:
        """Return `count` of the clients that have answered, repeating them as needed."""
        return (self._entries * count)[:count]

    def _own_clients(self, routers: Sequence[RouterIdentity]) -> list[RouterClient]:
        """Return a client for each of their addresses at which a router of this cluster answers."""
        entry = self._entries[0]
        addresses = dict.fromkeys(address for each in routers for address in _addresses(each, entry.endpoint.host))
        urls = [f"{entry.endpoint.scheme}://{each}" for each in addresses if each not in self._errors]
        clients = [RouterClient(parse_endpoint(each), entry.variables) for each in urls]
        if not clients:
            return []
        # An address may lead to another cluster from here, so compare the clusters' tags before sending credentials.
        own, *tags = self._pool.map(_cluster_tag, [entry, *clients])
        return [client for client, tag in zip(clients, tags, strict=True) if own and tag == own]

    def _poll_shared(self, listed: Sequence[RouterIdentity] | None) -> None:
        """Poll the given addresses, which several routers may share, while some router may not have been met."""
        deadline = time.monotonic() + SEARCH_S
        polls = 0
        while polls < POLLS_PER_ROUTER * len(listed or self._pages) and time.monotonic() < deadline:
            if listed is not None and all(each.address in self._errors for each in self._missing(listed)):
                return
            self._poll(self._repeated_entries(THREADS))
            polls += THREADS

    def _problems(self, listed: Sequence[RouterIdentity] | None) -> list[str]:
        """Return a sentence for each listed router and each given address that has not answered."""
        errors = dict(self._errors)
        problems = []
        for router in self._missing(listed or ()):
            error = errors.pop(router.address, None) or errors.pop(router.advertised, None)
            problems.append(f"Router {router} did not answer. {error or 'No poll reached it.'}")
        for entry in self._entries:
            errors.pop(entry.endpoint.address, None)
        problems.extend(str(each) for each in errors.values())
        if listed is None:
            problems.append(UNKNOWN_ROUTERS)
        return problems


def _answer_or_error[Answer](ask: Callable[[], Answer]) -> Answer | ClientError:
    try:
        return ask()
    except AccessError:
        raise
    except ClientError as error:
        return error


def _addresses(router: RouterIdentity, endpoint_host: str) -> list[str]:
    """Return where to look for the router. Its loopback address is of use only if the endpoint is local too."""
    is_local = endpoint_host.startswith(("127.", "::1", "localhost"))
    return [each for each in (router.address if is_local else "", router.advertised) if each]


def _cluster_tag(router: RouterClient) -> str | None:
    """Return the tag of the cluster at an address, or None if there is none. It sends no credentials."""
    unsigned = RouterClient(router.endpoint, {**router.variables, "AWS_ACCESS_KEY_ID": ""})
    with suppress(ClientError):
        unsigned.probe(TIMEOUT_S)
    return unsigned.headers.get(CLUSTER_HEADER)
