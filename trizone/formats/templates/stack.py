"""Resolves a CloudFormation template with its parameters: which resources to deploy, and with which properties.

Only tables, their replicas, their auto scaling and their triggers (event source mappings) are deployed. All other
resources are skipped. A value is unknown if only AWS has it, such as the ARN of a skipped queue; the user can supply it
as a parameter. A value is `PENDING` if it comes from a resource that is yet to be deployed.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any, Final, NamedTuple

from trizone.formats.templates import kinds
from trizone.formats.templates.amplify import expand_amplify
from trizone.formats.templates.dependencies import ordered_dependencies, referred
from trizone.formats.templates.document import LinedDict, TemplateDocument, listed, members, parse
from trizone.formats.templates.errors import (
    TemplateError,
    TemplateLimitError,
    TemplatePath,
    UnknownValueError,
    WorkAllowance,
)
from trizone.formats.templates.intrinsics import PENDING, UNRESOLVED, function_of, has_pending
from trizone.formats.templates.loops import LOOP, LoopExpander
from trizone.formats.templates.names import Deployed, Exports, LocalTables, StackNames, StackScope, all_pending
from trizone.formats.templates.parameters import as_text
from trizone.formats.templates.policies import is_in_allow
from trizone.formats.templates.sam import expand_sam
from trizone.formats.templates.skipping import skipped_effect

__all__ = [
    "PENDING", "Deployed", "SkippedResource", "StackScope", "StackTemplate", "TemplateError", "TemplateOutput",
    "TemplateResource", "all_pending", "check_plain_mappings", "has_pending", "parse", "transforms",
]  # fmt: skip

MAX_RESOURCES: Final = 2_000  # CloudFormation allows 500, but Serverless plugins split larger services
MAX_WARNINGS: Final = 200
LANGUAGE_EXTENSIONS: Final = "AWS::LanguageExtensions"

_SECTIONS: Final = (
    "AWSTemplateFormatVersion", "Description", "Metadata", "Transform", "Globals", "Hooks", "Rules", "Parameters",
    "Mappings", "Conditions", "Resources", "Outputs",
)  # fmt: skip
_HARMLESS_TRANSFORMS: Final = ("AWS::SecretsManager-", "AWS::CodeDeployBlueGreen")
_POLICIES: Final = {
    "DeletionPolicy": ("Delete", "Retain", "RetainExceptOnCreate"),
    "UpdateReplacePolicy": ("Delete", "Retain"),
}
# The properties that are left out if their value is unknown.
_OPTIONAL: Final = ("DestinationConfig", "KmsKeyArn", "KinesisStreamSpecification")


class TemplateResource(NamedTuple):
    """A resource to deploy."""

    logical_id: str
    type: str
    depends_on: tuple[str, ...]
    deletion_policy: str
    update_replace_policy: str


class SkippedResource(NamedTuple):
    """A resource that is not deployed, with a note if the user should know more."""

    logical_id: str
    type: str
    note: str = ""


class TemplateOutput(NamedTuple):
    """An evaluated entry of `Outputs`. Its value is a string or `PENDING`."""

    key: str
    value: Any
    description: str
    export_name: str


def transforms(document: TemplateDocument) -> list[str]:
    """Return the names in `Transform`."""
    declared = listed(members(document.data).get("Transform"))
    return [as_text(each.get("Name") if isinstance(each, dict) else each) for each in declared]


def foreign_transforms(document: TemplateDocument) -> list[str]:
    """Return the transforms that are not run here, and may make or change tables."""
    known = (LANGUAGE_EXTENSIONS, "AWS::Serverless-", *_HARMLESS_TRANSFORMS)
    return [name for name in transforms(document) if not name.startswith(known)]


def check_plain_mappings(document: TemplateDocument) -> None:
    """Raise TemplateError for a function in `Mappings`, which CloudFormation does not evaluate."""
    if LANGUAGE_EXTENSIONS in transforms(document):
        return
    mappings = members(members(document.data).get("Mappings"))
    for name, mapping in mappings.items():
        for key, entry in members(mapping).items():
            values = (each for value in members(entry).values() for each in listed(value))
            has_function = any(function_of(each) not in ("", "Fn::Transform", UNRESOLVED) for each in values)
            if has_function and key != "Fn::Transform":
                reason = "Template format error: Every Mappings attribute must be a String or a List."
                raise document.locate(TemplateError(reason, ("Mappings", name, key)))


class StackTemplate:
    """A checked template with its parameters. `resources` has what to deploy, in order, and `skipped` the rest.

    The constructor evaluates every supported resource, so an unknown value raises TemplateError before anything is
    deployed. The exceptions get a warning instead, and these fields have their reasons, by logical id:

    - `withheld`: resources of a nested stack or of Amplify with an unknown value, or whose table is outside the stack.
    - `unread`: nested stacks without a template.
    - `unresolved_triggers`: triggers with an unknown value.

    A table's policy or tag with an unknown value is left out too, so that a stored template can always be read. But no
    deployment may go on with it: `check_safeguards` raises.
    """

    def __init__(
        self,
        document: TemplateDocument,
        scope: StackScope,
        parameters: Mapping[str, str] | None = None,
        exports: Exports = lambda _name: None,
        tables: LocalTables = lambda _name: None,
    ) -> None:
        self.scope = scope
        self._document = document
        self._tables = tables
        self.withheld: dict[str, str] = {}
        self.unread: dict[str, str] = {}
        self.unresolved_triggers: dict[str, str] = {}
        self.lacking: list[str] = []
        """Those warnings which say that tables may be missing. Trizone's commands do not deploy with them."""
        self._warnings = dict.fromkeys(document.warnings)
        self._notes: dict[str, str | None] = {}  # the results of `_reason_to_skip`, by logical id
        self._omitted_policies: dict[str, UnknownValueError] = {}  # by logical id, as the next
        self._omitted_tags: dict[str, UnknownValueError] = {}
        self._names = names = StackNames(document, scope, parameters or {}, exports, self._is_supported)
        self._evaluator = names.evaluator
        with self._reading(all_pending):
            self._check_sections()
            for name in names.declared:
                if name in names.given and not names.declared[name].from_ssm:
                    names.reference(name, ())  # checks the parameter's constraints
            self._expand()
            supported = dict.fromkeys(name for name in names.resources if self._is_supported(name))
            for name in supported:
                self._properties(name)
            dependencies = ordered_dependencies(names, supported)
            self.resources = {name: self._resource(name, needs) for name, needs in dependencies.items()}
            self.skipped = list(self._skipped())
        self.outputs(all_pending)  # only to raise their errors now
        self.description = as_text(document.data.get("Description") or "")
        values = {name: names.given.get(name, each.default) for name, each in names.declared.items()}
        self.parameter_values = {name: value for name, value in values.items() if value is not None}
        self.missing = [name for name, value in values.items() if value is None]
        # A policy is read only up to its first unknown value, so a later one's parameter would seem unused.
        unused = sorted(names.given.keys() - names.declared.keys() - names.stood_in)
        self.unused = [] if self._omitted_policies else unused
        self.imports = sorted(names.imports)

    @property
    def processed(self) -> dict[str, Any]:
        """The template after its loops and its SAM and Amplify resources have been expanded."""
        return members(self._document.data)

    @property
    def warnings(self) -> list[str]:
        return list(self._warnings)

    def properties(self, logical_id: str, deployed: Deployed) -> dict[str, Any]:
        """Evaluate a resource's properties. `deployed` supplies the values of the resources that they refer to."""
        with self._reading(deployed):
            return self._properties(logical_id)

    def check_safeguards(self, logical_id: str, *, tags_matter: bool) -> None:
        """Raise TemplateError if the resource has lost a policy, or with `tags_matter` a tag, to an unknown value."""
        if error := self._omitted_policies.get(logical_id):
            lost = "its resource policy"
        elif tags_matter and (error := self._omitted_tags.get(logical_id)):
            lost = "a tag, on which a policy may depend"
        else:
            return
        raise self._document.locate(TemplateError(f"{logical_id} would lack {lost}. {error.reason}", error.path))

    def value(self, node: Any, path: TemplatePath, deployed: Deployed) -> Any:
        """Evaluate any expression, such as a function's environment variable."""
        with self._reading(deployed):
            return self._evaluator.value(node, path)

    def outputs(self, deployed: Deployed) -> tuple[list[TemplateOutput], dict[str, str]]:
        """Return the outputs whose values are known, and by key the reason why each other one is not."""
        known = []
        left_out = {}
        with self._reading(deployed):
            for key, output in members(self.processed.get("Outputs")).items():
                try:
                    known += self._output(key, output)
                except UnknownValueError as error:
                    if kinds.PATH not in members(output):  # a nested stack's export is left out silently
                        left_out[key] = error.source
        return known, left_out

    def error(self, reason: str, logical_id: str, *path: str | int) -> TemplateError:
        """Return an error about a resource, with its file and line. `path` starts inside the resource's properties."""
        full_path: TemplatePath = ("Resources", logical_id)
        if path:
            full_path = (*full_path, "Properties", *path)
        return self._document.locate(TemplateError(reason, full_path))

    @contextmanager
    def _reading(self, deployed: Deployed) -> Iterator[None]:
        """Evaluate with these deployed values and a new work allowance, and add the file and line to any error."""
        self._names.deployed = deployed
        self._evaluator.work = WorkAllowance()
        try:
            yield
        except TemplateError as error:
            self._document.locate(error)
            raise
        except RecursionError:
            raise self._document.locate(TemplateLimitError("The template's references nest too deeply.")) from None

    def _warn(self, reason: str, path: TemplatePath) -> None:
        if len(self._warnings) < MAX_WARNINGS:
            self._warnings[str(self._document.locate(TemplateError(reason, path)))] = None

    def _warn_of_lack(self, reason: str, logical_id: str) -> None:
        path = ("Resources", logical_id)
        self._warn(reason, path)
        text = str(self._document.locate(TemplateError(reason, path)))
        if len(self.lacking) < MAX_WARNINGS and text not in self.lacking:
            self.lacking.append(text)

    def _check_sections(self) -> None:
        data = self._document.data
        if not isinstance(data, dict):
            raise TemplateError("Template format error: unsupported structure.")
        for section in ("Resources", "Parameters", "Conditions", "Mappings", "Outputs"):
            if not isinstance(data.get(section) or {}, dict):
                raise TemplateError(f"Template format error: {section} must be a mapping.", (section,))
        if not data.get("Resources"):
            raise TemplateError("Template format error: At least one Resources member must be defined.")
        if odd := [section for section in data if section not in _SECTIONS]:
            raise TemplateError(f"Invalid template property or properties [{', '.join(odd[:20])}]", (odd[0],))

    def _skip_transform(self, macro: str, path: TemplatePath) -> None:
        """Warn that a transform is not run. Raises TemplateError unless the user has agreed, by an empty parameter.

        The transform might make tables, and an update deletes the tables that it does not see.
        """
        if self._names.given.get(macro) != "":
            advice = f"write its result into the template, or give the parameter {macro} an empty value to do without"
            raise TemplateError(f"The transform {macro} is not run, and may make or change tables; {advice}.", path)
        self._names.stood_in.add(macro)
        self._warn(f"The transform {macro} is not run.", path)

    def _expand(self) -> None:
        """Replace the document with one whose loops and SAM and Amplify resources are plain resources."""
        data = LinedDict(self._document.data)
        declared = transforms(self._document)
        self._evaluator.template = data
        for name in foreign_transforms(self._document):
            self._skip_transform(name, ("Transform",))
        if LANGUAGE_EXTENSIONS in declared:
            loops = LoopExpander(self._evaluator)
            for section in ("Conditions", "Resources", "Outputs"):
                data[section] = loops.expand(data.get(section) or {}, (section,), {})
            for error in loops.passed_over:
                self._warn(f"The loop is left out. {error.reason}", error.path)
            self._notes.clear()  # forget what was decided while the loops were not expanded yet
            self.lacking.clear()
        data = expand_sam(data, self._evaluator.work)
        self._evaluator.template = data
        if len(data["Resources"]) > MAX_RESOURCES:
            raise TemplateLimitError(f"The template has more than {MAX_RESOURCES:,} resources.", ("Resources",))
        expand_amplify(data["Resources"])
        self._document = replace(self._document, data=data)

    def _type(self, logical_id: str) -> str:
        resource = self._names.resources[logical_id]
        path = ("Resources", logical_id)
        if logical_id.startswith(LOOP):
            raise TemplateError(f"Fn::ForEach needs the transform {LANGUAGE_EXTENSIONS}.", path)
        if logical_id == "Fn::Transform" or function_of(resource) == "Fn::Transform":
            return "Fn::Transform"
        if function_of(resource) == UNRESOLVED:
            self._evaluator.value(resource, path)  # raises UnknownValueError
        kind = members(resource).get("Type")
        if not isinstance(kind, str):
            raise TemplateError("Template format error: Every Resources object must contain a Type member.", path)
        return kind

    def _is_supported(self, logical_id: str) -> bool:
        if logical_id not in self._notes:
            with self._evaluator.visiting(("Resources", logical_id)):
                self._notes[logical_id] = self._reason_to_skip(logical_id)
        return self._notes[logical_id] is None

    def _reason_to_skip(self, logical_id: str) -> str | None:
        """Return None if the resource is to be deployed. Otherwise return a note for the user, which may be empty."""
        kind = self._type(logical_id)
        names = self._names
        resource = names.resources[logical_id]
        path = ("Resources", logical_id)
        if kind == "Fn::Transform":
            call = members(resource if logical_id == kind else resource[kind])
            self._skip_transform(as_text(call.get("Name", kind)), path)
            return ""
        unknown_keys = [key for key in resource if key != "Type" and key not in kinds.ATTRIBUTES]
        for key in unknown_keys:
            if kind in kinds.SUPPORTED or "Type" in members(resource[key]):  # such as a table indented too far
                raise TemplateError(f"Invalid template resource property '{key}'", (*path, key))
        if kind in kinds.NESTED_STACKS:
            return self._note_nested_stack(logical_id)
        if kind not in kinds.SUPPORTED:
            if meant := kinds.misspelt(kind[:100]):
                reason = f"Template format error: Unrecognized resource types: [{kind}]; write {meant}."
                raise TemplateError(reason, ("Resources", logical_id, "Type"))
            note = skipped_effect(names, logical_id)
            if note and self._may_exist(logical_id):
                self._warn(note, path)
            return note
        if not re.fullmatch("[A-Za-z0-9]{1,255}", logical_id):
            reason = f"Template format error: Resource name {logical_id} is non alphanumeric."
            raise TemplateError(reason, ("Resources", logical_id))
        if kind == kinds.MAPPING:
            return self._reason_to_skip_mapping(logical_id)
        if kind in (kinds.TARGET, kinds.POLICY) and not self._scales_a_table(logical_id):
            return ""
        if kinds.origin(resource):  # it is from a nested stack or from Amplify
            return self._reason_to_withhold(logical_id)
        return None if names.exists(logical_id) else ""

    def _note_nested_stack(self, logical_id: str) -> str:
        """Warn that a nested stack was not read, and return the note. Return "" if the stack does not matter."""
        metadata = members(self._names.resources[logical_id].get("Metadata"))
        reason = metadata.get(kinds.UNREAD, "Only `trizone stack deploy` can send its template.")
        if not reason or kinds.REPLICA_PROVIDER in logical_id or not self._may_exist(logical_id):
            return ""
        advice = f"Give the parameter {logical_id} the path of its file, or an empty value to do without it."
        self.unread[logical_id] = note = f"The nested stack is not read. {reason} {advice}"
        self._warn_of_lack(note, logical_id)
        return note

    def _reason_to_withhold(self, logical_id: str) -> str | None:
        """Return the result of `_reason_to_skip` for a resource of a nested stack or of Amplify."""
        try:
            if not self._names.exists(logical_id):
                return ""
            name = self._properties(logical_id).get("TableName")
            existing = self._tables(name) if isinstance(name, str) and self._type(logical_id) != kinds.REPLICA else None
            if existing is None or not existing.is_foreign:
                return None
            self._names.foreign_tables[logical_id] = (str(name), existing)
            note = f"The table {name} exists outside this stack; if no other stack owns it, deploy with --adopt-tables."
            self._warn(f"The resource is skipped. {note}", ("Resources", logical_id))
        except UnknownValueError as error:
            note = error.reason
            self._warn_of_lack(f"The resource cannot be deployed. {note}", logical_id)
        self.withheld[logical_id] = note
        return note

    def _refers_to(self, logical_id: str, member: str) -> list[str]:
        """Return the logical ids that one property of a resource refers to."""
        node = members(self._names.resources[logical_id].get("Properties")).get(member)
        found = (each.partition(".")[0] for each in referred(self._names, node))
        return [each for each in found if each in self._names.resources]

    def _scales_a_table(self, logical_id: str) -> bool:
        """Return whether an auto scaling target or policy is for DynamoDB."""
        if targets := self._refers_to(logical_id, "ScalingTargetId"):
            return any(self._type(each) == kinds.TARGET and self._is_supported(each) for each in targets)
        try:
            named = self._names.member(logical_id, "ServiceNamespace")
            named = named or self._names.member(logical_id, "ScalingTargetId")
        except UnknownValueError as error:
            self._warn(f"The resource is skipped. {error.reason}", error.path)
            return False
        return named is None or str(named).endswith("dynamodb")

    def _reason_to_skip_mapping(self, logical_id: str) -> str | None:
        """Return the result of `_reason_to_skip` for a trigger. One that cannot work must not block the tables."""
        choice = f"{logical_id}.Table"  # the parameter by which the user chooses the trigger's table
        if (table := self._names.given.get(choice)) is not None:
            self._names.stood_in.add(choice)
            self._redirect(logical_id, table)
        sources = [self._type(each) for each in self._refers_to(logical_id, "EventSourceArn")]
        table_sources = (kinds.TABLE, kinds.GLOBAL_TABLE, *kinds.NESTED_STACKS)
        if sources and all(each.startswith("AWS::") and each not in table_sources for each in sources):
            return ""  # it reads from another service, such as a queue
        try:
            if not self._names.exists(logical_id):
                return ""
            source = self._names.member(logical_id, "EventSourceArn")
            if source is not PENDING and ":dynamodb:" not in str(source):
                return ""
            local_stream = re.escape(self.scope.arn("dynamodb", "table/")) + "[^/]+/stream/"
            if source is PENDING or re.match(local_stream, str(source)):
                self._properties(logical_id)
                return None
            name = str(source).partition("table/")[2].partition("/")[0]
            note = "Its source is not a stream of this region and account."
            if name:
                note += f" To use the local table of that name, give the parameter {choice}={name}."
        except UnknownValueError as error:
            note = error.reason
            if "EventSourceArn" in error.path:
                note += f" Or name a local table in the parameter {choice}."
            self.unresolved_triggers[logical_id] = note
        self._warn(f"The trigger is skipped. {note}", ("Resources", logical_id))
        return note

    def _redirect(self, logical_id: str, table: str) -> None:
        """Put a trigger on the stream of the table with this name, in the template or else in the cluster."""
        names = self._names
        source = None
        for name, resource in names.resources.items():
            is_table = members(resource).get("Type") in (kinds.TABLE, kinds.GLOBAL_TABLE)
            if is_table and self._is_supported(name) and names.member(name, "TableName") == table:
                source = {"Fn::GetAtt": [name, "StreamArn"]}
        existing = self._tables(table)
        arn = source or (existing and existing.stream_arn)
        if not arn:
            raise TemplateError(f"There is no table {table} with a stream.", ("Resources", logical_id))
        names.resources[logical_id] = resource = LinedDict(names.resources[logical_id])
        resource["Properties"] = LinedDict(members(resource.get("Properties")))
        resource["Properties"]["EventSourceArn"] = arn

    def _may_exist(self, logical_id: str) -> bool:
        """Return whether the resource's condition is true or unknown."""
        try:
            return self._names.exists(logical_id)
        except UnknownValueError:
            return True

    def _skipped(self) -> Iterator[SkippedResource]:
        for name in self._names.resources:
            note = self._notes[name]
            if note is not None and self._may_exist(name):
                yield SkippedResource(name, self._type(name), note)

    def _resource(self, logical_id: str, depends_on: tuple[str, ...]) -> TemplateResource:
        kind = self._type(logical_id)
        deletion_policy = self._policy(logical_id, "DeletionPolicy")
        update_replace_policy = self._policy(logical_id, "UpdateReplacePolicy")
        return TemplateResource(logical_id, kind, depends_on, deletion_policy, update_replace_policy)

    def _policy(self, logical_id: str, key: str) -> str:
        path = ("Resources", logical_id, key)
        written = self._names.resources[logical_id].get(key, "Delete")
        policy = self._evaluator.value(written, path)
        if policy is None and written is not None:  # AWS::NoValue
            return "Delete"
        if policy not in _POLICIES[key]:
            raise TemplateError(f"{key} must be one of {', '.join(_POLICIES[key])}.", path)
        return str(policy)

    def _properties(self, logical_id: str) -> dict[str, Any]:
        path = ("Resources", logical_id, "Properties")
        written = self._names.resources[logical_id].get("Properties") or {}
        if self._type(logical_id) == kinds.REPLICA and isinstance(written, dict):
            written = {key: value for key, value in written.items() if key != "ServiceToken"}
        for key, value in members(written).items():
            if value is None:
                self._warn("This has no value, so it is left out.", (*path, key))
        try:
            properties = self._evaluator.value(written, path, self._rescue)
        except TemplateError as error:
            if not error.logical_id:  # in a condition, mapping or parameter
                error.reason += f" The resource {logical_id} needs it."
            raise
        if not isinstance(properties, dict):
            raise TemplateError("Properties must be a mapping.", path)
        while self._names.placeholders:
            place, warning = self._names.placeholders.popitem()
            self._warn(warning, place)
        return properties

    def _rescue(self, error: UnknownValueError, path: TemplatePath) -> Any:
        """Return a placeholder for an unknown value, or None to drop it. Raises `error` if a local table needs it.

        The evaluator calls this for the unknown value, and after each raise for the next enclosing one. So the
        smallest part that matches a case is replaced.
        """
        # Leave each Fn::If and the index of its branch out of the path.
        steps = [step for at, step in enumerate(path) if "Fn::If" not in path[at - 1 : at + 1]]
        label = re.sub("[^A-Za-z0-9_-]+", "-", error.name.removesuffix(".Arn")).strip("-")[:64] or "unknown"
        placeholder: str | None
        match steps[3:]:  # the steps below Properties
            case [*_, "SSESpecification", "KMSMasterKeyId"]:
                placeholder = f"alias/{label}"
            case ["RoleARN"]:
                placeholder = self.scope.arn("iam", f"role/{label}")
            case [*_, "KinesisStreamSpecification", "StreamArn"]:
                placeholder = self.scope.arn("kinesis", f"stream/{self._stream_name(error.name) or label}")
            case [*_, "Tags", int()] | [*_, "Tags"]:
                placeholder = None
                self._omitted_tags[str(path[1])] = error
            case [*_, "Principal", "AWS"] | [*_, "Principal", "AWS", int()] if is_in_allow(self._names.resources, path):
                placeholder = self.scope.arn("iam", f"role/{label}")  # which allows no user anything
            case [*_, "ResourcePolicy"]:
                self._omitted_policies[str(path[1])] = error
                return None
            case [*_, "ImportSourceSpecification"]:
                self._warn_of_lack(f"The table would lack the items to import. {error.reason}", str(path[1]))
                return None
            case [*_, str(name)] if name in _OPTIONAL:
                placeholder = None
            case _:
                raise error
        outcome = f"The placeholder {placeholder} is used." if placeholder else "This is left out."
        self._warn(f"{outcome} {error.reason}", path)
        return placeholder

    def _stream_name(self, reference: str) -> str:
        """Return the Name of the Kinesis stream in a reference such as Stream.Arn, or "" if it is not known."""
        logical_id = reference.partition(".")[0]
        try:
            name = self._names.member(logical_id, "Name") if logical_id in self._names.resources else None
        except UnknownValueError:
            return ""
        return name if isinstance(name, str) else ""

    def _output(self, key: str, output: Any) -> list[TemplateOutput]:
        """Evaluate one output. Return a list that has it, or an empty list if it does not apply."""
        path = ("Outputs", key)
        evaluator = self._evaluator
        if key == "Fn::Transform" or function_of(output):
            evaluator.value({key: output}, path[:1])  # raises UnknownValueError for a macro or an unresolved variable
        if members(output).get("Value") is None:
            raise TemplateError("Template format error: Every Outputs member must contain a Value object.", path)
        if "Condition" in output and not evaluator.condition(output["Condition"], (*path, "Condition")):
            return []
        if (value := evaluator.value(output["Value"], (*path, "Value"))) is None:
            return []
        if isinstance(value, dict | list):
            raise UnknownValueError("", "Its value is not a string", path)
        export = members(evaluator.value(output.get("Export"), (*path, "Export"))).get("Name", "")
        if kinds.PATH in output and self._names.exports(as_text(export)) is not None:
            return []  # the nested template has been deployed as a stack of its own
        value = value if value is PENDING else as_text(value)
        export_name = "" if export is PENDING else as_text(export)
        description = output.get("Description")
        return [TemplateOutput(key, value, description if isinstance(description, str) else "", export_name)]
