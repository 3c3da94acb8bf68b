"""The settings that each replica of a GlobalTable has for itself, in the regions other than the stack's."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.router.replica_calls import describe_replica, invoke_in_replica
from trizone.router.stacks import table_requests as requests
from trizone.router.stacks.calls import StackCalls
from trizone.router.stacks.model import Definition, StackResource
from trizone.router.stacks.table_definition import INDEXES
from trizone.router.tables.replicas import is_replica
from trizone.router.tables.table_description import table_arn
from trizone.templates.kinds import REPLICA

_STEPS: Final = (requests.recovery, requests.attachments, requests.insights, requests.table_class, requests.protection)
_INSIGHTS: Final = "ContributorInsightsSpecification"
_OWN: Final = (
    *("DeletionProtectionEnabled", "PointInTimeRecoverySpecification", "ResourcePolicy", "StreamSpecification"),
    *("TableClass", "Tags", _INSIGHTS),
)


class OtherReplicas:
    """Those of a table or Custom::DynamoDBReplica. `before` precedes each change. All methods raise ApiError."""

    def __init__(self, resource: StackResource, calls: StackCalls, before: Callable[[], Awaitable[None]]) -> None:
        self._resource, self._calls, self._before = resource, calls, before
        self._context = replace(calls.context, fixed_id=resource.fixed_id)
        self._name = resource.definition["TableName"] if resource.type == REPLICA else resource.physical_id

    async def apply(self) -> None:
        """Bring each to its definition. Asking a region takes a second, so one without changes is not asked."""
        resource = self._resource
        for region in self._present(resource.definition.get("Replicas", ())):
            earlier = [each.get("Replicas", {}).get(region, {}) for each in resource.earlier]
            wanted, is_created = resource.definition["Replicas"][region], resource.is_created and all(earlier)
            replica = replace(resource, definition=wanted, earlier=earlier, is_created=is_created)
            if replica.touches(_own_settings):
                await self._calls.with_retries(partial(self._converge, replica, region, _STEPS))

    async def unprotect(self, kept: Iterable[str] = ()) -> None:
        """Let a rollback delete the replicas that its own operation has made."""
        wanted = self._resource.definition.get("Replicas", {})
        bare = replace(self._resource, definition={}, is_created=False)
        for region in self._present(sorted(wanted.keys() - set(kept))):
            if wanted[region].get("DeletionProtectionEnabled"):
                await self._calls.with_retries(partial(self._converge, bare, region, [requests.protection]))

    async def protected(self) -> list[str]:
        """The regions in which deleting the resource would meet a protected replica."""
        definitions = (self._resource.definition, *self._resource.earlier)
        regions = {region for each in definitions for region in each.get("Replicas", ())}
        if self._resource.type == REPLICA and not definitions[0].get("SkipReplicaDeletion"):
            regions = {definitions[0]["Region"]}
        found = []
        for region in self._present(sorted(regions)):
            if (await describe_replica(self._name, region, self._context)).deletion_protection:
                found.append(region)
        return found

    def _present(self, regions: Iterable[str]) -> list[str]:
        table = self._calls.site().table(self._name, self._resource.fixed_id)
        return [region for region in regions if table is not None and is_replica(table, region)]

    async def _converge(
        self, replica: StackResource, region: str, steps: Iterable[Callable[[requests.TableState], requests.Requests]]
    ) -> None:
        arn = table_arn(region, self._context.account_id, self._name)
        live = await describe_replica(self._name, region, self._context)
        for step in steps:
            for operation, request in step(requests.TableState(replica, live, arn, region)):
                await self._before()
                await invoke_in_replica(operation, request, live, self._context)


def _own_settings(replica: Definition) -> object:
    indexes = {name: each[_INSIGHTS] for name, each in replica.get(INDEXES, {}).items() if _INSIGHTS in each}
    return [replica.get(name) for name in _OWN], indexes
