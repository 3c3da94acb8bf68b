"""Finds the processes of one region, and collects their part of a support bundle from all of them at once.

The *target* is how the user has named the cluster: by a data directory, settings files or an endpoint. The last two may
name a router, the *named router*. A process's *report* has its version, settings and metrics.

The status gets half of the time, because it names the processes. Each of them then gets a quarter for its report, and
if that fails, another for its metrics port. The routers' requests and audit records get the time left.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import NamedTuple

import msgspec

from trizone.cluster.monitoring.kept_requests import KeptQuery
from trizone.cluster.net.advertise import beside, reachable
from trizone.cluster.net.transport import Transport
from trizone.cluster.process_report import METHODS, ProcessReport
from trizone.cluster.security.access import REPLICATOR, ROUTER
from trizone.cluster.settings import ReplicatorSettings, RouterSettings
from trizone.cluster.wire.common_pb2 import CatalogUpdate
from trizone.errors import UnreachableError
from trizone.operator_tools.support_bundle import sources
from trizone.operator_tools.support_bundle.attempts import NoAnswer, attempt, in_thread
from trizone.operator_tools.support_bundle.contents import NO_REPORT, BundleContents
from trizone.operator_tools.support_bundle.process_files import ProcessAnswers, add_process
from trizone.operator_tools.support_bundle.public_status import public_events, public_findings, public_status
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.kept_records import audit_records, kept_requests
from trizone.toolkit.client.operator_access import operator_security, operator_transport
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.client.target import Endpoint, SettingsFiles
from trizone.toolkit.local.data_directory import ProcessRecord

type _ReadKept = Callable[[Sequence[RouterClient]], tuple[object, list[str]]]
"""Returns a file's content, and a sentence for each router that is missing from it. Raises ClientError."""


class _Surveyed(NamedTuple):
    status: Status
    catalog: CatalogUpdate


class _Listed(NamedTuple):
    """A router to ask. Routers may share an endpoint, so `own_address` is one that reaches only it, if known."""

    process: ProcessRecord
    own_address: str


class _ReachedRouter(NamedTuple):
    """A router that has answered with its report."""

    client: RouterClient
    report: ProcessReport

    def is_process(self, process: ProcessRecord) -> bool:
        return _is_report_of(self.report, process)


class RegionCollector:
    """The collector of one region's folder. Only its constructor raises ClientError, for an unusable target."""

    def __init__(self, client: ClusterClient, contents: BundleContents, timeout_s: float) -> None:
        self._client = client
        self._contents = contents
        self._timeout_s = timeout_s
        self._status_timeout_s = timeout_s / 2
        self._source_timeout_s = timeout_s / 4
        self._settings = None if isinstance(client.target, Endpoint) else client.settings
        if self._settings:
            operator_security(self._settings)  # raises now if the credentials are unusable
        self._launched = client.launched_processes()  # those of `trizone up`; empty for other clusters
        self._cluster_id = self._settings.cluster_id if self._settings else ""
        self._transport: Transport | None = None
        self._named: _ReachedRouter | NoAnswer | None = None  # None if the target names no router

    async def collect(self) -> None:
        """Ask all sources, and add their files."""
        deadline = time.monotonic() + self._timeout_s
        surveyed, self._named = await asyncio.gather(
            attempt(in_thread(self._survey), self._status_timeout_s),
            self._ask(self._find_named_router),
        )
        folder = self._add_status(surveyed)
        status = None if isinstance(surveyed, NoAnswer) else surveyed.status
        if not self._launched and not (status and status.own_addresses):
            self._contents.lacks(folder, "list of routers", "Only auto-admin's leader knows them, and it named none.")
        async with AsyncExitStack() as stack:
            if self._settings:
                self._transport = await stack.enter_async_context(operator_transport(self._settings))
            await asyncio.gather(
                self._add_routers(folder, self._routers(status), deadline),
                *(self._add_service(folder, each) for each in self._services(status)),
            )

    def _survey(self) -> _Surveyed:
        survey = self._client.survey()
        return _Surveyed(self._client.evaluate(survey), CatalogUpdate.FromString(survey.catalog))

    def _find_named_router(self) -> _ReachedRouter | None:
        """Ask the router that the target names. It answers even if auto-admin cannot list the routers."""
        settings = self._settings
        target = self._client.target
        has_address = isinstance(settings, RouterSettings) and not settings.listen.endswith(":0")
        if isinstance(target, Path) or (isinstance(target, SettingsFiles) and not has_address):
            return None
        router = self._client.router
        return _ReachedRouter(router, sources.report_through(router, self._source_timeout_s))

    def _add_status(self, surveyed: _Surveyed | NoAnswer) -> str:
        """Add the status and the events, and return the region's folder."""
        contents = self._contents
        if isinstance(surveyed, NoAnswer):
            folder = contents.new_folder(self._settings.region if self._settings else "cluster")
            contents.feature_levels[folder] = None
            contents.lacks(folder, "status and events", surveyed.reason)
            return folder
        status, catalog = surveyed
        self._cluster_id = self._cluster_id or catalog.cluster_id
        folder = contents.new_folder(status.region)
        contents.feature_levels[folder] = catalog.feature_level if status.has_catalog else None
        contents.findings[folder] = public_findings(status)
        contents.add_json(folder, "status.json", public_status(status))
        contents.add_json(folder, "events.json", public_events(status))
        if not status.has_catalog:
            contents.lacks(folder, "tables", "No process has sent the catalog.")
        for member in status.auto_admins:
            if member.role == "unknown":
                contents.lacks(folder, "events", f"The auto-admin {member.name} does not answer.")
        return folder

    def _services(self, status: Status | None) -> Iterator[ProcessRecord]:
        """Yield all processes but the routers."""
        listed = self._launched or (status.processes if status else ())
        yield from (process for process in listed if process.role != ROUTER)
        if self._launched:  # the launcher's list includes the replicator
            return
        for address in self._replicators():
            yield ProcessRecord(f"{REPLICATOR} {address}", REPLICATOR, "", None, None, address, "")

    def _routers(self, status: Status | None) -> list[_Listed]:
        """Return the routers that the launcher or auto-admin lists, and the one that the target names."""
        if self._launched:
            return [_Listed(process, process.address) for process in self._launched if process.role == ROUTER]
        listed = [process for process in status.processes if process.role == ROUTER] if status else []
        routers = list(map(_Listed, listed, status.own_addresses if status else ()))
        named = self._named
        settings = self._settings
        if isinstance(named, _ReachedRouter) and not any(map(named.is_process, listed)):
            name = str(named.report.settings.get("name"))
            address = named.client.endpoint.address
            routers.append(_Listed(ProcessRecord(name, ROUTER, "", None, named.report.pid, address, ""), address))
        elif not routers and named and isinstance(settings, RouterSettings):
            # The named router did not answer, so only its settings describe it.
            address = reachable(settings.listen, settings.advertise)
            metrics = reachable(beside(settings.advertise, settings.metrics_listen))
            routers.append(_Listed(ProcessRecord(settings.name, ROUTER, "", None, None, address, metrics), address))
        return routers

    def _replicators(self) -> Sequence[str]:
        """Return the replicators' addresses, which no status lists."""
        if isinstance(self._settings, ReplicatorSettings):
            return [reachable(self._settings.listen)]
        if isinstance(self._settings, RouterSettings):
            return self._settings.replicators
        return self._named.report.settings.get("replicators", ()) if isinstance(self._named, _ReachedRouter) else ()

    async def _add_service(self, region: str, process: ProcessRecord) -> None:
        if not self._shares_process_with_router(process):
            report = await attempt(self._report(process), self._source_timeout_s)
            await self._add_process(region, process, report)

    async def _add_process(self, region: str, process: ProcessRecord, report: ProcessReport | NoAnswer) -> None:
        folder = self._contents.new_folder(process.name, region)
        add_process(self._contents, folder, process, await self._completed(process, report))

    def _shares_process_with_router(self, process: ProcessRecord) -> bool:
        """Return whether this is a service of the test server, which has no report of its own."""
        named = self._named
        # Only a cluster that runs in a single process reports no metrics.
        return isinstance(named, _ReachedRouter) and not named.report.metrics and named.report.pid == process.pid

    async def _report(self, process: ProcessRecord) -> ProcessReport:
        """Call a process with the operator's credentials, or else through the endpoint."""
        if process.role not in METHODS:
            raise UnreachableError(NO_REPORT)
        timeout_s = self._source_timeout_s
        if self._transport is None:
            return await in_thread(lambda: sources.report_through(self._client.router, timeout_s, process.address))
        message = self._cluster_id.encode()
        answer = await self._transport.call(process.address, METHODS[process.role], message, 2 * timeout_s)
        if not answer:
            raise UnreachableError(f"The process at {process.address} belongs to another cluster.")
        return msgspec.json.decode(answer, type=ProcessReport)

    async def _add_routers(self, region: str, routers: Sequence[_Listed], deadline: float) -> None:
        """Add each router's files, and the requests and audit records that the routers keep in memory."""
        found = await asyncio.gather(*(self._reach_router(*each) for each in routers))
        reports = [each if isinstance(each, NoAnswer) else each.report for each in found]
        clients = [each.client for each in found if not isinstance(each, NoAnswer)]
        await asyncio.gather(
            *(self._add_process(region, each.process, report) for each, report in zip(routers, reports, strict=True)),
            self._add_kept(region, "requests", _public_requests, clients, deadline),
            self._add_kept(region, "audit", _public_audit, clients, deadline),
        )

    async def _add_kept(
        self, region: str, part: str, read: _ReadKept, routers: Sequence[RouterClient], deadline: float
    ) -> None:
        """Add the file `part`.json, with the recent requests or audit records that `read` fetches from the routers."""
        if not routers:
            self._contents.lacks(region, part, "No router has given its report, so none was asked for its records.")
            return
        answer = await attempt(in_thread(lambda: read(routers)), round(deadline - time.monotonic(), 1))
        if isinstance(answer, NoAnswer):
            self._contents.lacks(region, part, answer.reason)
            return
        records, problems = answer
        self._contents.add_json(region, f"{part}.json", records)
        for problem in problems:
            self._contents.lacks(region, part, problem)

    async def _reach_router(self, process: ProcessRecord, own_address: str) -> _ReachedRouter | NoAnswer:
        """Return a router's client and report, falling back to the named router if that is the same process.

        Its own address is preferred, because a shared one may lead to a frozen router next time.
        """
        found = await self._ask(lambda: self._find_router(process, own_address))
        named = self._named
        is_named = isinstance(named, _ReachedRouter) and named.is_process(process)
        return named if named and is_named and isinstance(found, NoAnswer) else found

    def _find_router(self, process: ProcessRecord, own_address: str) -> _ReachedRouter:
        """Reach this very router, although several may share an address. Raises ClientError."""
        addresses = [each for each in dict.fromkeys((own_address, process.address)) if self._may_call(each, process)]
        router = sources.router_of_cluster([self._client.router_at(each) for each in addresses], self._cluster_id)
        report = sources.report_through(router, self._source_timeout_s)
        if process.pid and not self._launched and not _is_report_of(report, process):
            raise UnreachableError(f"Another router answers at {router.endpoint}; give each its own own_listen.")
        return _ReachedRouter(router, report)

    async def _completed(self, process: ProcessRecord, report: ProcessReport | NoAnswer) -> ProcessAnswers:
        """Return the report, or for an old or dead process, what its settings file and its metrics port give."""
        if not isinstance(report, NoAnswer):
            return ProcessAnswers(report)
        target = self._client.target
        settings = sources.launched_settings(target, process.name) if isinstance(target, Path) else None
        if not process.metrics or not self._may_call(process.metrics, process):
            return ProcessAnswers(report, NoAnswer("Its metrics port is unknown, or local to its machine."), settings)
        scraped = await self._ask(lambda: sources.scraped_metrics(process.metrics, self._source_timeout_s))
        return ProcessAnswers(report, scraped, settings)

    def _may_call(self, address: str, process: ProcessRecord) -> bool:
        """Return whether `address` leads to the process from this machine.

        A remote process's loopback address does not, and might reach an unrelated local server.
        """
        target = self._client.target
        is_remote = isinstance(target, Endpoint) and not sources.is_loopback(target.address)
        return not sources.is_loopback(address) or (not is_remote and sources.is_loopback(process.address))

    def _ask[Answer](self, work: Callable[[], Answer]) -> Awaitable[Answer | NoAnswer]:
        return attempt(in_thread(work), self._source_timeout_s)


def _is_report_of(report: ProcessReport, process: ProcessRecord) -> bool:
    return (report.settings.get("name"), report.pid) == (process.name, process.pid)


def _public_requests(routers: Sequence[RouterClient]) -> tuple[object, list[str]]:
    requests, problems = kept_requests(routers, KeptQuery())
    return [each.without_data() for each in requests], problems


def _public_audit(routers: Sequence[RouterClient]) -> tuple[object, list[str]]:
    """Return the records by router. Their access keys are left out, because a client may send its secret as one."""
    collected = audit_records(routers)
    public = {
        router: [msgspec.structs.replace(each, access_key="") for each in records]
        for router, records in collected.by_router.items()
    }
    return public, collected.problems
