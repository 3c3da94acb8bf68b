"""Implements the CloudFormation resources Table, GlobalTable and CDK's Custom::DynamoDBReplica. Pure.

`provider.Provider` documents the methods, and `table_requests` has the steps that change a table. A resource's
*definition* holds its properties, its `earlier` definitions are those that it is being updated from, and its `fixed_id`
is the TableId. A `Site` is the cluster at one moment.
"""

# ruff: noqa: ARG002 - the providers share one interface
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.api.stacks import table_definition as definitions
from trizone.api.stacks import table_requests as requests
from trizone.api.stacks.live_definition import differing, live_definition
from trizone.api.stacks.model import Definition, PropertyError, StackResource
from trizone.api.stacks.properties import REPLICA_PROPERTIES, conform
from trizone.api.stacks.provider import Provider, Site, Step
from trizone.api.stacks.stages import TABLE_STEPS, Stage, irreversible_changes
from trizone.api.stacks.table_requests import Requests, TableState
from trizone.api.tables.replicas import is_replica
from trizone.dynamo.errors import ApiError, resource_in_use
from trizone.dynamo.table import Table
from trizone.formats.templates.kinds import TABLE

FUTURE_LABEL: Final = "1970-01-01T00:00:00.000"
"""Stands for the label of a stream that a plan has yet to enable."""
_NOT_PER_REPLICA: Final = ("OnDemandThroughput",)
"""The properties that a template may set for each replica, but that all of Trizone's replicas share."""
_NAME_SUFFIX_LENGTH: Final = 12
_NAME_STEM_LENGTH_MAX: Final = 242
"""With a hyphen and the suffix, a generated name then has at most the 255 characters that DynamoDB allows."""
ADOPT: Final = (
    "To adopt it with its items, deploy with --adopt-tables, or with ImportExistingResources in a change set."
)
PROTECTED: Final = (
    "Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first."
)


class TableProvider(Provider):
    """The provider of Table or GlobalTable.

    A table belongs to the stack only under the TableId that was recorded before its creation.
    """

    def __init__(self, kind: str) -> None:
        self._kind = kind

    def define(self, properties: object, site: Site) -> Definition:
        if self._kind == TABLE:
            return definitions.define_table(properties, site.tags)
        return definitions.define_global_table(properties, site.tags, site.region)

    def identify(self, logical_id: str, definition: Definition, new_id: str, site: Site) -> tuple[str, str]:
        generated = generated_prefix(site.stack_name, logical_id) + new_id[-_NAME_SUFFIX_LENGTH:].upper()
        return definition.get("TableName", generated), new_id

    def exists(self, resource: StackResource, site: Site) -> bool:
        return own_table(resource, site) is not None

    def replaces(self, old: StackResource, new: Definition) -> bool:
        if definitions.needs_replacement(self._kind, old.definition, new):
            return True
        # The table stays, so what remains is to raise if AWS would refuse the update. An interrupted update may be
        # taken back or run again, so it is enough that the change is allowed from any one of the definitions.
        for earlier in old.earlier:
            with suppress(PropertyError):
                definitions.check_update(earlier, new)
                return False
        definitions.check_update(old.definition, new)
        return False

    def check(self, resource: StackResource, site: Site) -> list[str]:
        wanted = resource.definition
        name = resource.physical_id
        for region in wanted.get("Replicas", ()):
            site.check_region(region, "Replicas")
        for region in wanted.get(definitions.WITNESSES, ()):
            site.check_region(region, definitions.WITNESSES)
        if name.startswith("arn:"):
            raise PropertyError("TableName must be a name, not an ARN.", "TableName")
        request = requests.create_request(name, wanted)
        own = own_table(resource, site)
        new = site.dry_run("CreateTable", request, own)
        table = own or new
        if table is new:  # the table is to be created, so its name must be free
            other = site.topology.table_named(name)
            if other is not None and other.status != "DELETING":
                raise _taken(name)
        assert table is not None
        table = _simulated(resource, table, Stage.SETTINGS, site)
        warnings = list(_warnings(resource, site))
        before = self.observe(resource, site) if resource.earlier else None
        if before is not None:  # simulate the rollback too: the same stage, with the definitions swapped
            try:
                _simulated(replace(resource, definition=before, earlier=[wanted]), table, Stage.SETTINGS, site)
            except (ApiError, PropertyError) as error:  # such as the limit on decreases of throughput
                warnings.append(f"A rollback of this change would fail: {error.message}")
        for stage in Stage:
            if stage is not Stage.SETTINGS:
                table = _simulated(resource, table, stage, site)
        return warnings

    def irreversible(self, resource: StackResource, stage: Stage, site: Site) -> Iterable[str]:
        table = own_table(resource, site) if resource.is_created else None
        return irreversible_changes(_state(resource, table, site), stage) if table else ()

    def observe(self, resource: StackResource, site: Site) -> Definition | None:
        if (table := own_table(resource, site)) is None:
            return None
        known = [*resource.earlier, resource.definition]
        compared: list[Definition] = known if resource.is_created else [{}, *known]  # all of a new table changes
        return live_definition(table, known, differing(compared))

    def attribute(self, resource: StackResource, name: str, site: Site) -> str | None:
        arn = site.arn(resource.physical_id)
        view = definitions.stream_view(resource.definition)
        if name == "StreamArn" and view:
            table = own_table(resource, site)
            stream = table.stream if table else None
            is_kept = stream is not None and (stream.view == view or not resource.touches(definitions.stream_view))
            return f"{arn}/stream/{stream.label if stream and is_kept else FUTURE_LABEL}"
        return {"Ref": resource.physical_id, "Arn": arn, "TableId": resource.fixed_id}.get(name)

    def steps(self, resource: StackResource, stage: Stage) -> Iterable[Step]:
        changes = tuple(partial(_on_live, each, resource) for each in TABLE_STEPS[stage])
        if stage is Stage.SETTINGS and not resource.is_created:
            return (partial(_create, resource), *changes)
        return changes

    def deletion(self, resource: StackResource) -> Iterable[Step]:
        """Return the steps that remove auto scaling and replicas, as an update would, and then the table."""
        earlier = [*resource.earlier, resource.definition]
        alone = replace(
            resource, definition=without_replicas_and_scaling(resource.definition), earlier=earlier, is_created=True
        )
        parts = (requests.auto_scaling, requests.old_replicas, requests.old_strong_replicas, requests.settled_replicas)
        preparation = [partial(_on_live, each, alone, may_be_gone=True) for each in parts]
        return (*preparation, *super().deletion(resource))

    def delete(self, resource: StackResource, site: Site) -> Requests:
        if own_table(resource, site) is not None:
            yield "DeleteTable", {"TableName": resource.physical_id}


def _simulated(resource: StackResource, table: Table, stage: Stage, site: Site) -> Table:
    """Return the table as it would be after a stage. Raises what its requests would."""
    for step in TABLE_STEPS[stage]:
        if step is requests.settled_replicas:  # it only waits for other regions
            continue
        # Pretend that all indexes have finished building, since an unfinished one would make requests fail.
        table = table.with_derived(replace(each, status="ACTIVE") for each in table.derived_indexes)
        for operation, request in step(_state(resource, table, site)):
            table = site.dry_run(operation, request, table) or table
    return table


def generated_prefix(stack_name: str, logical_id: str) -> str:
    """Return the start of a table's generated name, which 12 hexadecimal digits follow."""
    return f"{stack_name}-{logical_id}"[:_NAME_STEM_LENGTH_MAX] + "-"


def awaits_stream(resource: StackResource, site: Site) -> bool:
    """Return whether a table of the stack has yet to get, lose or replace its stream."""
    table = own_table(resource, site)
    return table is not None and requests.changes_stream(_state(resource, table, site))


def succeeding_destination(resource: StackResource, site: Site) -> str:
    """Return the ARN of the Kinesis stream that is to replace a table's active destination, or ""."""
    table = own_table(resource, site)
    if table is None or table.destination is None:
        return ""
    pending = dict(requests.kinesis(_state(resource, table, site)))
    return str(pending.get("EnableKinesisStreamingDestination", {}).get("StreamArn", ""))


def own_table(resource: StackResource, site: Site) -> Table | None:
    """Return the table that the stack has created or adopted."""
    table = site.table(resource.physical_id, resource.fixed_id)
    return None if table is None or table.status == "DELETING" else table


def check_new_replicas(old: StackResource, new: Definition, site: Site) -> None:
    """Refuse to add a replica that somebody else has made, since a rollback would delete it. Raises PropertyError."""
    known = {region for each in (old.definition, *old.earlier) for region in each.get("Replicas", ())}
    for region in new.get("Replicas", ()):
        if region in known:
            continue
        table = own_table(old, site)
        if table is not None and is_replica(table, region):
            raise _foreign_replica(table.name, region, "Replicas")


def check_new_indexes(old: StackResource, new: Definition, site: Site) -> None:
    """Refuse to add an index that somebody else has made, since a rollback would delete it. Raises PropertyError."""
    known = {name for each in (old.definition, *old.earlier) for name in _index_properties(each)}
    added = {name: kind for name, kind in _index_properties(new).items() if name not in known}
    table = own_table(old, site)
    if table is None:
        return
    for index in table.derived_indexes:
        if index.name in added and index.status != "DELETING":
            raise PropertyError(
                f"The table {old.physical_id} has an index {index.name} that this stack did not create. "
                "Delete that index first, or choose another name.",
                added[index.name],
            )


def _index_properties(definition: Definition) -> dict[str, str]:
    """Return the property that lists each global or vector index, by the index's name."""
    return {name: kind for kind in (definitions.INDEXES, definitions.VECTORS) for name in definition.get(kind, ())}


def without_replicas_and_scaling(definition: Definition) -> Definition:
    """Return the definition without other regions and auto scaling, as a table is just before its deletion."""
    gone = ("Replicas", "Scaling", definitions.MODE, definitions.WITNESSES)
    return {name: value for name, value in definition.items() if name not in gone}


def unprotect(resource: StackResource, site: Site) -> Requests:
    """Yield the request that ends deletion protection, so that a rollback can delete its operation's new table."""
    table = own_table(resource, site)
    if table is not None and table.deletion_protection:
        yield "UpdateTable", {"TableName": table.name, "DeletionProtectionEnabled": False}


def _warnings(resource: StackResource, site: Site) -> Iterator[str]:
    """Yield a sentence for each part of the definition that may fail, or will not take effect as written."""
    wanted = resource.definition
    table = own_table(resource, site)
    if "KinesisStreamSpecification" in wanted and not site.has_kinesis:
        yield "The Kinesis destination stays inactive, because the setting kinesis_endpoint is empty."
    if definitions.MODE in wanted and table is not None:
        if table.journal is None and resource.touches(lambda each: each.get(definitions.MODE)):
            yield "The update fails unless the table is empty, because it becomes strongly consistent."
        elif resource.touches(definitions.stream_view):
            yield f"The stream changes only in {site.region}; change the other replicas' at their endpoints."
    for region, replica in wanted.get("Replicas", {}).items():
        indexes = (
            (each, wanted[definitions.INDEXES][name]) for name, each in replica.get(definitions.INDEXES, {}).items()
        )
        ignored = [name for name in _NOT_PER_REPLICA if replica.get(name) != wanted.get(name)]
        ignored += [
            f"{name} of the index {own['IndexName']}"
            for own, local in indexes
            for name in ("ProvisionedThroughput", "OnDemandThroughput")
            if own.get(name) != local.get(name)
        ]
        yield from (f"The replica in {region} gets the {each} of {site.region}." for each in ignored)
        if "KinesisStreamSpecification" in replica:
            yield f"The Kinesis destination in {region} is left out; enable it at that region's endpoint."
    earlier_replicas = resource.earlier[-1].get("Replicas", {}) if resource.earlier else {}
    for region, replica in earlier_replicas.items():
        if region not in wanted.get("Replicas", ()) and replica.get("DeletionProtectionEnabled"):
            yield f"The replica in {region} cannot be removed while it is protected against deletion."


def _create(resource: StackResource, site: Site) -> Requests:
    """Yield the CreateTable request, unless an earlier attempt has already created the table."""
    name = resource.physical_id
    if (table := site.topology.table_named(name)) is None:
        yield "CreateTable", requests.create_request(name, resource.definition)
    elif table.status == "DELETING":
        raise resource_in_use(f"The table {name} is still being deleted.")
    elif table.table_id != resource.fixed_id:
        raise _taken(name)


def _on_live(
    step: Callable[[TableState], Requests], resource: StackResource, site: Site, *, may_be_gone: bool = False
) -> Requests:
    """Run a step on the table as it is now. While that is being created, raise an error that causes a retry."""
    if (table := own_table(resource, site)) is None:
        if may_be_gone:
            return
        raise PropertyError(f"The stack's table {resource.physical_id} no longer exists.")
    if table.status == "CREATING":
        raise resource_in_use(f"The table {table.name} is still being created.")
    yield from step(_state(resource, table, site))


def _state(resource: StackResource, table: Table, site: Site) -> TableState:
    return TableState(resource, table, site.arn(table.name), site.region)


def _taken(name: str) -> PropertyError:
    return PropertyError(
        f"The table {name} already exists outside this stack. {ADOPT} Or choose another TableName.",
        "TableName",
    )


def _foreign_replica(name: str, region: str, member: str) -> PropertyError:
    return PropertyError(f"The table {name} has a replica in {region} that this stack did not create.", member)


class ReplicaProvider(Provider):
    """The provider of Custom::DynamoDBReplica. A replica's fixed id is the TableId of the table that it replicates."""

    def define(self, properties: object, site: Site) -> Definition:
        definition: Definition = conform(REPLICA_PROPERTIES, properties)
        return definition

    def identify(self, logical_id: str, definition: Definition, new_id: str, site: Site) -> tuple[str, str]:
        name = definition["TableName"]
        region = definition["Region"]
        table = site.topology.table_named(name)
        if table is not None and is_replica(table, region):
            raise _foreign_replica(name, region, "Region")
        return f"{name}-{region}", site.table_id(name)

    def exists(self, resource: StackResource, site: Site) -> bool:
        table = site.table(resource.definition["TableName"], resource.fixed_id)
        return table is not None and is_replica(table, resource.definition["Region"])

    def replaces(self, old: StackResource, new: Definition) -> bool:
        return any(old.definition[name] != new[name] for name in ("TableName", "Region"))

    def check(self, resource: StackResource, site: Site) -> list[str]:
        site.check_region(resource.definition["Region"], "Region")
        return super().check(resource, site)

    def steps(self, resource: StackResource, stage: Stage) -> Iterable[Step]:
        if stage is not Stage.SETTINGS:
            return ()
        return (partial(self.apply, resource), partial(_wait, resource, is_wanted=True))

    def apply(self, resource: StackResource, site: Site) -> Requests:
        if not self.exists(resource, site):
            yield _replica_update(resource, "Create")

    def deletion(self, resource: StackResource) -> Iterable[Step]:
        if resource.definition.get("SkipReplicaDeletion"):
            return ()
        return (*super().deletion(resource), partial(_wait, resource, is_wanted=False))

    def delete(self, resource: StackResource, site: Site) -> Requests:
        if self.exists(resource, site):
            yield _replica_update(resource, "Delete")


def _replica_update(resource: StackResource, action: str) -> requests.ApiCall:
    updates = [{action: {"RegionName": resource.definition["Region"]}}]
    return "UpdateTable", {"TableName": resource.definition["TableName"], "ReplicaUpdates": updates}


def _wait(resource: StackResource, site: Site, *, is_wanted: bool) -> Requests:
    """Wait until the replica is created, or deleted if not `is_wanted`, by raising an error that causes a retry."""
    wanted = resource.definition
    table = site.table(wanted["TableName"], resource.fixed_id)
    if table is not None and not (is_wanted and wanted.get("SkipReplicationCompletedWait")):
        requests.check_replica(table, wanted["Region"], is_wanted=is_wanted)
    yield from ()  # a step is a generator, even if it sends nothing
