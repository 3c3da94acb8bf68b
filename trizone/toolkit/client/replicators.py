"""Calls the replicators, the processes that copy global tables between regions. All functions raise ClientError."""

import os
from collections.abc import Sequence
from pathlib import Path

from google.protobuf.message import DecodeError, Message

from trizone.cluster.clients.survey import REGIONS_PATH, ReplicatorSurvey
from trizone.cluster.net.transport import TransportError
from trizone.cluster.settings import ReplicatorSettings
from trizone.cluster.wire.regions_pb2 import (
    AcceptLossReply,
    AcceptLossRequest,
    CompareReply,
    CompareRequest,
    RepairReply,
    RepairRequest,
    StatusReply,
    StatusRequest,
)
from trizone.errors import SetupError, UnreachableError
from trizone.toolkit.client.located_cluster import as_client_errors, settings_in
from trizone.toolkit.client.operator_access import operator_transport
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import SettingsFiles
from trizone.toolkit.local.data_directory import DataDirectory, known_replicators

TIMEOUT_S = 3.0
REPAIR_S = 120.0
COMPARE_S = 3_600.0


async def links(target: Path | SettingsFiles) -> dict[str, StatusReply | None]:
    """Return each region's replication status, or None if its replicator does not answer."""
    found: dict[str, StatusReply | None] = {}
    for each in _replicators(target):
        try:
            answer = await _call(each, "Regions/Status", StatusRequest(cluster_id=each.cluster_id), TIMEOUT_S)
            found[each.region] = StatusReply.FromString(answer)
        except UnreachableError:
            found[each.region] = None
    return found


def links_through(router: RouterClient) -> dict[str, StatusReply | None]:
    """Return the replication status of the router's own region, as its first replicator that answers reports it.

    The state of the journals, which order the writes of strongly consistent tables, is taken from the replicator that
    runs them rather than from a standby.
    """
    survey = router.ask(ReplicatorSurvey, "GET", REGIONS_PATH)
    if not survey.replies:
        raise SetupError(
            f"The router at {router.endpoint} knows no replicator. If its region has one, name it in the router's "
            "setting replicators, or give this command the replicator's settings with --config."
        )
    try:
        replies = [StatusReply.FromString(each) for each in survey.replies if each]
    except DecodeError:
        raise router.foreign() from None
    if not replies:
        return {survey.region: None}
    first = replies[0]
    owner = next((each for each in replies if any(not journal.standby for journal in each.journals)), first)
    if owner is not first:
        first.ClearField("journals")
        first.journals.extend(owner.journals)
    return {survey.region: first}


async def compare(target: Path | SettingsFiles, table: str) -> dict[str, CompareReply]:
    """Have each region compare a global table with the other regions, and return the results by region."""
    found = {}
    for each in _replicators(target):
        request = CompareRequest(cluster_id=each.cluster_id, table=table)
        found[each.region] = CompareReply.FromString(await _call(each, "Regions/Compare", request, COMPARE_S))
    return found


async def repair(target: Path | SettingsFiles, table: str, trusted: Sequence[str]) -> RepairReply:
    """Have a table's links refilled: the held ones of the `trusted` regions or, without those, the dissolved ones.

    The first region that has the table passes the order on to the others.
    """
    found, known = await links(target), _replicators(target)
    having = {region for region, reply in found.items() if reply and any(link.table == table for link in reply.links)}
    first = next((each for each in known if each.region in having), known[0])
    request = RepairRequest(cluster_id=first.cluster_id, table=table, trusted=trusted)
    return RepairReply.FromString(await _call(first, "Regions/Repair", request, REPAIR_S))


async def accept_loss(target: Path | SettingsFiles, region: str, without: str) -> AcceptLossReply:
    """Have a region's replicator end the waits of its global tables, or those of strong tables for `without`."""
    known = {each.region: each for each in _replicators(target)}
    if region not in known:
        raise SetupError(f"Region {region} is not among those that this command can reach: {', '.join(known)}.")
    request = AcceptLossRequest(cluster_id=known[region].cluster_id, without=without)
    return AcceptLossReply.FromString(await _call(known[region], "Regions/AcceptLoss", request, REPAIR_S))


async def _call(to: ReplicatorSettings, method: str, request: Message, seconds: float) -> bytes:
    async with operator_transport(to) as transport:
        try:
            return await transport.call(to.listen, method, request.SerializeToString(), seconds)
        except (TransportError, OSError) as error:
            raise UnreachableError(f"The replicator of {to.region} does not answer: {error}.") from None


def _replicators(target: Path | SettingsFiles) -> list[ReplicatorSettings]:
    """Return the settings of the replicator in these files, or of all that run below a data directory."""
    if isinstance(target, SettingsFiles):
        return [settings_in(target.paths, [ReplicatorSettings])]
    data = Path(os.path.abspath(target))  # "." has no name
    with as_client_errors():
        if data.name in known_replicators(data.parent):  # the folder of one region
            data = data.parent
        regions = [DataDirectory(data / name) for name in sorted(known_replicators(data))]
        if not regions:
            raise SetupError(f"There are no regions in {data}; name their folder with --data.")
        files = [str(each.config / "replicator.toml") for each in regions if each.in_use()]
        if not files:
            raise UnreachableError(f"The regions in {data} are not running.")
    return [settings_in([file], [ReplicatorSettings], {}) for file in files]
