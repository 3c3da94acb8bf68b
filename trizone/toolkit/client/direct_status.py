"""Reads a cluster's status from its processes themselves, over gRPC. That also works while no router does."""

import asyncio
from collections.abc import Sequence
from functools import partial

from trizone.cluster.catalog.convert import user_from_wire
from trizone.cluster.clients.survey import DISK_PATH, PATH, Survey, add_disk_use, take_survey
from trizone.cluster.net.advertise import reachable
from trizone.cluster.settings import RouterSettings, Settings
from trizone.cluster.wire.common_pb2 import CatalogUpdate
from trizone.dynamo.access.condition_keys import may_have_denies, named_policies, unevaluable_denies
from trizone.dynamo.access.readings import ambiguous_policies
from trizone.dynamo.access.user import User
from trizone.dynamo.table import decode_table
from trizone.errors import UnreachableError
from trizone.toolkit.client.located_cluster import LocatedCluster, file_keys, process_addresses, url_prefix
from trizone.toolkit.client.operator_access import expiring_operator_certificates, operator_transport, survey_security
from trizone.toolkit.client.status_model import Status, status_of
from trizone.toolkit.client.status_reading import StatusReader
from trizone.toolkit.client.target import SettingsFiles


class DirectStatusReader(StatusReader):
    """The reader for a cluster whose settings are known."""

    def __init__(self, cluster: LocatedCluster) -> None:
        self._cluster = cluster

    def survey(self, path: str = PATH) -> Survey:
        """Ask each process for its report, and with `DISK_PATH` each node for its disk use."""
        settings = self._cluster.settings
        admins, nodes = process_addresses(settings, self._cluster.launched_processes())
        file_users = [key.user for key in file_keys(settings)]
        survey = asyncio.run(survey_as_operator(settings, admins, nodes, file_users, disks=path == DISK_PATH))
        if isinstance(self._cluster.target, SettingsFiles) and not survey.reports and not any(survey.members.values()):
            raise UnreachableError(
                f"No process of cluster {settings.cluster_id} answers at {', '.join([*admins, *nodes])}: "
                "they are down, or they refuse the join token or the certificate."
            )
        survey.unevaluable_denies.extend(unevaluable_denies(file_users, ()))
        survey.ambiguous_policies.extend(ambiguous_policies(file_users, ()))
        survey.expiring_certificates.extend(expiring_operator_certificates(settings))
        return survey

    def evaluate(self, survey: Survey) -> Status:
        """Return the status that the survey shows, with the processes that `trizone up` has launched."""
        if run := self._cluster.run_file():
            return status_of(run.endpoint, survey, run.processes)
        settings = self._cluster.settings
        address = reachable(settings.listen, settings.advertise) if isinstance(settings, RouterSettings) else ""
        return status_of(url_prefix(settings) + address, survey)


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
