"""Turns a Serverless Framework service into a template, with the logical ids and names that the framework gives."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from trizone.templates import kinds
from trizone.templates.document import FileLine, LinedDict, TemplateDocument, listed, members, place_of
from trizone.templates.errors import TemplateError
from trizone.templates.files.reading import LoadedTemplate, LoadOptions, ProjectFiles, stack_name
from trizone.templates.files.variables import ServerlessVariables, is_unresolved
from trizone.templates.intrinsics import UNRESOLVED, function_of
from trizone.templates.parameters import as_text

_STREAM_DEFAULTS: Final = {"BatchSize": 10, "StartingPosition": "TRIM_HORIZON", "Enabled": True}
_STREAM_MEMBERS: Final = {
    "arn": "EventSourceArn",
    "batchSize": "BatchSize",
    "batchWindow": "MaximumBatchingWindowInSeconds",
    "bisectBatchOnFunctionError": "BisectBatchOnFunctionError",
    "enabled": "Enabled",
    "maximumRecordAgeInSeconds": "MaximumRecordAgeInSeconds",
    "maximumRetryAttempts": "MaximumRetryAttempts",
    "parallelizationFactor": "ParallelizationFactor",
    "startingPosition": "StartingPosition",
    "tumblingWindowInSeconds": "TumblingWindowInSeconds",
}
_SECTIONS: Final = ("Resources", "Parameters", "Conditions", "Mappings", "Outputs", "extensions")


def load_service(source: TemplateDocument, folder: Path, options: LoadOptions) -> LoadedTemplate:
    """`source` is the parsed serverless.yml, and `folder` the one that it is in."""
    try:
        return _ServiceCompiler(source, folder, options).compile()
    except TemplateError as error:
        error.file = error.file or source.file
        raise


class _ServiceCompiler:
    def __init__(self, source: TemplateDocument, folder: Path, options: LoadOptions) -> None:
        self._source, self._options = source, options
        self._files = ProjectFiles(folder, old_booleans=False)
        self._variables = ServerlessVariables(source.data, self._files, options)
        self._gaps: list[TemplateError] = []
        self._environments: dict[str, LinedDict] = {}

    def compile(self) -> LoadedTemplate:
        if self._known("self:useDotenv") or as_text(self._known("self:frameworkVersion")).lstrip("^~>= ")[:1] == "4":
            self._variables.read_dotenv(as_text(self._known("sls:stage")))
        template = self._resources()
        written = members(template.get("Resources"))
        template["Resources"] = _overlaid(self._functions(written), written)
        self._finish(template)
        # The functions' variables often hold secrets, and only the command that runs the handlers needs them.
        body = json.dumps(template, separators=(",", ":"), ensure_ascii=False)
        for name, environment in self._environments.items():
            own = {"Properties": {"Environment": {"Variables": environment}}}
            if name in template["Resources"]:
                template["Resources"][name] = _overlaid(own, template["Resources"][name])
        service = self._known("self:service") or self._files.folder.resolve().name
        name = self._known("self:provider.stackName") or f"{service}-{self._known('sls:stage') or 'dev'}"
        region = self._known("self:provider.region") if "region" in members(self._known("self:provider")) else None
        warnings = (
            *self._source.warnings,
            *self._files.warnings,
            *(f"{gap} This part is left out." for gap in self._gaps),
        )
        document = TemplateDocument(template, self._source.file, warnings)
        parameters = self._parameters(members(template.get("Parameters")))
        return LoadedTemplate(
            body, document, stack_name(str(name)), self._files.folder, parameters, region and str(region)
        )

    def _known(self, variable: str) -> Any:
        value = self._variables.attempt(f"${{{variable}}}")
        return None if is_unresolved(value) else value

    def _parameters(self, declared: dict[str, Any]) -> dict[str, str]:
        pairs = map(members, listed(self._variables.deep(self._known("self:provider.stackParameters"))))
        found = {str(each.get("ParameterKey")): each.get("ParameterValue") for each in pairs}
        given = {
            key: each
            for key, each in self._options.parameters.items()
            if key in declared or key not in self._variables.used
        }
        return {key: as_text(each) for key, each in found.items() if isinstance(each, str | int | float)} | given

    def _is_gap(self, value: Any, place: FileLine | None) -> bool:
        """Notes a whole part that cannot be read."""
        if is_unresolved(value):
            self._gaps.append(TemplateError(f"{value[UNRESOLVED][1]}.", (), *(place or (self._source.file, 0))))
        return is_unresolved(value)

    def _parts(self, key: str) -> Iterator[dict[str, Any]]:
        """`resources` and `functions` are mappings, or lists of them."""
        whole = self._variables.attempt(self._source.data.get(key))
        for at, each in enumerate(listed(whole)):
            part, place = self._variables.attempt(each), place_of(whole, at) or self._source.place((key,))
            if part is not None and not isinstance(part, dict):
                raise TemplateError("This must be a mapping, or a list of mappings.", (key,), *place)
            if part and not self._is_gap(part, place):
                yield part

    def _resources(self) -> LinedDict:
        template = LinedDict()
        for part in map(self._variables.deep, self._parts("resources")):
            for section in _SECTIONS:
                if section in part and (part[section] is None or self._is_gap(part[section], place_of(part, section))):
                    del part[section]
                elif not isinstance(part.get(section, {}), dict):
                    raise TemplateError("This must be a mapping.", (section,), *(place_of(part, section) or ("", 0)))
            template = _overlaid(template, part)
        return LinedDict(_pseudo_parameters(template))

    def _finish(self, template: LinedDict) -> None:
        """Drops what only adds to resources that the framework makes and Trizone does not, such as log groups."""
        resources = template["Resources"]
        for name, extension in members(template.pop("extensions", None)).items():
            if name in resources:
                resources[name] = _overlaid(resources[name], extension)
        for name, resource in list(resources.items()):
            typeless = "Type" not in members(resource) and "KeySchema" not in members(
                members(resource).get("Properties")
            )
            if self._is_gap(resource, place_of(resources, name)) or typeless:
                del resources[name]
        for resource in resources.values():
            if "DependsOn" in resource:
                resource["DependsOn"] = [each for each in listed(resource["DependsOn"]) if str(each) in resources]
        if self._gaps and not any(each.get("Type") in (kinds.TABLE, kinds.GLOBAL_TABLE) for each in resources.values()):
            raise self._gaps[-1]

    def _functions(self, written: dict[str, Any]) -> LinedDict:
        resources, attempt = LinedDict(), self._variables.attempt
        for part in self._parts("functions"):
            for key in part:
                function, place = attempt(part[key]), place_of(part, key)
                if not isinstance(function, dict) or self._is_gap(function, place):
                    continue
                prefix = _capitalised(key.replace("-", "Dash").replace("_", "Underscore"))
                prefix = re.sub("[^A-Za-z0-9]", "", prefix)
                logical_id = f"{prefix}LambdaFunction"
                shared = {"Condition": attempt(function["condition"])} if function.get("condition") else {}
                properties = self._function(key, function)
                resources.put(logical_id, {"Type": kinds.FUNCTION, "Properties": properties, **shared}, place)
                for stream, line in self._streams(function, place):
                    mapping = _mapping(stream, logical_id, written)
                    name = f"{prefix}EventSourceMappingDynamodb{_stream_name(stream.get('arn'))}"
                    resources.put(name, {"Type": kinds.MAPPING, "Properties": mapping, **shared}, line)
                    self._environments[logical_id] = self._environment(function)
        return resources

    def _function(self, key: str, function: dict[str, Any]) -> dict[str, Any]:
        service, stage = self._known("self:service"), self._known("sls:stage")
        properties = {
            "FunctionName": function.get("name") or (f"{service}-{stage}-{key}" if service and stage else None),
            "Handler": function.get("handler"),
            "Runtime": function.get("runtime") or self._known("self:provider.runtime") or "nodejs",
            "Timeout": function.get("timeout") or self._known("self:provider.timeout") or 6,
            "Code": function.get("module") or ".",  # of the plugin serverless-python-requirements
        }
        return members(self._variables.deep(properties))

    def _environment(self, function: dict[str, Any]) -> LinedDict:
        variables = LinedDict()
        for each in (members(self._known("self:provider")).get("environment"), function.get("environment")):
            if not self._is_gap(part := self._variables.deep(each), None):
                variables.update(members(part))
                variables.places.update(getattr(part, "places", {}))
        return variables

    def _streams(
        self, function: dict[str, Any], place: FileLine | None
    ) -> Iterator[tuple[dict[str, Any], FileLine | None]]:
        events = self._variables.attempt(function.get("events"))
        for at, each in enumerate(listed(events)):
            event, line = self._variables.attempt(each), place_of(events, at) or place
            if self._is_gap(event, line) or not members(event).get("stream"):
                continue
            stream = self._variables.deep(event["stream"])
            stream = stream if isinstance(stream, dict) and not function_of(stream) else {"arn": stream}
            if stream.get("type", "kinesis" if ":kinesis:" in str(stream.get("arn")) else "dynamodb") == "dynamodb":
                yield stream, line


def _mapping(stream: dict[str, Any], function: str, resources: dict[str, Any]) -> LinedDict:
    properties = LinedDict({**_STREAM_DEFAULTS, "FunctionName": {"Fn::GetAtt": [function, "Arn"]}})
    for key, name in _STREAM_MEMBERS.items():
        if stream.get(key) is not None:
            properties.put(name, stream[key], place_of(stream, key))
    table, _, attribute = ".".join(map(str, listed(members(stream.get("arn")).get("Fn::GetAtt")))).partition(".")
    if attribute == "Arn" and "StreamSpecification" in members(members(resources.get(table)).get("Properties")):
        properties["EventSourceArn"] = {"Fn::GetAtt": [table, "StreamArn"]}  # as the offline plugins read it
    if response := stream.get("functionResponseType"):
        properties["FunctionResponseTypes"] = [response]
    if failure := members(stream.get("destinations")).get("onFailure"):
        properties["DestinationConfig"] = {"OnFailure": {"Destination": members(failure).get("arn", failure)}}
    if patterns := stream.get("filterPatterns"):
        properties["FilterCriteria"] = {"Filters": [{"Pattern": _pattern(each)} for each in listed(patterns)]}
    return properties


def _pattern(pattern: Any) -> Any:
    """Null is a value in a pattern, so only one with an unresolved variable is left to the resolver."""
    text = json.dumps(pattern, separators=(",", ":"), ensure_ascii=False)
    return {"Fn::ToJsonString": pattern} if UNRESOLVED in text else text


def _stream_name(arn: Any) -> str:
    match arn:
        case {"Fn::GetAtt": [name, *_]} | {"Fn::ImportValue": name} | {"Ref": name}:
            pass
        case {"Fn::GetAtt": str(both)}:
            name = both.partition(".")[0]
        case {"Fn::Join": [_, [*_, last]]}:
            name = str(last).rpartition("/")[2]
        case _:
            name = str(listed(arn[UNRESOLVED])[:1] if is_unresolved(arn) else arn).split("/")[:2][-1]
    return _capitalised(re.sub("[^A-Za-z0-9]", "", str(name)))[:100]


def _capitalised(name: str) -> str:
    return name[:1].upper() + name[1:]


def _overlaid(lower: Any, upper: Any) -> Any:
    """Merges mappings at every level. Anything else in `upper` replaces what is below it."""
    if not isinstance(lower, dict) or not isinstance(upper, dict) or function_of(lower) or function_of(upper):
        return upper
    result = LinedDict(lower)
    for key, value in upper.items():
        result.put(key, _overlaid(lower.get(key), value), place_of(upper, key))
    return result


def _pseudo_parameters(node: Any) -> Any:
    """`#{AWS::Region}`, of the plugin serverless-pseudo-parameters, is a substitution. Changes `node` in place."""
    if isinstance(node, str) and "#{AWS::" in node:
        return {"Fn::Sub": node.replace("#{", "${")}
    if isinstance(node, dict | list) and function_of(node) not in ("Fn::Sub", UNRESOLVED):
        keys: Any = list(node) if isinstance(node, dict) else range(len(node))
        for key in keys:
            node[key] = _pseudo_parameters(node[key])
    return node
