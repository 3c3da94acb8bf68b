"""Applies a stack's per-replica settings, such as tags, to a global table's replicas in other regions.

A deployment calls `OtherReplicas.apply` in each of its *stages*, after it has changed the local table. A resource's
`definition` is the wanted state, with each region's settings under "Replicas". `earlier` has the definitions that may
still be partly in effect. `touches` says whether a part of the definition is new or has changed.
"""

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.api.stacks import table_requests as requests
from trizone.api.stacks.live_definition import differing, live_definition
from trizone.api.stacks.model import Definition, StackResource
from trizone.api.stacks.stages import Stage
from trizone.api.stacks.table_definition import INDEXES
from trizone.api.tables.replicas import is_replica
from trizone.api.tables.table_description import table_arn
from trizone.formats.templates.kinds import REPLICA
from trizone.router.regions.replica_calls import check_unprotected, describe_replica, invoke_in_replica
from trizone.router.stacks.calls import StackCalls

_INSIGHTS: Final = "ContributorInsightsSpecification"
_RECOVERY: Final = "PointInTimeRecoverySpecification"
# The properties that each replica has for itself, besides its TableClass.
_OWN: Final = ("DeletionProtectionEnabled", _RECOVERY, "ResourcePolicy", "StreamSpecification", "Tags", _INSIGHTS)
_STEPS: Final[dict[Stage, tuple[Callable[[requests.TableState], requests.Requests], ...]]] = {
    Stage.REPLICA_SETTINGS: (
        *(requests.longer_recovery, requests.attachments, requests.stream_attachments),
        *(requests.insights, requests.protection),
    ),
    Stage.TABLE_CLASS: (requests.table_class,),
    Stage.RECOVERY: (requests.recovery,),
}


class OtherReplicas:
    """The remote replicas of one table or Custom::DynamoDBReplica resource. All methods raise ApiError.

    The callback `before` is awaited ahead of each change, to save the stack.
    """

    def __init__(self, resource: StackResource, calls: StackCalls, before: Callable[[], Awaitable[None]]) -> None:
        self._resource, self._calls, self._before = resource, calls, before
        self._context = replace(calls.context, fixed_id=resource.fixed_id)
        self._name = resource.definition["TableName"] if resource.type == REPLICA else resource.physical_id
        self._observed: set[str] = set()

    async def apply(self, stage: Stage, before: Definition | None = None) -> None:
        """Run a stage for each replica. Asking a region takes a second, so one without changes is not asked.

        `before` is the definition to which a rollback returns. It is updated in place with each replica's real
        settings.
        """
        resource = self._resource
        for region in self._present(resource.definition.get("Replicas", ()) if stage in _STEPS else ()):
            # Treat the replica as a resource of its own. It counts as new if an earlier definition lacks it.
            earlier = [each.get("Replicas", {}).get(region, {}) for each in resource.earlier]
            wanted, is_created = resource.definition["Replicas"][region], resource.is_created and all(earlier)
            replica = replace(resource, definition=wanted, earlier=earlier, is_created=is_created)
            if _needs(replica, stage):
                seen = before.get("Replicas") if before and stage is Stage.REPLICA_SETTINGS else None
                await self._calls.with_retries(partial(self._converge, replica, region, _STEPS[stage], seen))

    async def check_removable(self) -> None:
        """Fail now if a replica that the definition has lost is protected against deletion."""
        resource = self._resource
        earlier = {region for each in resource.earlier for region in each.get("Replicas", ())}
        if regions := self._present(sorted(earlier - resource.definition.get("Replicas", {}).keys())):
            await self._calls.with_retries(partial(check_unprotected, self._name, regions, self._context))

    async def unprotect(self, kept: Iterable[str] = ()) -> None:
        """Turn off the deletion protection of the replicas outside `kept`, so that a rollback can delete them."""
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
        """Return those of the regions in which the table has a replica now."""
        table = self._calls.site().table(self._name, self._resource.fixed_id)
        return [region for region in regions if table is not None and is_replica(table, region)]

    async def _converge(
        self,
        replica: StackResource,
        region: str,
        steps: Iterable[Callable[[requests.TableState], requests.Requests]],
        seen: dict[str, Definition] | None = None,
    ) -> None:
        """Read the replica's settings from its region, and make the requests that `steps` derive from them.

        The settings as first read are stored in `seen[region]`, for a rollback.
        """
        arn = table_arn(region, self._context.account_id, self._name)
        live = await describe_replica(self._name, region, self._context)
        if seen is not None and region in seen and region not in self._observed:
            self._observed.add(region)  # a retry would see this operation's own changes
            known = [seen[region], *filter(None, replica.earlier), replica.definition]
            now = live_definition(live, known, differing(known))
            rest = {name: value for name, value in seen[region].items() if name not in (*_OWN, "TableClass")}
            seen[region] = rest | {name: now[name] for name in (*_OWN, "TableClass") if name in now}
        for step in steps:
            for operation, request in step(requests.TableState(replica, live, arn, region)):
                await self._before()
                await invoke_in_replica(operation, request, live, self._context)


def _needs(replica: StackResource, stage: Stage) -> bool:
    """Return whether the stage may have a request for the replica.

    REPLICA_SETTINGS also runs for what only later stages change, because it records the state for a rollback.
    """
    if stage is Stage.TABLE_CLASS:
        return replica.touches(lambda each: each.get("TableClass"))
    if stage is Stage.RECOVERY:
        return replica.touches(lambda each: each.get(_RECOVERY)) and any(replica.earlier)
    return replica.touches(_own_settings)


def _own_settings(replica: Definition) -> object:
    indexes = {name: each[_INSIGHTS] for name, each in replica.get(INDEXES, {}).items() if _INSIGHTS in each}
    return [replica.get(name) for name in (*_OWN, "TableClass")], indexes
