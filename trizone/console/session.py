"""One user's access to the cluster. Its methods block, so pages call them in threads."""

import contextlib
import os
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from trizone.api.shapes.model import shapes
from trizone.cluster.monitoring import request_feed
from trizone.cluster.monitoring.kept_requests import KeptQuery
from trizone.console.model.actions import ApiAction, ClientOptions, Json
from trizone.console.model.table_view import TableDetails, with_regions
from trizone.console.monitor import ClusterMonitor
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.errors import ClientError, CommandError
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.dynamo_client import UNSIGNED
from trizone.toolkit.client.kept_records import kept_requests
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.replicators import links_through
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import Endpoint

CREDENTIAL_VARIABLES: Final = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
_REFUSALS: Final = (*UNSIGNED, "IncompleteSignatureException", "ExpiredTokenException")
EXPECTED_ERRORS: Final = (ApiError, ClientError, CommandError, ValueError, OSError)
"""Bad input, refusals and outages, which pages show to the user."""


class ConsoleSession:
    """One user's clients. `credentials` has the values of `CREDENTIAL_VARIABLES`; if empty, requests are unsigned."""

    def __init__(self, endpoint: Endpoint, region: str, credentials: Sequence[str] = ("", "", "")) -> None:
        bundle = os.environ.get("AWS_CA_BUNDLE", "") if endpoint.scheme == "https" else ""
        self.endpoint = endpoint
        self.options = ClientOptions(str(endpoint), region, any(credentials), bundle and os.path.abspath(bundle))
        self.variables = {"AWS_REGION": region} | dict(zip(CREDENTIAL_VARIABLES, credentials, strict=True))
        self.monitor = ClusterMonitor(ClusterClient(endpoint, self.variables))
        self.router = RouterClient(endpoint, self.variables, interactive=True)
        self.mappings = MappingClient(self.router)

    def close(self) -> None:
        """Forget the credentials, so that pages that are still open lose their access."""
        self.variables.update(dict.fromkeys(CREDENTIAL_VARIABLES, ""))
        self.router.close()

    def send(self, action: ApiAction) -> Json:
        """Send the request and return the response. Raises ApiError."""
        return self.router.call(action.operation, **action.request)

    def refusal(self) -> str:
        """Why the cluster does not accept the credentials; empty if it does, or is down."""
        try:
            self.router.call("DescribeEndpoints")
        except ApiError as error:
            return error.message if error.type in _REFUSALS else ""
        return ""

    def table_names(self) -> list[str]:
        """Return the names of all tables. Raises ApiError."""
        return list(self.router.listed("ListTables", "TableNames", "TableName"))

    def backups(self, table: str) -> list[Json]:
        """The backups of one table or of all, newest first. Raises ApiError."""
        request = {"BackupType": "ALL"} | ({"TableName": table} if table else {})
        found = self.router.listed("ListBackups", "BackupSummaries", "BackupArn", **request)
        return sorted(found, key=lambda each: -each["BackupCreationDateTime"])

    def details(self, name: str) -> TableDetails:
        """Read a table's description, time to live, tags and recovery settings. Raises ApiError."""
        described = self.router.call("DescribeTable", TableName=name)["Table"]
        ttl = self._optional("DescribeTimeToLive", TableName=name)
        tags = self._optional("ListTagsOfResource", ResourceArn=described["TableArn"])
        backups = self._optional("DescribeContinuousBackups", TableName=name).get("ContinuousBackupsDescription", {})
        recovery = backups.get("PointInTimeRecoveryDescription", {})
        definition = replace(
            with_regions(TableSpec.from_json(described | ttl | tags, shapes()["CreateTable"].validate), described),
            deletion_protection=described.get("DeletionProtectionEnabled", False),
            recovery=recovery.get("PointInTimeRecoveryStatus") == "ENABLED",
        )
        return TableDetails(definition, described, ttl, recovery, self._journal(name) if definition.is_strong else "")

    def requests(self, cursors: str) -> request_feed.FeedPage:
        """Return one router's requests after `cursors`, the positions reached so far. Raises ClientError."""
        return self.router.ask(request_feed.FeedPage, "GET", request_feed.PATH + cursors)

    def kept_requests(self, query: KeptQuery) -> tuple[list[request_feed.RequestRecord], list[str]]:
        """The slow and failed requests of all routers, and a sentence for each silent one. Raises ClientError."""
        return kept_requests([self.router], query)

    def other_regions(self) -> list[str]:
        """Return the regions that this one is linked to; none if this user may not ask the replicators."""
        with contextlib.suppress(ClientError):
            return [peer.region for reply in links_through(self.router).values() if reply for peer in reply.peers]
        return []

    def _journal(self, name: str) -> str:
        """Describe the health of a strongly consistent global table's journal, the log that its regions share.

        Replicators, the processes that link regions, report it. Return "" if this user may not ask them.
        """
        try:
            (reply,) = links_through(self.router).values()
        except ClientError:
            return ""
        journal = next((each for each in (reply.journals if reply else ()) if each.table == name), None)
        if journal is None or journal.standby:
            return "No replicator runs it"
        leader = f"Led by {journal.leader}" if journal.leader else "No leader"
        silent = [f"{region} does not answer" for region in journal.silent]
        return "; ".join(filter(None, (leader, journal.trouble, *silent)))

    def _optional(self, operation: str, **request: str) -> Json:
        """Return the response, or {} on an error, as when a policy denies it or the table is not active yet."""
        with contextlib.suppress(ApiError):
            return self.router.call(operation, **request)
        return {}
