"""Resolves the names in a template's Ref, Fn::GetAtt and Fn::ImportValue, for the evaluator in `intrinsics.py`.

A name belongs to a parameter, a resource or an export. Trizone skips most types of resources, so their values are
unknown. The user can supply such a value as a stand-in: a parameter with its name, such as `Queue.Arn`.
"""

import hashlib
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from trizone.formats.templates import amplify, kinds
from trizone.formats.templates.document import TemplateDocument, members
from trizone.formats.templates.errors import TemplateError, TemplatePath, UnknownValueError, WorkAllowance
from trizone.formats.templates.intrinsics import PENDING, IntrinsicEvaluator
from trizone.formats.templates.parameters import declared_parameters

type Deployed = Callable[[str, str], Any]
"""A function from a logical id and an attribute (or "Ref") to the deployed resource's value, or None."""
type Exports = Callable[[str], str | None]
"""A function from an export's name to its value, or None."""
MAX_FUNCTION_NAME: Final = 64
_MAX_ROLE_NAME: Final = 64


class StackScope(NamedTuple):
    """Where a stack is deployed, which gives the pseudo parameters."""

    name: str
    region: str
    account_id: str
    stack_id: str = ""

    def arn(self, service: str, resource: str) -> str:
        """Return an ARN in the stack's account and region."""
        region = "" if service == "iam" else self.region
        return f"arn:aws:{service}:{region}:{self.account_id}:{resource}"


class LocalTable(NamedTuple):
    """A table of the cluster. It `is_foreign` if the stack neither has it nor may adopt it.

    `dependents` names the stack's deployed resources and outputs. They may refer to the table even if it is foreign,
    so that they stay as they are when another stack has taken it over.
    """

    stream_arn: str
    is_foreign: bool
    dependents: frozenset[str] = frozenset()


type LocalTables = Callable[[str], LocalTable | None]


def all_pending(_logical_id: str, _attribute: str) -> Any:
    """Return `PENDING` for every value. This is the `Deployed` to use before a deployment."""
    return PENDING


class StackNames:
    """The values of one template's names. The methods raise TemplateError, or its subclass UnknownValueError.

    `given` has the user's parameters. `supported` says whether a resource is deployed, and so whether `deployed` has
    its values.
    """

    def __init__(
        self,
        document: TemplateDocument,
        scope: StackScope,
        given: Mapping[str, str],
        exports: Exports,
        supported: Callable[[str], bool],
    ) -> None:
        self.scope = scope
        self.given = given
        self.declared = declared_parameters(document)
        self.evaluator = IntrinsicEvaluator(document.data, self, WorkAllowance())
        self.deployed: Deployed = all_pending
        self.stood_in: set[str] = set()  # the parameters that were used as stand-ins
        self.imports: set[str] = set()  # the exports of other stacks that were used
        self.placeholders: dict[TemplatePath, str] = {}  # a warning for each place with a made-up role
        self.foreign_tables: dict[str, tuple[str, LocalTable]] = {}  # (name, table) by logical id; `stack.py` fills it
        self.exports = exports
        self._supported = supported
        self._nested_exports: dict[str, str] | None = None
        self._values: dict[str, Any] = {}
        self._pseudo: dict[str, Any] = {
            "AWS::AccountId": scope.account_id,
            "AWS::NotificationARNs": [],
            "AWS::NoValue": None,
            "AWS::Partition": "aws",
            "AWS::Region": scope.region,
            "AWS::StackId": scope.stack_id or scope.arn("cloudformation", f"stack/{scope.name}/0-0-0-0-0"),
            "AWS::StackName": scope.name,
            "AWS::URLSuffix": "amazonaws.com",
        }

    @property
    def resources(self) -> dict[str, Any]:
        return members(self.evaluator.template.get("Resources"))

    def reference(self, name: str, path: TemplatePath) -> Any:
        """Return the value of a Ref."""
        if name in self._pseudo:
            return self._pseudo[name]
        if name in self.declared:
            value = self._parameter(name, path)
            if self.declared[name].no_echo:
                self.evaluator.secrets_read += 1
            self.evaluator.work.spend(path, len(value) if isinstance(value, list) else 0, len(str(value)))
            return value
        logical_id, _, part = name.partition(".")  # SAM has Function.Alias
        return self.attribute(logical_id, part or "Ref", path)

    def attribute(self, logical_id: str, attribute: str, path: TemplatePath) -> Any:
        """Return the value of Fn::GetAtt, or of a Ref to a resource if `attribute` is "Ref"."""
        name = logical_id if attribute == "Ref" else f"{logical_id}.{attribute}"
        if name not in self.given and (role := self._role(logical_id, attribute, path)):
            self.placeholders[path] = f"The placeholder {role} is used for {name}, because roles are skipped."
            return role
        if logical_id not in self.resources:  # or a transform would make it, as SAM makes roles and APIs
            return self.stand_in(name, f"The template has no parameter or resource {logical_id}", path)
        if not self.exists(logical_id):
            raise TemplateError(f"The resource {logical_id} does not exist, because its condition is false.", path)
        # `origin` is empty unless the resource is from a nested stack or Amplify. For those, a stand-in overrides even
        # the deployed value.
        origin = kinds.origin(self.resources[logical_id])
        if kinds.WRITTEN_TYPE in origin:  # one of Amplify's tables
            attribute = amplify.ATTRIBUTES.get(attribute, attribute)
        if self._supported(logical_id) and not (origin and name in self.given):
            if (value := self.deployed(logical_id, attribute)) is None:
                hint = "; give the table a StreamSpecification" if attribute == "StreamArn" else ""
                raise TemplateError(f"The resource {logical_id} has no attribute {attribute}{hint}.", path)
            return value
        if name not in self.given and (value := self._of_foreign_table(logical_id, attribute, path)):
            return value
        kind = members(self.resources[logical_id]).get("Type")
        if name not in self.given and kind in (*kinds.FUNCTIONS, kinds.ALIAS, kinds.VERSION):
            with self.evaluator.visiting(("Resources", logical_id, "Properties")):
                if value := self._of_function(logical_id, str(kind), attribute):
                    return value
        return self.stand_in(name, f"{name} comes from a skipped resource ({kind})", path)

    def imported(self, name: str, path: TemplatePath) -> Any:
        """Return the value of Fn::ImportValue. A stand-in wins over other stacks, and those over nested stacks."""
        if name not in self.given and (value := self.exports(name)) is not None:
            self.imports.add(name)
            return value
        if key := self.nested_export(name):
            with self.evaluator.visiting(("Outputs", key)):
                return self.evaluator.value(self.evaluator.template["Outputs"][key]["Value"], ("Outputs", key, "Value"))
        return self.stand_in(name, f"No export named {name} found, so deploy its stack first", path)

    def nested_export(self, name: str) -> str:
        """Return the key of the output by which a nested stack gives this import, or ""."""
        if self._nested_exports is None:
            self._nested_exports = found = {}  # set first, because an export's name may itself have an import
            for key, output in members(self.evaluator.template.get("Outputs")).items():
                if kinds.PATH in members(output) and "Value" in output:
                    with suppress(UnknownValueError):
                        if "Condition" not in output or self.evaluator.condition(output["Condition"], ()):
                            path = ("Outputs", key, "Export")
                            export = members(self.evaluator.value(output.get("Export"), path))
                            found[str(export.get("Name"))] = key
        if name in self.given or self.exports(name) is not None:
            return ""
        return self._nested_exports.get(name, "")

    def stand_in(self, name: str, source: str, path: TemplatePath) -> str:
        """Return the user's parameter for an unknown value. If there is none, the error's message has `source`."""
        if name not in self.given:
            raise UnknownValueError(name, source, path)
        self.stood_in.add(name)
        self.evaluator.work.spend(path, steps=0, characters=len(self.given[name]))
        return self.given[name]

    def exists(self, logical_id: str) -> bool:
        """Return whether the resource has no condition, or a true one."""
        condition = members(self.resources[logical_id]).get("Condition")
        return condition is None or self.evaluator.condition(condition, ("Resources", logical_id, "Condition"))

    def member(self, logical_id: str, name: str) -> Any:
        """Evaluate one property of any resource. Return None if it is absent."""
        node = members(members(self.resources[logical_id]).get("Properties")).get(name)
        return self.evaluator.value(node, ("Resources", logical_id, "Properties", name))

    def _role(self, logical_id: str, attribute: str, path: TemplatePath) -> str:
        """Make up a name or ARN for an IAM role that a resource policy refers to. Return "" for any other reference.

        No request to Trizone is made as a role, so the value cannot affect who has access.
        """
        if "ResourcePolicy" not in path or attribute not in ("Ref", "Arn"):
            return ""
        if logical_id in self.resources:
            is_role = members(self.resources[logical_id]).get("Type") == "AWS::IAM::Role" and self.exists(logical_id)
        else:  # SAM and Serverless make the roles of functions
            is_role = logical_id.endswith("Role") or logical_id == "IamRoleLambdaExecution"
        if not is_role:
            return ""
        name = re.sub("[^A-Za-z0-9_-]", "-", logical_id)[:_MAX_ROLE_NAME]
        return name if attribute == "Ref" else self.scope.arn("iam", f"role/{name}")

    def _parameter(self, name: str, path: TemplatePath) -> Any:
        if name not in self._values:
            parameter = self.declared[name]
            text = self.given.get(name, parameter.default)
            if parameter.from_ssm and text == parameter.default:  # clients send the default back
                raise UnknownValueError(name, f"The parameter {name} is read from Parameter Store", path)
            if text is None:
                raise UnknownValueError(name, f"The parameter {name} has no default", path)
            self._values[name] = parameter.value(text, self.evaluator.work)
        return self._values[name]

    def _of_foreign_table(self, logical_id: str, attribute: str, path: TemplatePath) -> str | None:
        """Return an attribute of a table outside the stack, if `path` leads into one of its `dependents`."""
        if logical_id not in self.foreign_tables:
            return None
        name, table = self.foreign_tables[logical_id]
        values = {"Ref": name, "Arn": self.scope.arn("dynamodb", f"table/{name}"), "StreamArn": table.stream_arn}
        # The path's second step is the name of the resource or output that has the reference.
        return values.get(attribute) if table.dependents.intersection(path[1:2]) else None

    def _of_function(self, logical_id: str, kind: str, attribute: str) -> Any:
        """Return an attribute of a Lambda function, alias or version, or None.

        Functions are not deployed, but triggers need their names. Every version is 1.
        """
        name = self.member(logical_id, "FunctionName")
        if name is PENDING:
            return PENDING
        name = str(name or self._generated_name(logical_id)).rpartition("function:")[2].partition(":")[0]
        arn = self.scope.arn("lambda", f"function:{name}")
        if kind == kinds.VERSION:
            return {"Ref": f"{arn}:1", "FunctionArn": f"{arn}:1", "Version": "1"}.get(attribute)
        if (kind, attribute) in ((kinds.ALIAS, "Ref"), (kinds.ALIAS, "AliasArn"), (kinds.SAM_FUNCTION, "Alias")):
            alias = self.member(logical_id, "Name" if kind == kinds.ALIAS else "AutoPublishAlias")
            return alias if alias in (None, PENDING) else f"{arn}:{alias}"
        return {"Ref": name, "Arn": arn, "Version": f"{arn}:1"}.get(attribute)

    def _generated_name(self, logical_id: str) -> str:
        """Return a name for a function that has none. A long name is cut, and ends with a hash."""
        name = re.sub("[^A-Za-z0-9_-]", "-", f"{self.scope.name}-{logical_id}")
        if len(name) <= MAX_FUNCTION_NAME:
            return name
        suffix = "-" + hashlib.sha256(name.encode()).hexdigest()[:8]
        return name[: MAX_FUNCTION_NAME - len(suffix)] + suffix
