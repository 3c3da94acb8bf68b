"""Builds the ARNs of tables, indexes and streams. Pure."""

import re

from trizone.api.table_names import table_name
from trizone.api.tables.attachments import stream_label
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table


class Arns:
    """A builder of one region's canonical ARNs, against which access policies are matched.

    An ARN from a request is rebuilt from its parts, so that no alternative spelling bypasses a policy. `topology` is
    the cluster's catalog. In its `records`, callers look up resources that a request names only indirectly, such as
    the stream of an event source mapping.
    """

    def __init__(self, region: str, account_id: str, topology: Topology | None = None) -> None:
        self.region = region
        self.account_id = account_id
        self._topology = topology
        self.records = topology.records if topology else {}
        self._prefix = f"arn:aws:dynamodb:{region}:{account_id}:table/"

    def table_named(self, name: str) -> Table | None:
        """Return the table with this name or ARN, or None if it is unknown."""
        return self._topology.table_named(table_name(name)) if self._topology else None

    def table(self, name: str) -> str:
        """Return the canonical ARN for a table's name or ARN."""
        return self._prefix + table_name(name)

    def index(self, name: str, index: str | None) -> str:
        """Return the ARN of an index of the named table, or the table's own ARN without an index."""
        return f"{self.table(name)}/index/{index}" if index else self.table(name)

    def stream(self, arn: str) -> str:
        """Return the canonical spelling of a stream's ARN."""
        return f"{self.table(arn)}/stream/{stream_label(arn)}"


_ARN = re.compile(
    r"(arn:aws[a-z-]*:dynamodb:([^:/]+):(\d{12}):table/([a-zA-Z0-9_.-]{3,255}))/stream/(\d{4}-\d\d-\d\dT[\d:.]+)"
)


def parse_stream_arn(arn: str) -> tuple[str, ...]:
    """Return the region, account, table name and label. Raises `ValidationException` for an invalid stream ARN."""
    parts = _ARN.fullmatch(arn)
    if parts is None:
        raise validation("Invalid StreamArn")
    return parts.groups()[1:]
