"""The client with which operators' commands reach one running cluster.

Its *target* is the data directory of `trizone up`, the settings files of a process, or an endpoint. The first two give
it the cluster's settings, so it calls the processes directly. With an endpoint it asks a router to do that, and some
commands are unavailable. A *survey* is the raw reports of all processes, from which the status is computed.
"""

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing, contextmanager, suppress
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from google.protobuf.message import DecodeError

from trizone.cluster.catalog.convert import user_from_wire
from trizone.cluster.catalog.jobs import Job
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.clients.commands import AdminCommand, AdminConnection, follow_job
from trizone.cluster.clients.survey import DISK_PATH, PATH, Survey, add_disk_use, take_survey
from trizone.cluster.net.advertise import reachable
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.security.secrets import SecretError
from trizone.cluster.settings import (
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    Settings,
    StorageNodeSettings,
)
from trizone.cluster.wire import regions_pb2
from trizone.cluster.wire.common_pb2 import CatalogUpdate
from trizone.dynamo.access.condition_keys import may_have_denies, named_policies, unevaluable_denies
from trizone.dynamo.access.readings import ambiguous_policies
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import decode_table
from trizone.errors import CommandError, SetupError, UnreachableError
from trizone.toolkit.client import replicators
from trizone.toolkit.client.disk_status import disk_use_of
from trizone.toolkit.client.dynamo_client import UNSIGNED
from trizone.toolkit.client.operator_access import (
    as_client_errors,
    expiring_operator_certificates,
    operator_transport,
    settings_in,
    survey_security,
)
from trizone.toolkit.client.router_client import RouterClient, client_error
from trizone.toolkit.client.status_model import Status, status_of
from trizone.toolkit.client.target import Endpoint, SettingsFiles, Target, needs_settings, parse_endpoint
from trizone.toolkit.client.users import UsersClient, key_file_of
from trizone.toolkit.local.data_directory import DataDirectory, ProcessRecord, RunFile, clusters_in, running_cluster

if TYPE_CHECKING:
    from trizone.cluster.security.credentials import KnownKey

KINDS: tuple[type[Settings], ...] = (RouterSettings, StorageNodeSettings, AutoAdminSettings, ReplicatorSettings)


class ClusterClient:
    """A blocking client of one cluster. Its methods and properties raise ClientError.

    `variables` override the environment's AWS variables.
    """

    def __init__(self, target: Target, variables: Mapping[str, str]) -> None:
        self._single_process = _single_process_in(target)
        self.target = self._single_process or target
        self._variables = variables

    def regions(self) -> list[ClusterClient]:
        """Return this client, or one for each running region in the data directory of `trizone up --regions`."""
        if not isinstance(self.target, Path):
            return [self]
        with as_client_errors():
            clusters = clusters_in(self.target)
            running = [each for each in clusters if each.in_use()]
        return [ClusterClient(each.path, self._variables) for each in running or clusters]

    @cached_property
    def settings(self) -> Settings:
        """The settings of one of the processes. An endpoint has none."""
        if not isinstance(self.target, SettingsFiles):
            return self.router_settings
        try:
            return settings_in(self.target.paths, KINDS)
        except SetupError:
            with suppress(SetupError):  # another service's variable in the environment may have decided the kind
                return self.router_settings
            raise

    @cached_property
    def router_settings(self) -> RouterSettings:
        """A router's settings, which commands on users and backups need for the key file and the archive."""
        if self._single_process:
            raise SetupError("This command does not work on trizone up --single-process; use --ephemeral.")
        if isinstance(self.target, Endpoint):
            raise needs_settings(
                self.target, "name its data directory with --data, or a router's settings with --config"
            )
        if isinstance(self.target, SettingsFiles):
            return settings_in(self.target.paths, [RouterSettings])
        with as_client_errors():
            return settings_in([str(running_cluster(self.target).config / "router-1.toml")], [RouterSettings], {})

    @cached_property
    def routers(self) -> list[RouterClient]:
        """Each router of `trizone up`, the endpoint in a router's settings, or the routers that a survey finds."""
        if isinstance(self.target, Endpoint):
            return [RouterClient(self.target, self._variables)]
        settings = self.settings
        run = self._run_file()
        # Without a run file the target is settings files. Port 0 in them means any free port, so a survey must tell.
        if run is None and isinstance(settings, RouterSettings) and not settings.listen.endswith(":0"):
            addresses = [reachable(settings.listen, settings.advertise)]
        elif run is None:
            addresses = list(self.status().own_addresses)
        else:
            addresses = [each.address for each in run.processes if each.role == "router"]
        if not addresses:
            raise UnreachableError(f"No router of cluster {settings.cluster_id} is known; name one with --endpoint.")
        routers = [self.router_at(address) for address in addresses]
        if run is None:
            return _routers_of_cluster(routers, settings.cluster_id)
        for each in routers:
            each.shared_endpoint = parse_endpoint(run.endpoint)
        return routers

    def router_at(self, address: str) -> RouterClient:
        """Return a client of the cluster's router at host:port. It has not been called yet."""
        if isinstance(self.target, Endpoint):
            return RouterClient(parse_endpoint(address)._replace(scheme=self.target.scheme), self._variables)
        settings = self.settings
        variables = {"AWS_REGION": settings.region}
        if settings.tls_authorities and (isinstance(self.target, Path) or not os.environ.get("AWS_CA_BUNDLE")):
            variables["AWS_CA_BUNDLE"] = settings.tls_authorities
        if isinstance(self.target, SettingsFiles) and "AWS_ACCESS_KEY_ID" not in {**os.environ, **self._variables}:
            variables |= _admin_variables(settings)
        return RouterClient(parse_endpoint(_scheme(settings) + address), {**variables, **self._variables})

    def launched_processes(self) -> Sequence[ProcessRecord]:
        """Return the processes of `trizone up`, without calling any. Other targets have none."""
        run = self._run_file()
        return run.processes if run else ()

    @property
    def router(self) -> RouterClient:
        """The first of `routers`."""
        return self.routers[0]

    def endpoint(self) -> Endpoint:
        """Return the endpoint for applications, which all routers of `trizone up` share."""
        run = self._run_file()
        return parse_endpoint(run.endpoint) if run else self.router.probe()

    @contextmanager
    def api(self, *, any_server: bool = False) -> Iterator[RouterClient]:
        """Yield a router that answers, for DynamoDB's API. An ApiError in the block becomes a ClientError.

        `any_server` also accepts a server that refuses the health check.
        """
        with closing(RouterClient(self.router.probe(any_status=any_server), self.router.variables)) as client:
            client.shared_endpoint = self.router.shared_endpoint
            try:
                yield client
            except ApiError as error:
                advice = " Set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION."
                raise client_error(error, advice if error.type in UNSIGNED else "") from None

    def survey(self, path: str = PATH) -> Survey:
        """Collect the reports of all processes. `path` is the page to read if a router has to ask them."""
        if isinstance(self.target, Endpoint):
            return self.router.ask(Survey, "GET", path)
        admins, nodes = self._addresses()
        file_users = [key.user for key in _file_keys(self.settings)]
        survey = asyncio.run(survey_as_operator(self.settings, admins, nodes, file_users, disks=path == DISK_PATH))
        if isinstance(self.target, SettingsFiles) and not survey.reports and not any(survey.members.values()):
            raise UnreachableError(
                f"No process of cluster {self.settings.cluster_id} answers at {', '.join([*admins, *nodes])}: "
                "they are down, or they refuse the join token or the certificate."
            )
        survey.unevaluable_denies.extend(unevaluable_denies(file_users, ()))
        survey.ambiguous_policies.extend(ambiguous_policies(file_users, ()))
        survey.expiring_certificates.extend(expiring_operator_certificates(self.settings))
        return survey

    def status(self, path: str = PATH) -> Status:
        """Take a survey, and return the status that it shows."""
        status = self.evaluate(survey := self.survey(path))
        return replace(status, disk_use=disk_use_of(survey)) if path == DISK_PATH else status

    def evaluate(self, survey: Survey) -> Status:
        """Return the status that a survey of this cluster shows."""
        if isinstance(self.target, Endpoint):
            try:
                return status_of(str(self.router.endpoint), survey)
            except DecodeError:
                raise self.router.foreign() from None
        if run := self._run_file():
            return status_of(run.endpoint, survey, run.processes)
        settings = self.settings
        address = reachable(settings.listen, settings.advertise) if isinstance(settings, RouterSettings) else ""
        return status_of(_scheme(settings) + address, survey)

    def run[Result](self, command: AdminCommand[Result]) -> Result:
        """Run one of `trizone.cluster.clients.commands`, and return its result."""
        return self.router.run(command) if isinstance(self.target, Endpoint) else self.with_admin(command.run)

    def follow_job(self, job_id: str, progress: Callable[[Job], None]) -> Job:
        """Wait until a job has ended, and return it. `progress` gets each state before that."""
        if not isinstance(self.target, Endpoint):
            return self.with_admin(lambda admin: follow_job(admin.run, job_id, progress))
        return asyncio.run(follow_job(lambda command: asyncio.to_thread(self.router.run, command), job_id, progress))

    def with_admin[Result](self, work: Callable[[AdminConnection], Awaitable[Result]]) -> Result:
        """Run `work` with a connection to auto-admin on a new event loop, and return its result."""

        async def connected() -> Result:
            async with self.admin() as admin:
                return await work(admin)

        return asyncio.run(connected())

    @asynccontextmanager
    async def admin(self) -> AsyncIterator[AdminConnection]:
        """Yield a direct connection to auto-admin. An ApiError that leaves the block becomes a ClientError."""
        async with operator_transport(self.settings) as transport:
            addresses = self.router_settings.auto_admins if isinstance(self.target, Path) else self._addresses()[0]
            client = AdminClient(transport, addresses)
            try:
                yield AdminConnection(client, Topology(self.settings.cluster_id), SystemRandom())
            except ApiError as error:
                raise client_error(error) from None

    def users(self, key_file: Path | None = None) -> UsersClient:
        """Return a client for the cluster's users, which needs its settings. `key_file` replaces the cluster's."""
        return UsersClient(self.with_admin, key_file_of(self.router_settings, key_file))

    def links(self) -> dict[str, Any]:
        """Return each region's replication status (`regions_pb2.StatusReply`), or None if its replicator is silent."""
        if isinstance(self.target, Endpoint):
            return replicators.links_through(self.router)
        return asyncio.run(replicators.links(self.target))

    def compare(self, table: str) -> dict[str, regions_pb2.CompareReply]:
        """Have each region compare a global table with the others, and repair it."""
        if isinstance(self.target, Endpoint):
            raise needs_settings(self.target, "name a replicator's settings with --config")
        return asyncio.run(replicators.compare(self.target, table))

    def repair_links(self, table: str, trusted: Sequence[str]) -> regions_pb2.RepairReply:
        """Release a global table's held links to the `trusted` regions or, without any, rejoin its regions."""
        if isinstance(self.target, Endpoint):
            raise needs_settings(self.target, "name a replicator's settings with --config")
        return asyncio.run(replicators.repair(self.target, table, trusted))

    def accept_loss(self, region: str, without: str = "") -> regions_pb2.AcceptLossReply:
        """Let a restored region's global tables serve, or else its strong tables that wait for the region `without`."""
        if isinstance(self.target, Endpoint):
            raise needs_settings(self.target, "name a replicator's settings with --config")
        return asyncio.run(replicators.accept_loss(self.target, region, without))

    def _run_file(self) -> RunFile | None:
        """Return the list of processes that `trizone up` has written, or None unless the target is a data directory."""
        if not isinstance(self.target, Path):
            return None
        with as_client_errors():
            if (run := running_cluster(self.target).run_file()) is None:
                raise UnreachableError(f"The cluster in {DataDirectory(self.target)} is not running.")
        return run

    def _addresses(self) -> tuple[Sequence[str], Sequence[str]]:
        return process_addresses(self.settings, self.launched_processes())


def process_addresses(settings: Settings, launched: Sequence[ProcessRecord]) -> tuple[Sequence[str], Sequence[str]]:
    """Return the addresses of the auto-admins and storage nodes that `trizone up` or the settings name."""
    if launched:
        admins = [each.address for each in launched if each.role == "autoadmin"]
        return admins, [each.address for each in launched if each.role == "storagenode"]
    if isinstance(settings, AutoAdminSettings):
        return sorted((reachable(settings.listen), *settings.others)), ()
    if isinstance(settings, StorageNodeSettings):
        return settings.auto_admins, (reachable(settings.listen, settings.advertise),)
    assert isinstance(settings, RouterSettings | ReplicatorSettings)
    if not settings.auto_admins and not settings.seeds:
        raise SetupError("These settings name no auto_admins; add the file of one process with another --config.")
    return settings.auto_admins, settings.seeds


def _admin_variables(settings: Settings) -> dict[str, str]:
    """Return the variables that sign as the first admin in a router's credentials file, if it has one."""
    for key in _file_keys(settings):
        if key.user.admin:
            return {"AWS_ACCESS_KEY_ID": key.id, "AWS_SECRET_ACCESS_KEY": key.secret, "AWS_SESSION_TOKEN": ""}
    return {}


def _file_keys(settings: Settings) -> list[KnownKey]:
    """Return the access keys in a router's credentials file, if this process may read it."""
    if isinstance(settings, RouterSettings) and settings.credentials_file:
        from trizone.cluster.security.credentials_file import read_credentials

        with suppress(SecretError):
            return read_credentials(settings.credentials_file)
    return []


def _unmatched_denies(settings: Settings, file_users: Sequence[User], catalog: CatalogUpdate) -> list[str]:
    """Describe each Deny in a policy that never matches. Only a router's settings tell the account and the regions."""
    users = (user_from_wire(each).user for each in catalog.users if may_have_denies(each.definition.decode()))
    tables = (decode_table(each.definition) for each in catalog.tables if may_have_denies(each.definition.decode()))
    all_policies = named_policies((*file_users, *users), tables)
    policies = [each for each in all_policies if may_have_denies(each[1])]  # pairs of name and document
    if not policies:
        return []
    from trizone.router.introspection import unmatched_denies  # slow, because it loads every API

    if isinstance(settings, RouterSettings):
        return unmatched_denies(policies, settings.account_id, {settings.region, *settings.regions})
    return unmatched_denies(policies, "*", ["*"])


def _single_process_in(target: Target) -> Endpoint | None:
    """Return the endpoint if a test server runs in this directory: its services have no ports of their own."""
    if not isinstance(target, Path):
        return None
    directory = DataDirectory(target)
    with suppress(CommandError):
        run = directory.run_file()
        if run and run.is_single_process and directory.in_use():
            return parse_endpoint(run.endpoint)
    return None


def _routers_of_cluster(routers: list[RouterClient], cluster_id: str) -> list[RouterClient]:
    """Return the routers that belong to the cluster. Raises the first one's error if none does.

    An address such as 127.0.0.1:8000 leads to another cluster on another machine, or once its own has stopped.
    """
    own = []
    errors = []
    for router in routers:
        try:
            router.check_cluster(cluster_id)
            own.append(router)
        except UnreachableError as error:
            errors.append(error)
    if not own:
        raise errors[0]
    return own


def _scheme(settings: Settings) -> str:
    """Return the prefix of the routers' URLs, or "" if it is unknown: only a router's settings tell it."""
    if not isinstance(settings, RouterSettings):
        return ""
    return "https://" if settings.https_certificate else "http://"


async def survey_as_operator(
    settings: Settings,
    admins: Sequence[str],
    nodes: Sequence[str],
    file_users: Sequence[User] = (),
    *,
    disks: bool = False,
) -> Survey:
    """Survey the cluster with the join token and certificates that go with `settings`. Raises SetupError."""
    async with operator_transport(settings, survey_security(settings)) as transport:
        find = partial(_unmatched_denies, settings, file_users)
        survey = await take_survey(transport, settings.cluster_id, settings.region, admins, nodes, find_unmatched=find)
        return await add_disk_use(survey, transport, settings.cluster_id) if disks else survey
