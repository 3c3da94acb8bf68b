"""Gets the status of a running cluster: by its data directory, by any of its settings files, or by its endpoint."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec
from google.protobuf.message import DecodeError

from trizone.client import endpoint_client
from trizone.client.operator_access import operator_security
from trizone.client.status_model import Status, status_of
from trizone.client.target import Endpoint, parse_endpoint
from trizone.client.users import settings_of
from trizone.cluster.clients.survey import PATH, REGIONS_PATH, ReplicatorSurvey, Survey, take_survey
from trizone.cluster.configuration import read_closest_settings
from trizone.cluster.net.advertise import advertised
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.settings import (
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    Settings,
    SettingsError,
    StorageNodeSettings,
)
from trizone.cluster.wire import regions_pb2
from trizone.errors import CommandError
from trizone.local.data_directory import DataDirectory, RunFile

KINDS: tuple[type[Settings], ...] = (RouterSettings, StorageNodeSettings, AutoAdminSettings, ReplicatorSettings)


def read_status(data: Path) -> Status:
    """The status of the cluster that `trizone up` runs on `data`. Raises CommandError when none runs."""
    _, survey = local_survey(data)
    run = _run_file(data)
    return status_of(run.endpoint, survey, run.processes)


def local_survey(data: Path) -> tuple[Settings, Survey]:
    """A router's settings, and the survey of that cluster. Raises as `read_status` does."""
    settings, run = settings_of(data, []), _run_file(data)
    admins = [process.address for process in run.processes if process.role == "autoadmin"]
    nodes = [process.address for process in run.processes if process.role == "storagenode"]
    return settings, asyncio.run(survey_as_operator(settings, admins, nodes))


def _run_file(data: Path) -> RunFile:
    if (run := DataDirectory(data).run_file()) is None:
        raise CommandError(f"The cluster in {DataDirectory(data)} is not running.", code=1)
    return run


def configured_status(paths: Sequence[str]) -> Status:
    """The status of the cluster in which a process runs with these settings files. Raises CommandError."""
    (settings, survey), endpoint = configured_survey(paths), ""
    if isinstance(settings, RouterSettings):
        endpoint = f"http{'s' if settings.https_certificate else ''}://{_reachable(settings.listen)}"
    return status_of(endpoint, survey)


def configured_survey(paths: Sequence[str]) -> tuple[Settings, Survey]:
    """The settings in these files, and the survey of their cluster. Raises CommandError."""
    try:
        settings = read_closest_settings(KINDS, paths, os.environ)
    except SettingsError as error:
        raise CommandError(str(error)) from None
    admins, nodes = _addresses(settings)
    if not admins and not nodes:
        raise CommandError("These settings name no auto_admins; add the file of one process with another --config.")
    survey = asyncio.run(survey_as_operator(settings, admins, nodes))
    if not survey.reports and not any(survey.members.values()):
        raise CommandError(
            f"No process of cluster {settings.cluster_id} answers at {', '.join([*admins, *nodes])}: "
            "they are down, or they refuse the join token or the certificate.",
            code=1,
        )
    return settings, survey


def endpoint_survey(endpoint: Endpoint) -> Survey:
    """The survey that the router at `endpoint` takes. Raises CommandError."""
    endpoint, body = endpoint_client.get(endpoint, PATH)
    try:
        return msgspec.json.decode(body, type=Survey)
    except msgspec.DecodeError:
        raise CommandError(f"{endpoint} is not an endpoint of Trizone.", code=1) from None


def endpoint_status(endpoint: Endpoint, path: str = PATH, environment: Mapping[str, str] | None = None) -> Status:
    """The status as the router at `endpoint` sees it. Raises CommandError."""
    variables = os.environ if environment is None else environment
    endpoint, body = endpoint_client.send(endpoint, endpoint_client.AdminRequest("GET", path), variables)
    try:
        return status_of(str(endpoint), msgspec.json.decode(body, type=Survey))
    except (msgspec.DecodeError, DecodeError):
        raise CommandError(f"The server at {endpoint} is not a Trizone router.", code=1) from None


def endpoint_links(endpoint: Endpoint) -> dict[str, regions_pb2.StatusReply | None]:
    """The router's region, with the reply of its first replicator that answers. Raises CommandError."""
    endpoint, body = endpoint_client.get(endpoint, REGIONS_PATH)
    try:
        survey = msgspec.json.decode(body, type=ReplicatorSurvey)
        reply = next((regions_pb2.StatusReply.FromString(each) for each in survey.replies if each), None)
    except (msgspec.DecodeError, DecodeError):
        raise CommandError(f"The server at {endpoint} is not a Trizone router.", code=1) from None
    if not survey.replies:
        raise CommandError(
            f"The router at {endpoint} knows no replicator. If its region has one, name it in the router's setting "
            "replicators, or give this command the replicator's settings with --config."
        )
    return {survey.region: reply}


def _addresses(settings: Settings) -> tuple[Sequence[str], Sequence[str]]:
    """The auto-admins and storage nodes that a process's settings name."""
    if isinstance(settings, AutoAdminSettings):
        return sorted((_reachable(settings.listen), *settings.others)), ()
    if isinstance(settings, StorageNodeSettings):
        return settings.auto_admins, (settings.advertise or _reachable(settings.listen),)
    assert isinstance(settings, RouterSettings | ReplicatorSettings)
    return settings.auto_admins, settings.seeds


def _reachable(listen: str) -> str:
    return advertised(listen) or listen


async def survey_as_operator(settings: Settings, admins: Sequence[str], nodes: Sequence[str]) -> Survey:
    """Survey the cluster with the join token and certificates that go with `settings`. Raises CommandError."""
    transport = GrpcTransport(operator_security(settings))
    try:
        return await take_survey(transport, settings.cluster_id, settings.region, admins, nodes)
    finally:
        await transport.close()


def router_endpoints(data: Path) -> list[Endpoint]:
    """Each router's own endpoint. Also points the signing of requests at this cluster's region and authority."""
    settings, run = settings_of(data, []), DataDirectory(data).run_file()
    if run is None:
        raise CommandError(f"The cluster in {data} is not running.", code=1)
    os.environ["AWS_REGION"] = settings.region
    if settings.tls_authorities:
        os.environ["AWS_CA_BUNDLE"] = settings.tls_authorities
    scheme = "https" if settings.https_certificate else "http"
    return [parse_endpoint(f"{scheme}://{each.address}") for each in run.processes if each.role == "router"]
