"""Joins a template and its nested stacks into one template, which is then deployed as one stack.

A child's resources, conditions and mappings get names that begin with its own. Its parameters become the expressions
that its parent passes, and references to its outputs become their expressions. Nothing is evaluated here.

Each template is a `_Level`, which copies its sections into the shared `_Joined`. Throughout, `given` has the user's
parameters, and `bound` has the variables of the enclosing Fn::ForEach loops, which must not be renamed.
`members(x)` is `x` if that is a mapping, and otherwise empty. `work.spend` charges a budget that stops huge templates.
"""

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from trizone.formats.templates import kinds
from trizone.formats.templates.document import LinedDict, LinedList, TemplateDocument, listed, members, place_of
from trizone.formats.templates.errors import MAX_STEPS, TemplateError, TemplateLimitError, WorkAllowance
from trizone.formats.templates.intrinsics import SUBSTITUTION, function_of
from trizone.formats.templates.loops import LOOP
from trizone.formats.templates.sam import with_globals
from trizone.formats.templates.stack import foreign_transforms, transforms
from trizone.formats.templates.tags import add_tags

MAX_LEVELS: Final = 10
MAX_STACKS: Final = 500
MAX_LISTED: Final = 500
"""Beyond so many resources, skipped ones of nested stacks are listed only if something refers to them."""

_API: Final = "AWS::AppSync::GraphQLApi"
_NEEDED: Final = ("dynamo", "table", "scaling", "serverless::function", "lambda::", "layer", "kinesis::", "pipes::")
"""A nested resource keeps its properties if its type contains one of these. Others would only bloat the template."""


class NestedFile(NamedTuple):
    """A child's template. `name` is its path from the top template's folder, with slashes."""

    name: str
    document: TemplateDocument


class UnreadError(Exception):
    """A nested stack's template is not available. The message is a sentence, or empty if the user does without it."""


type Reader = Callable[[str, dict[str, Any], str | None], NestedFile]
"""Takes the parent's `name`, the nested stack's resource, and the file that the user has chosen for it, if any."""


def flattened(
    document: TemplateDocument, file: str, read: Reader, given: Mapping[str, str]
) -> tuple[TemplateDocument, dict[str, str]]:
    """Return the joined template, and the parameters that are left for it. Raises TemplateError."""
    whole = _Joined(document, read, given)
    try:
        top = _Level(whole, NestedFile(file, document))
        top.open_children()
        top.add_resources([], [])
    except RecursionError:
        raise TemplateLimitError("The nested stacks' references nest too deeply.", file=document.file) from None
    except TemplateError as error:
        raise document.locate(error) from None
    left = {name: value for name, value in given.items() if name not in whole.used}
    return TemplateDocument(whole.result(), document.file, tuple(whole.warnings)), left


class _Joined:
    """The template that is being built, and what its levels share."""

    def __init__(self, top: TemplateDocument, read: Reader, given: Mapping[str, str]) -> None:
        self.read = read
        self.given = given
        self.work = WorkAllowance(4 * MAX_STEPS)
        self._top = top.data
        self.sections = {name: LinedDict() for name in ("Resources", "Conditions", "Mappings", "Outputs")}
        self.sections["Parameters"] = LinedDict(members(top.data.get("Parameters")))
        self.transforms = dict.fromkeys(transforms(top))
        self.warnings = dict.fromkeys(top.warnings)
        self.taken = {*self.sections["Parameters"], *members(top.data.get("Resources"))}  # the logical ids in use
        self.used: set[str] = set()  # the user's parameters that chose a nested stack's file
        self.only_listed: list[str] = []  # the nested resources that are kept only to be reported as skipped
        self.referred: set[str] = set()  # the logical ids that an expression refers to
        self.stacks = 0

    def result(self) -> LinedDict:
        """Return the joined template."""
        if len(self.sections["Resources"]) > MAX_LISTED:
            for name in self.only_listed:
                if name not in self.referred:
                    del self.sections["Resources"][name]
        data = LinedDict(self._top)
        data.update({name: section for name, section in self.sections.items() if section})
        if self.transforms:
            data["Transform"] = list(self.transforms)
        return data


class _Level:
    """One template, which rewrites its expressions for the joined one. The top level keeps all its names."""

    def __init__(self, whole: _Joined, file: NestedFile, parent: _Level | None = None, name: str = "") -> None:
        self._whole = whole
        self._file = file
        self._parent = parent
        self._name = name  # this stack's logical id in its parent
        self._data = members(file.document.data)
        self._resources = members(self._data.get("Resources"))
        self._declared = members(self._data.get("Parameters"))
        self._children: dict[str, _Level] = {}
        self._unread: dict[str, str] = {}  # the reason for each child that could not be read
        self._resolving: set[str] = set()  # the outputs that are being rewritten, to detect cycles
        self._above: tuple[_Level, ...] = (*parent._above, parent) if parent else ()
        self._path: str = f"{parent._path}{name}/" if parent else ""
        self._prefix: str = kinds.nested_prefix(parent._ids[name]) if parent else ""
        whole.work.spend((), len(self._resources))
        self._ids: dict[str, str] = {each: self._new_id(each) if parent else each for each in self._resources}

    def open_children(self) -> None:
        """Read the templates of all nested stacks below this one."""
        for name, resource in sorted(self._resources.items()):  # their order must not decide who gets a taken id
            if members(resource).get("Type") in kinds.NESTED_STACKS and kinds.REPLICA_PROVIDER not in name:
                try:
                    self._children[name] = _Level(self._whole, self._read(name), self, name)
                except UnreadError as error:
                    self._unread[name] = str(error)
        for child in self._children.values():
            child.open_children()

    def add_resources(self, conditions: list[str], stacks: list[dict[str, Any]]) -> None:
        """Add this level and those below to the joined template.

        `conditions` are those of the enclosing stacks. `stacks` has what resources inherit from each, innermost first.
        """
        sections = self._whole.sections

        def copy(_name: str, node: Any, bound: frozenset[str]) -> Any:
            return self._rewritten(node, bound)

        def convert(name: str, node: Any, bound: frozenset[str]) -> Any:
            resource = self._resource(node, bound, conditions, stacks)
            if self._parent and _is_needed(members(node)):  # record its original name and its template's folder
                marks = {kinds.PATH: self._path + name, kinds.FOLDER: self._file.name.rpartition("/")[0] or "."}
                resource["Metadata"] = members(resource.get("Metadata")) | marks
            elif self._parent and not bound and name not in self._unread:
                self._whole.only_listed.append(self._id(name))
            return resource

        for section in ("Conditions", "Mappings"):
            written = self._data.get(section) or {}
            if not isinstance(written, dict):
                raise self._error(f"Template format error: {section} must be a mapping.", section)
            self._put_all(sections[section], written, self._scoped, copy, frozenset())
        own = {name: each for name, each in self._resources.items() if name not in self._children}
        self._put_all(sections["Resources"], own, self._id, convert, frozenset(), self._resources)
        for name, reason in self._unread.items():
            resource = sections["Resources"][self._ids[name]]
            resource["Metadata"] = {**members(resource.get("Metadata")), kinds.UNREAD: reason}
        self._add_outputs(conditions)
        for name, child in self._children.items():
            stack = self._resources[name]
            inner = [*conditions, self._scoped(str(stack["Condition"]))] if "Condition" in stack else conditions
            inherited = {
                "DependsOn": self._dependencies(stack),
                "DeletionPolicy": self._rewritten(stack.get("DeletionPolicy")),
                "Tags": self._rewritten(members(stack.get("Properties")).get("Tags")),
            }
            child.add_resources(inner, [inherited, *stacks])

    def _read(self, name: str) -> NestedFile:
        """Read a child's template. Raises UnreadError and TemplateError.

        A parameter that is named after the child chooses its file, or skips the child if it is empty.
        """
        whole = self._whole
        logical_id = self._ids[name]
        chosen = whole.given.get(logical_id)
        if chosen == "" or (chosen or "").lower().endswith(kinds.DATA_SUFFIXES):
            whole.used.add(logical_id)
        else:
            chosen = None  # any other value is meant for a Ref to the child
        if chosen == "":
            raise UnreadError("")
        file = whole.read(self._file.name, self._resources[name], chosen)
        chain = [each._file.name for each in (*self._above, self)]
        if file.name in chain:
            raise self._error(f"The nested stacks form a circle: {', '.join((*chain, file.name))}.", "Resources", name)
        whole.stacks += 1
        if len(chain) > MAX_LEVELS or whole.stacks > MAX_STACKS:
            reason = f"There are more than {MAX_LEVELS} levels of nested stacks, or more than {MAX_STACKS} in all."
            raise self._error(reason, "Resources", name)
        macros = foreign_transforms(file.document)
        for key, each in members(file.document.data["Resources"]).items():
            if key == "Fn::Transform" or function_of(each) == "Fn::Transform":
                call = each if key == "Fn::Transform" else each["Fn::Transform"]
                macros.append(str(members(call).get("Name")))
        # Macros cannot be run here. The user agrees to skip one by giving an empty parameter with its name.
        if macro := next((each for each in macros if whole.given.get(each) != ""), None):
            raise UnreadError(f"Its transform {macro} is not run; to do without, give the parameter {macro} no value.")
        whole.transforms |= dict.fromkeys((*transforms(file.document), *macros))
        whole.warnings |= dict.fromkeys(file.document.warnings)
        return file

    def _error(self, reason: str, *path: str) -> TemplateError:
        return self._file.document.locate(TemplateError(reason, path))

    def _new_id(self, name: str) -> str:
        """Reserve a joined name for a resource. If the prefixed name is taken, append a hash."""
        wanted = self._prefix + name
        if wanted in self._whole.taken:
            wanted += hashlib.sha256((self._path + name).encode()).hexdigest()[:8].upper()
        self._whole.taken.add(wanted)
        return wanted

    def _id(self, name: str) -> str:
        """Return the joined name of a resource, also of one that SAM or a loop makes, or of its attribute."""
        logical_id, dot, attribute = name.partition(".")
        return self._ids.get(logical_id, self._prefix + logical_id) + dot + attribute

    def _scoped(self, name: str) -> str:
        """Return the joined name of a parameter, condition or mapping."""
        return f"{self._parent._ids[self._name]}.{name}" if self._parent else name

    def _put_all(
        self,
        target: LinedDict,
        written: dict[str, Any],
        rename: Callable[[str], str],
        convert: Callable[[str, Any, frozenset[str]], Any],
        bound: frozenset[str],
        places: dict[str, Any] | None = None,
    ) -> None:
        """Copy the members of a section under their joined names. Their lines come from `places`, if it is given."""
        for key, node in written.items():
            place = place_of(places or written, key)
            if key.startswith(LOOP) and _is_loop(node):
                variable, collection, body = node
                fragment = LinedDict()
                self._put_all(fragment, body, rename, convert, bound | {variable})
                loop = [variable, self._rewritten(collection, bound), fragment]
                target.put(LOOP + self._scoped(key.removeprefix(LOOP)), loop, place)
            elif not self._parent or "Fn::Transform" not in (key, function_of(node)):
                target.put(rename(key), convert(key, node, bound), place)

    def _resource(self, node: Any, bound: frozenset[str], conditions: list[str], stacks: list[dict[str, Any]]) -> Any:
        """Return a resource's joined form, with the conditions, dependencies, tags and policy that it inherits."""
        if not isinstance(node, dict):
            return node
        resource = LinedDict(node)
        if self._parent and _is_needed(node):
            if node.get("Type") in (kinds.SIMPLE_TABLE, kinds.SAM_FUNCTION):
                resource = with_globals(node, self._data, ("Resources", self._prefix), self._whole.work)
                resource["IgnoreGlobals"] = "*"  # those of the top template
            resource["Properties"] = LinedDict(members(resource.get("Properties")))
            resource["Properties"].pop("Policies", None)
        elif self._parent:
            resource = LinedDict({key: node[key] for key in ("Type", "Condition") if key in node})
        own = []
        if self._parent and "Condition" in resource:
            own.append(self._scoped(str(resource.pop("Condition"))))
        resource = self._rewritten(resource, bound)
        if conditions or own:
            resource["Condition"] = self._all_of([*conditions, *own])
        if "DependsOn" in resource or (stacks and node.get("Type") in kinds.SUPPORTED):
            inherited = [name for stack in stacks for name in stack["DependsOn"]]
            resource["DependsOn"] = [*self._dependencies(node), *inherited]
            self._whole.work.spend((), len(resource["DependsOn"]))
        if not _is_needed(node):
            return resource
        for stack in stacks:
            self._whole.work.spend((), steps=0, characters=len(str(stack["Tags"])) + len(str(stack["DeletionPolicy"])))
            add_tags(resource, stack["Tags"])
            if stack["DeletionPolicy"] not in (None, "Delete") and resource.get("DeletionPolicy") != "Retain":
                resource["DeletionPolicy"] = stack["DeletionPolicy"]
        return resource

    def _all_of(self, conditions: list[str]) -> str:
        """Return the name of a condition that holds if all of these do. Define it if there are several."""
        name = " and ".join(conditions)
        if len(conditions) > 1:
            self._whole.sections["Conditions"][name] = {"Fn::And": [{"Condition": each} for each in conditions]}
        return name

    def _dependencies(self, resource: dict[str, Any]) -> list[Any]:
        """Return the joined names in a resource's DependsOn. A nested stack there is replaced by its tables."""
        found: list[Any] = []
        for name in map(str, listed(resource.get("DependsOn"))):
            if name in self._children:
                found += self._children[name]._tables()
            elif not self._parent or _is_needed(members(self._resources.get(name))):
                found.append(self._id(name))
        return found

    def _tables(self) -> Iterator[str]:
        """Yield the joined names of the tables and replicas in this level and below."""
        for name, resource in self._resources.items():
            self._whole.work.spend(())
            if name in self._children:
                yield from self._children[name]._tables()
            elif members(resource).get("Type") in (*kinds.ALL_TABLES, kinds.REPLICA):
                yield self._ids[name]

    def _add_outputs(self, conditions: list[str]) -> None:
        """Add the top level's outputs, and the others' exports."""
        written = members(self._data.get("Outputs"))
        outputs = self._whole.sections["Outputs"]
        if not self._parent:
            outputs.update(self._rewritten(written))
            outputs.places.update(getattr(written, "places", {}))
            return
        for key, output in written.items():
            if "Export" in members(output):
                kept = {name: self._rewritten(output.get(name)) for name in ("Value", "Export")}
                own = [self._scoped(str(each)) for each in listed(output.get("Condition"))]
                if conditions or own:
                    kept["Condition"] = self._all_of(conditions + own)
                name = self._prefix + key
                kept[kinds.PATH] = self._path + key
                outputs.put(self._scoped(key) if name in outputs else name, kept, place_of(written, key))

    def _rewritten(self, node: Any, bound: frozenset[str] = frozenset()) -> Any:
        """Return a copy of an expression with its names in their joined form."""
        self._whole.work.spend((), characters=len(node) if isinstance(node, str) else 0)
        if isinstance(node, list):
            items = LinedList()
            for at, each in enumerate(node):
                items.add(self._rewritten(each, bound), place_of(node, at))
            return items
        if not isinstance(node, dict):
            return node
        if len(node) == 1:
            ((function, argument),) = node.items()
            call = self._call(function, argument, bound)
            if call is not None:
                return call
        result = LinedDict(node)
        for key, each in node.items():
            is_loop = key.startswith(LOOP) and _is_loop(each)
            result[key] = self._rewritten(each, bound | {each[0]} if is_loop else bound)
        return result

    def _call(self, function: str, argument: Any, bound: frozenset[str]) -> Any:
        """Return the joined form of a call that has a name in it, or None for any other."""
        match function, listed(argument):
            case "Ref", [str(name)]:
                return {"Ref": name} if name in bound else self._reference(name)
            case "Fn::GetAtt", [*parts] if parts and all(isinstance(each, str) for each in parts):
                return self._attribute(".".join(parts))
            case "Fn::Sub", [str(text)]:
                return self._substitution(text, {}, bound)
            case "Fn::Sub", [str(text), dict(variables)]:
                return self._substitution(text, variables, bound)
            case "Condition", [str(name)]:
                return {function: self._scoped(name)}
            case "Fn::If" | "Fn::FindInMap" | "Ref" | "Fn::GetAtt", [first, *rest] if self._parent:
                rename = self._id if function in ("Ref", "Fn::GetAtt") else self._scoped
                if isinstance(first, str):
                    joined: Any = rename(first)
                else:  # the name is computed, so it gets its prefix when it is evaluated
                    joined = {"Fn::Join": ["", [rename(""), self._rewritten(first, bound)]]}
                return {function: [joined, *self._rewritten(rest, bound)] if rest else joined}
        return None

    def _reference(self, name: str) -> Any:
        """Return the joined form of a Ref. That to a nested stack becomes a made-up stack ARN."""
        if self._parent and name == "AWS::StackName":
            return {"Fn::Sub": f"${{AWS::StackName}}-{self._prefix}"}
        if self._parent and name in self._declared:
            return self._parameter(self._parent, name)
        # No ARN is made up if the user has supplied this Ref's value, in a parameter that did not choose a file.
        if name in self._children and self._ids[name] not in self._whole.given.keys() - self._whole.used:
            place = "${AWS::Region}:${AWS::AccountId}:stack/${AWS::StackName}"
            return {"Fn::Sub": f"arn:aws:cloudformation:{place}-{self._children[name]._prefix}/0-0-0-0-0"}
        self._whole.referred.add(self._id(name))
        return {"Ref": name if name.startswith("AWS::") else self._id(name)}

    def _parameter(self, parent: _Level, name: str) -> Any:
        """Return the expression that replaces a Ref to this nested stack's parameter `name`.

        If the parent passes a function call, that call is inlined. A literal instead becomes the default of a parameter
        of the joined template, so that its constraints are checked and the user can override it.
        """
        passed = members(members(parent._resources[self._name].get("Properties")).get("Parameters"))
        if function_of(passed):
            raise parent._error("The Parameters of a nested stack must be written out.", "Resources", self._name)
        value = passed.get(name)
        declaration = LinedDict(members(self._declared[name]))
        is_plain = not any(isinstance(each, dict) for each in listed(value))
        if is_plain and value is not None:
            declaration["Default"] = value

        def own() -> Any:
            """Declare the parameter in the joined template, and return a Ref to it."""
            self._whole.sections["Parameters"].put(self._scoped(name), declaration, place_of(self._declared, name))
            return {"Ref": self._scoped(name)}

        def converted(node: Any) -> Any:
            """Adapt the parent's expression: AWS::NoValue selects the default, and a list's string is split."""
            match node:
                case {"Ref": "AWS::NoValue"}:
                    return own()
                case {"Fn::If": [condition, yes, no]}:
                    return {"Fn::If": [condition, converted(yes), converted(no)]}
            is_split = "List" in str(declaration.get("Type")) and not isinstance(node, list)
            return {"Fn::Split": [",", node]} if is_split else node

        is_own = is_plain or self._scoped(name) in self._whole.given or "AWS::SSM::" in str(declaration.get("Type"))
        return own() if is_own else converted(parent._rewritten(value))

    def _attribute(self, name: str) -> Any:
        """Return the joined form of Fn::GetAtt for "Resource.Attribute". A child's output becomes its expression."""
        logical_id, _, attribute = name.partition(".")
        if self._id(name) not in self._whole.given:
            if logical_id in self._children and attribute.startswith("Outputs."):
                value = self._children[logical_id]._output(attribute.removeprefix("Outputs."))
                if value is not None:
                    return value
            is_api = members(self._resources.get(logical_id)).get("Type") == _API
            if is_api and attribute == "ApiId" and self._whole.stacks:  # Amplify puts it into each table's name
                warning = f"The stack's name stands in for {self._id(name)}; for another id, give that parameter."
                self._whole.warnings[warning] = None
                return {"Ref": "AWS::StackName"}
        self._whole.referred.add(self._id(logical_id))
        return {"Fn::GetAtt": self._id(name).split(".", 1)}

    def _output(self, key: str) -> Any:
        """Return the joined expression of one of this level's outputs, or None if there is no such output."""
        if key in self._resolving:
            raise self._error(f"Circular dependency between nested stacks: {key} needs itself.", "Outputs", key)
        self._resolving.add(key)
        value = self._rewritten(members(members(self._data.get("Outputs")).get(key)).get("Value"))
        self._resolving.remove(key)
        return value

    def _substitution(self, text: str, written: dict[str, Any], bound: frozenset[str]) -> Any:
        """Return the joined form of Fn::Sub: the same text, with a variable for each name whose meaning changes."""
        variables = {name: self._rewritten(each, bound) for name, each in written.items()}
        self._whole.work.spend((), steps=0, characters=len(text))
        for name in map(str.strip, SUBSTITUTION.findall(text)):
            if name not in variables and name not in bound and not name.startswith("!"):
                value = self._attribute(name) if "." in name else self._reference(name)
                if value not in ({"Ref": name}, {"Fn::GetAtt": name.split(".", 1)}):
                    variables[name] = value
        if bound:  # a loop completes a name such as ${Table${Kind}}
            text = re.sub(r"\$\{(?=\w*+[$&]\{)", lambda match: match[0] + self._prefix, text)
        return {"Fn::Sub": [text, variables] if variables else text}


def _is_loop(node: Any) -> bool:
    """Return whether a value has the form of Fn::ForEach's arguments: a variable, a collection and a body."""
    return isinstance(node, list) and len(node) == 3 and isinstance(node[0], str) and isinstance(node[2], dict)


def _is_needed(resource: dict[str, Any]) -> bool:
    """Return whether a nested resource's properties may matter to a table or trigger, and so must be kept."""
    kind = str(resource.get("Type")).lower()
    is_custom = kind.startswith(("custom::", "aws::cloudformation::customresource"))
    return any(part in kind for part in _NEEDED) or (is_custom and kinds.touches_tables(resource))
