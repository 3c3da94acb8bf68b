"""Implements the CloudFormation resource AWS::Lambda::EventSourceMapping, a stream's trigger of a function. Pure.

`provider.Provider` documents the methods. A resource's *definition* holds its properties, its `earlier` definitions are
those that it is being updated from, and its `fixed_id` is the mapping's UUID. It is *unsettled* until its creation or
update is complete. A `Site` is the cluster at one moment.
"""

# ruff: noqa: ARG002 - the providers share one interface
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from trizone.api import mapping_options as options
from trizone.api.arns import Arns
from trizone.api.stacks.model import Definition, PropertyError, StackResource
from trizone.api.stacks.properties import MAPPING_PROPERTIES, conform
from trizone.api.stacks.provider import Provider, Site, Step
from trizone.api.stacks.stages import Stage
from trizone.api.stacks.table_definition import tags_by_key
from trizone.api.stacks.table_requests import Requests
from trizone.cluster.catalog.mappings import MAPPINGS

_DEFAULTS: Final = {
    "FunctionName": "",
    "Enabled": True,
    "BatchSize": 100,
    "BisectBatchOnFunctionError": False,
    "MaximumBatchingWindowInSeconds": 0,
    "ParallelizationFactor": 1,
    "MaximumRetryAttempts": -1,
    "MaximumRecordAgeInSeconds": -1,
    "TumblingWindowInSeconds": 0,
    "FilterCriteria": {},
    "FunctionResponseTypes": [],
    "DestinationConfig": {},
}
"""What an update sends for an option that the template no longer has."""
_SKIPPING: Final = (
    "FunctionName",
    "FilterCriteria",
    "MaximumRetryAttempts",
    "MaximumRecordAgeInSeconds",
    "FunctionResponseTypes",
)
"""The options whose change can make the mapping skip records that the function would otherwise have received."""


class MappingProvider(Provider):
    """The provider of event source mappings.

    A mapping's UUID is recorded before its creation. It is created and changed in a late stage of the deployment,
    because no delivery can be undone.
    """

    def define(self, properties: object, site: Site) -> Definition:
        definition: Definition = conform(MAPPING_PROPERTIES, properties)
        definition.pop("MetricsConfig", None)  # Trizone's metrics are always on
        return definition | {"Tags": {**site.tags, **tags_by_key(definition.get("Tags", []))}}

    def identify(self, logical_id: str, definition: Definition, new_id: str, site: Site) -> tuple[str, str]:
        return new_id, new_id

    def exists(self, resource: StackResource, site: Site) -> bool:
        return MAPPINGS.get(site.topology.records, resource.fixed_id) is not None

    def replaces(self, old: StackResource, new: Definition) -> bool:
        return any(old.definition[name] != new[name] for name in ("EventSourceArn", "StartingPosition"))

    def attribute(self, resource: StackResource, name: str, site: Site) -> str | None:
        return _arn(resource, site) if name == "EventSourceMappingArn" else super().attribute(resource, name, site)

    def check(self, resource: StackResource, site: Site) -> list[str]:
        site.dry_run("lambda:CreateEventSourceMapping", resource.definition, None)
        return []

    def irreversible(self, resource: StackResource, stage: Stage, site: Site) -> Iterable[str]:
        changed = _changed_options(resource, site) if stage is Stage.MAPPINGS else {}
        if names := [name for name in _SKIPPING if name in changed]:
            yield f"Waiting records are handled with the new {' and '.join(names)}, and do not come again."

    def observe(self, resource: StackResource, site: Site) -> Definition | None:
        if (live := MAPPINGS.get(site.topology.records, resource.fixed_id)) is None:
            return None
        shown = live_options(resource, site)
        # A rollback restores only the options that the update changes, and the tags that the stack manages.
        known = {key for each in (resource.definition, *resource.earlier) for key in each["Tags"]}
        tags = {key: value for key, value in live.tags if key in known}
        return resource.definition | {name: shown[name] for name in _touched(resource)} | {"Tags": tags}

    def steps(self, resource: StackResource, stage: Stage) -> Iterable[Step]:
        if stage is Stage.SETTINGS:
            return (partial(_tagging, resource),)
        if stage is Stage.MAPPINGS:
            return (partial(self.apply, resource),)
        return ()

    def apply(self, resource: StackResource, site: Site) -> Requests:
        if not self.exists(resource, site):
            yield "lambda:CreateEventSourceMapping", resource.definition
        elif changed := _changed_options(resource, site):
            yield "lambda:UpdateEventSourceMapping", {"UUID": resource.fixed_id, **changed}

    def delete(self, resource: StackResource, site: Site) -> Requests:
        if self.exists(resource, site):
            yield "lambda:DeleteEventSourceMapping", {"UUID": resource.fixed_id}


def live_options(resource: StackResource, site: Site) -> Definition:
    """Return the options that the mapping has now, whoever has set them. A missing mapping has none."""
    if (live := MAPPINGS.get(site.topology.records, resource.fixed_id)) is None:
        return {}
    shown = options.describe_mapping(live, _arns(site), "") | {
        "Enabled": live.enabled,
        "FunctionName": live.function_arn,
    }
    return {name: shown.get(name, {}) for name in _DEFAULTS}


def _is_duplicate(mapping: StackResource, new: Definition, site: Site) -> bool:
    """Return whether the mapping exists, and has the stream and the function of the new definition."""
    live = MAPPINGS.get(site.topology.records, mapping.fixed_id)
    if live is None or live.stream_arn != new["EventSourceArn"]:
        return False
    return live.function_arn == options.function_arn(new["FunctionName"], _arns(site))


def check_starting_position(old: StackResource, new: Definition, site: Site) -> None:
    """Refuse a change of StartingPosition with PropertyError.

    On AWS this change fails, because the replacement would be a duplicate until `old` is deleted.
    """
    is_moved = old.definition["StartingPosition"] != new["StartingPosition"]
    if is_moved and _is_duplicate(old, new, site):
        raise PropertyError(
            "A mapping of this stream and function already exists, and its StartingPosition cannot change. To "
            "start over without its waiting records, remove it in one update, and add it in the next.",
            "StartingPosition",
        )


def duplicates(resources: Iterable[StackResource], site: Site) -> Iterator[tuple[str, str]]:
    """Yield (logical id, other mapping) for each unsettled mapping that would share its stream and function.

    The other one is named by its logical id if it is unsettled too, and otherwise by its UUID.
    """
    live = MAPPINGS.all(site.topology.records)
    pairs = {uuid: (each.stream_arn, each.function_arn) for uuid, each in live.items()}
    changing = [each for each in resources if not each.is_settled]
    for each in changing:
        function = options.function_arn(each.definition["FunctionName"], _arns(site))
        pairs[each.fixed_id] = (each.definition["EventSourceArn"], function)
    first: dict[tuple[str, str], str] = {}
    changing_uuids = {each.fixed_id for each in changing}
    for uuid in sorted(pairs, key=lambda each: each in changing_uuids):  # unchanged mappings have precedence
        first.setdefault(pairs[uuid], uuid)
    for each in changing:
        other = first[pairs[each.fixed_id]]
        if other != each.fixed_id:
            yield each.logical_id, next((twin.logical_id for twin in changing if twin.fixed_id == other), other)


def _touched(resource: StackResource) -> list[str]:
    """Return the names of the options that the template changes."""
    wanted = resource.definition
    return [name for name in _DEFAULTS if any(each.get(name) != wanted.get(name) for each in resource.earlier)]


def _changed_options(resource: StackResource, site: Site) -> Definition:
    """Return the options that the template changes, and that the existing mapping does not have yet."""
    if (live := MAPPINGS.get(site.topology.records, resource.fixed_id)) is None:
        return {}
    wanted = {name: resource.definition.get(name, _DEFAULTS[name]) for name in _touched(resource)}
    return wanted if options.with_options(live, wanted, _arns(site)) != live else {}


def _tagging(resource: StackResource, site: Site) -> Requests:
    """Yield the requests that update the tags of an existing mapping."""
    if MAPPINGS.get(site.topology.records, resource.fixed_id) is None:
        return
    wanted = resource.definition["Tags"]
    earlier_keys = {key for each in resource.earlier for key in each["Tags"]}
    if dropped := earlier_keys - wanted.keys():
        yield "lambda:UntagResource", {"Resource": _arn(resource, site), "TagKeys": sorted(dropped)}
    if wanted and resource.touches(lambda each: each["Tags"]):
        yield "lambda:TagResource", {"Resource": _arn(resource, site), "Tags": wanted}


def _arns(site: Site) -> Arns:
    return Arns(site.region, site.account_id)


def _arn(resource: StackResource, site: Site) -> str:
    return f"arn:aws:lambda:{site.region}:{site.account_id}:event-source-mapping:{resource.fixed_id}"
