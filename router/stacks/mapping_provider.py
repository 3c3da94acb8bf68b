"""The provider of AWS::Lambda::EventSourceMapping. Pure."""

# ruff: noqa: ARG002 - the providers share one interface
from __future__ import annotations

from typing import Final

from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.router.stacks.model import Definition, StackResource
from trizone.router.stacks.properties import MAPPING_PROPERTIES, conform
from trizone.router.stacks.provider import Provider, Site
from trizone.router.stacks.table_definition import tags_by_key
from trizone.router.stacks.table_requests import Requests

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


class MappingProvider(Provider):
    """Its UUID is recorded before its creation."""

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

    def collides(self, old: Definition, new: Definition) -> bool:
        return bool(old["EventSourceArn"] == new["EventSourceArn"])

    def attribute(self, resource: StackResource, name: str, site: Site) -> str | None:
        return _arn(resource, site) if name == "EventSourceMappingArn" else super().attribute(resource, name, site)

    def check(self, resource: StackResource, site: Site) -> list[str]:
        site.dry_run("lambda:CreateEventSourceMapping", resource.definition, None)
        return []

    def apply(self, resource: StackResource, site: Site) -> Requests:
        wanted, earlier = resource.definition, resource.earlier
        if not self.exists(resource, site):
            yield "lambda:CreateEventSourceMapping", wanted
            return
        changed = [name for name in _DEFAULTS if any(each.get(name) != wanted.get(name) for each in earlier)]
        if changed:
            options = {name: wanted.get(name, _DEFAULTS[name]) for name in changed}
            yield "lambda:UpdateEventSourceMapping", {"UUID": resource.fixed_id, **options}
        if dropped := {key for each in earlier for key in each["Tags"]} - wanted["Tags"].keys():
            yield "lambda:UntagResource", {"Resource": _arn(resource, site), "TagKeys": sorted(dropped)}
        if wanted["Tags"] and resource.touches(lambda each: each["Tags"]):
            yield "lambda:TagResource", {"Resource": _arn(resource, site), "Tags": wanted["Tags"]}

    def delete(self, resource: StackResource, site: Site) -> Requests:
        if self.exists(resource, site):
            yield "lambda:DeleteEventSourceMapping", {"UUID": resource.fixed_id}


def _arn(resource: StackResource, site: Site) -> str:
    return f"arn:aws:lambda:{site.region}:{site.account_id}:event-source-mapping:{resource.fixed_id}"
