"""Creates the table for a copy in two steps: its key before the items, and what could hinder them afterwards.

DynamoDB keeps items that predate a global or vector index and do not fit its key, and leaves them out of the index. No
write could add such an item later, so these indexes follow the items, as do on-demand ceilings and the time to live.
Meanwhile the table has the tag `UNFINISHED_TAG`, by which a copy without the checkpoint knows that it may add them.
"""

import zlib
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from trizone.data_tools.loading.schema import identity_of
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.definition import members
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError, suppress_api_errors
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Throughput
from trizone.errors import CommandError
from trizone.toolkit.client.dynamo_client import shown_endpoint
from trizone.toolkit.client.router_client import RouterClient, client_error
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

POLL_BACKOFF: Final = Backoff(0.01, 1.0)
_ADDED_INDEXES: Final = ("GlobalSecondaryIndexes", "VectorIndexes")
UNFINISHED_TAG: Final = "trizone:unfinished-copy"


def unfinished_tag(source_id: str) -> dict[str, str]:
    """Return the tag for a copy of this source.

    A table's id or *identity* is "TableId CreationDateTime", which tells it from others of the same name. Only its
    first word counts here, because some servers report a changing time. Others give no TableId.
    """
    words = source_id.split()
    first_word = words[0] if words else ""
    return {"Key": UNFINISHED_TAG, "Value": str(zlib.crc32(first_word.encode()))}


class CopyDestination:
    """The table that a copy writes to. `schema` is that of its source. Its methods raise ApiError and CommandError."""

    def __init__(self, client: RouterClient, name: str, schema: TableSpec) -> None:
        self.client = client
        self.name = name
        self.schema = schema
        # The schema of the first step. A ceiling of -1 means none.
        self._bare = replace(schema, global_indexes=(), vector_indexes=(), on_demand_read=-1, on_demand_write=-1)
        self._may_be_tagged = self._bare != schema or bool(schema.ttl_attribute)

    def describe(self) -> dict[str, Any] | None:
        """Return the table's description, if it exists."""
        with suppress_api_errors("ResourceNotFoundException", "ValidationException"):
            return dict(self.client.call("DescribeTable", TableName=self.name)["Table"])
        return None

    def check_identity(self, identity: str) -> dict[str, Any]:
        """Return the table's description, or raise CommandError if it no longer has this identity."""
        table = self.describe()
        if table is None or identity_of(table) != identity:
            raise CommandError(
                f"The table {self.name} at {shown_endpoint(self.client)} was deleted during the copy.", code=1
            )
        return table

    def ttl_attribute(self) -> str:
        """Return the attribute of the table's time to live, or ""."""
        described = self.client.call("DescribeTimeToLive", TableName=self.name)["TimeToLiveDescription"]
        return str(described.get("AttributeName", ""))

    def is_unfinished_copy(self, source_id: str) -> bool:
        """Return whether the table is known to have the tag of an unfinished copy of this source."""
        if (table := self.describe()) is None:
            return False
        request = {"ResourceArn": table.get("TableArn", self.name)}
        try:
            while True:
                page = self.client.call("ListTagsOfResource", request)
                is_tagged = unfinished_tag(source_id) in page.get("Tags", ())
                if is_tagged or not page.get("NextToken"):
                    return is_tagged
                request["NextToken"] = page["NextToken"]
        except ApiError as error:
            if error.status >= 500:
                raise
            return False

    def remove_tag(self, source_id: str, on_progress: ProgressCallback) -> None:
        """Remove the tag of an unfinished copy, or warn if it stays."""
        if not self._may_be_tagged:
            return
        table = self.describe()
        if table is None:
            return
        try:
            self.client.call("UntagResource", ResourceArn=table.get("TableArn", self.name), TagKeys=[UNFINISHED_TAG])
        except ApiError as error:
            if self.is_unfinished_copy(source_id):
                text = f"The table {self.name} is complete; remove its tag {UNFINISHED_TAG}. {client_error(error)}"
                on_progress(ProgressEvent("warning", text))

    def create(self, source_id: str) -> None:
        """Create the table without what `complete` adds. A user without UpdateTable gets indexes and ceilings now."""
        starts_bare = self._bare == self.schema or self._may_update()
        request = (self._bare if starts_bare else self.schema).without_unused_types().request
        if self._may_be_tagged:
            tags = [each for each in request.get("Tags", ()) if each["Key"] != UNFINISHED_TAG]
            # The user may lack the permission for tags, and the table may have no room for another.
            with suppress_api_errors("AccessDeniedException", "ValidationException", "LimitExceededException"):
                self._change("CreateTable", request | {"Tags": [*tags, unfinished_tag(source_id)]})
                return
        self._change("CreateTable", request)

    def complete(self, identity: str, on_progress: ProgressCallback) -> list[str]:
        """Add and wait for what the table lacks of its schema. Return the parts that are refused, with the reasons."""
        lacking = []
        table = self._idle(identity)
        for part, operation, request in list(self._missing(table)):
            on_progress(ProgressEvent("status", f"Adding {part} to {self.name}"))
            while True:
                try:
                    self._change(operation, request)
                except ApiError as error:
                    if error.reason is Reason.BUSY:  # somebody else changes an index
                        self.client.pause(POLL_BACKOFF.delay(3))
                        self._idle(identity)
                        continue
                    if error.type not in ("ValidationException", "LimitExceededException"):
                        raise
                    lacking.append(f"{part}: {client_error(error)}")
                break
            self._idle(identity)
        return lacking

    def _may_update(self) -> bool:
        """Return whether the user may call UpdateTable. The request is invalid, so it never changes anything."""
        try:
            self.client.call("UpdateTable", TableName=self.name)
        except ApiError as error:
            return error.type != "AccessDeniedException"
        return True

    def _has_ttl(self) -> bool:
        """Return whether the table is known to have the source's time to live."""
        with suppress_api_errors("AccessDeniedException"):
            return self.ttl_attribute() == self.schema.ttl_attribute
        return False

    def _missing(self, table: dict[str, Any]) -> Iterator[tuple[str, str, dict[str, Any]]]:
        """Yield the name, the operation and the request for each part of the schema that the described table lacks."""
        schema = self.schema
        present = {each["IndexName"] for kind in _ADDED_INDEXES for each in table.get(kind, ())}
        for index in schema.global_indexes + schema.vector_indexes:
            if index.name not in present:
                types = {name: schema.attribute_types[name] for name in index.defined_attributes}
                updates = "VectorIndexUpdates" if index.vector else "GlobalSecondaryIndexUpdates"
                request = {
                    "AttributeDefinitions": members.attribute_definitions(schema.key() | types),
                    updates: [{"Create": members.index_request(index)}],
                }
                yield f"the index {index.name}", "UpdateTable", request
        ceilings = members.capacity_members(Throughput(), schema.on_demand_read, schema.on_demand_write)
        if not ceilings.get("OnDemandThroughput", {}).items() <= table.get("OnDemandThroughput", {}).items():
            yield "the on-demand ceilings", "UpdateTable", ceilings
        if schema.ttl_attribute and not self._has_ttl():
            wanted = {"Enabled": True, "AttributeName": schema.ttl_attribute}
            yield "the time to live", "UpdateTimeToLive", {"TimeToLiveSpecification": wanted}

    def _change(self, operation: str, request: dict[str, Any]) -> None:
        """Send a request that is not idempotent.

        If the first response is lost, the retry is refused. That error is ignored if the table shows the change.
        """
        retried: list[ApiError] = []
        try:
            self.client.call(operation, request | {"TableName": self.name}, retried.append)
        except ApiError as error:
            if not any(each.status >= 500 for each in retried) or not self._shows(operation, request):
                raise error from None

    def _shows(self, operation: str, request: dict[str, Any]) -> bool:
        """Return whether the table is as the request asks."""
        if (table := self.describe()) is None:
            return False
        return operation == "CreateTable" or all(request != missing for _, _, missing in self._missing(table))

    def _idle(self, identity: str) -> dict[str, Any]:
        """Wait until neither the table nor an index is changing, and return the description."""
        polls = 0
        while True:
            table = self.check_identity(identity)
            states = {each.get("IndexStatus") for kind in _ADDED_INDEXES for each in table.get(kind, ())}
            if not {table.get("TableStatus"), *states} & {"CREATING", "UPDATING", "DELETING"}:
                return table
            self.client.pause(POLL_BACKOFF.delay(polls))
            polls += 1
