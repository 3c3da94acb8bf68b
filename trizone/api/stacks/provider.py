"""Defines `Provider`, the interface through which CloudFormation stacks plan and deploy each type of resource.

Providers are pure: they inspect a `Site`, a snapshot of the cluster, and yield the API requests that a deployment then
sends. A *definition* is the canonical form of a resource's properties. A deployment runs in *stages* (`stages.py`), so
that changes which cannot be undone come last.

A `StackResource` is a stack's record of a resource. During an update, its `earlier` has the previous definitions,
beginning with the last that was fully applied. To *adopt* a table is to take an existing one into the stack.
"""

# ruff: noqa: ARG002 - the providers share one interface
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from trizone.api.stacks.model import Definition, PropertyError, Stack, StackResource
from trizone.api.stacks.stages import Stage
from trizone.api.stacks.table_requests import ApiCall
from trizone.api.tables.table_description import table_arn
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.table import Table
from trizone.formats.templates.names import LocalTable, LocalTables

type DryRun = Callable[[str, dict[str, Any], Table | None], Table | None]
"""Checks an operation's request without effect, and returns the table as it would be afterwards. Raises ApiError."""


class AdoptionScope(NamedTuple):
    """Which existing tables a deployment may adopt: any if it `is_open`, and else those with these `table_ids`.

    `owners` has the names of other stacks, by the TableIds of their tables. `retained` are the names of the tables
    that this stack, or a deleted one of its name, has left behind on purpose.
    """

    is_open: bool = False
    table_ids: frozenset[str] = frozenset()
    owners: Mapping[str, str] = {}
    retained: frozenset[str] = frozenset()

    def allows(self, table: Table) -> bool:
        """Return whether the caller has asked to adopt this table."""
        return self.is_open or table.table_id in self.table_ids


class Site(NamedTuple):
    """The cluster at one moment, and the stack that is deployed to it."""

    topology: Topology
    region: str
    account_id: str
    regions: tuple[str, ...]
    has_kinesis: bool
    dry_run: DryRun
    stack_name: str
    tags: Mapping[str, str]
    adoption: AdoptionScope = AdoptionScope()
    checks_policies: bool = False

    def table(self, name: str, table_id: str) -> Table | None:
        """Return the table with this name and TableId, or None if it is missing or another table has the name."""
        table = self.topology.table_named(name)
        return table if table is not None and table.table_id == table_id else None

    def table_id(self, name: str) -> str:
        """Return the TableId of the named table, or "" if there is none."""
        table = self.topology.table_named(name)
        return table.table_id if table else ""

    def local_tables(self, stack: Stack) -> LocalTables:
        """Return the function by which the stack's template learns of the cluster's tables."""
        own = {each.fixed_id for each in (*stack.resources.values(), *stack.replaced)}
        # What is deployed already may go on referring to a table, even if that is foreign: not this stack's own.
        dependents = frozenset((*stack.resources, *(each.key for each in stack.outputs)))

        def find(name: str) -> LocalTable | None:
            table = self.topology.table_named(name)
            if table is None or table.status == "DELETING":
                return None
            stream_arn = f"{self.arn(name)}/stream/{table.stream.label}" if table.stream else ""
            is_foreign = table.table_id not in own and not self.adoption.allows(table)
            return LocalTable(stream_arn, is_foreign, dependents)

        return find

    def arn(self, name: str) -> str:
        """Return the ARN of the named table."""
        return table_arn(self.region, self.account_id, name)

    def check_region(self, region: str, *path: str) -> None:
        """Check that the cluster has this region for a replica. Raises PropertyError, located at `path`."""
        if region not in self.regions:
            wanted = ",".join(dict.fromkeys((self.region, *self.regions, region)))
            raise PropertyError(
                f"The cluster has no region {region}; start it with `trizone up --regions {wanted}`.", *path
            )


type Step = Callable[[Site], Iterable[ApiCall]]
"""A function that returns the requests that one part of a change still needs.
It is called again after any transient failure, so it can wait by raising `ResourceInUseException`.
"""


class Provider:
    """The implementation of one type of resource. Methods raise PropertyError or ApiError."""

    def define(self, properties: object, site: Site) -> Definition:
        """Check the properties and return their canonical form."""
        raise NotImplementedError

    def identify(self, logical_id: str, definition: Definition, new_id: str, site: Site) -> tuple[str, str]:
        """Return the physical id and the fixed id of a new resource, which may derive from the UUID `new_id`.

        The fixed id, such as a TableId, tells the resource from a later one of the same name.
        """
        raise NotImplementedError

    def exists(self, resource: StackResource, site: Site) -> bool:
        """Return whether the stack's own resource exists in the cluster."""
        raise NotImplementedError

    def replaces(self, old: StackResource, new: Definition) -> bool:
        """Return whether the change needs a new resource. Raises if AWS refuses it."""
        raise NotImplementedError

    def collides(self, old: Definition, new: Definition) -> bool:
        """Return whether the old resource must be deleted before its replacement can be created."""
        return False

    def check(self, resource: StackResource, site: Site) -> list[str]:
        """Dry-run the change and return warnings. Raises what applying it would, as far as that is known now."""
        for step in self.steps(resource, Stage.SETTINGS):
            for name, request in step(site):
                site.dry_run(name, request, None)
        return []

    def irreversible(self, resource: StackResource, stage: Stage, site: Site) -> Iterable[str]:
        """Return a sentence for each change that this stage has yet to make, and that no rollback can undo."""
        return ()

    def observe(self, resource: StackResource, site: Site) -> Definition | None:
        """Return the resource's definition before the update, for a rollback to restore. None if it does not exist."""
        if not self.exists(resource, site):
            return None
        return resource.earlier[0] if resource.earlier else resource.definition

    def attribute(self, resource: StackResource, name: str, site: Site) -> str | None:
        """Return the value of "Ref" or an attribute, or None. Until the resource is deployed it is a prediction."""
        return resource.physical_id if name in ("Ref", "Id") else None

    def steps(self, resource: StackResource, stage: Stage) -> Iterable[Step]:
        """Return the steps that create or change the resource in this stage."""
        if stage is not Stage.SETTINGS:
            return ()
        return (lambda site: self.apply(resource, site),)

    def apply(self, resource: StackResource, site: Site) -> Iterable[ApiCall]:
        """Yield the requests that create or change a resource that needs only one step."""
        raise NotImplementedError

    def delete(self, resource: StackResource, site: Site) -> Iterable[ApiCall]:
        """Yield the requests that delete the resource itself."""
        raise NotImplementedError

    def deletion(self, resource: StackResource) -> Iterable[Step]:
        """Return all steps of the resource's deletion. By default `delete` is the only one."""
        return (lambda site: self.delete(resource, site),)
