"""Resolves the variables of serverless.yml on demand, such as `${opt:stage, self:provider.stage}`.

A variable lists choices, and the first that has a value wins; the later ones are its fallbacks. A choice is a literal,
another variable, or `source(argument):address`, such as `file(a.yml):key`. A user's parameter of that name overrides
it. A variable without a value can become a mark, {UNRESOLVED: [name, reason]}, which fails only where it is needed.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from trizone.formats.templates.document import (
    MAX_DEPTH,
    FileLine,
    LinedDict,
    LinedList,
    members,
    number_or_text,
    place_of,
)
from trizone.formats.templates.errors import TemplateError, TemplateLimitError, UnknownValueError, WorkAllowance
from trizone.formats.templates.files.reading import LoadOptions, ProjectFiles
from trizone.formats.templates.intrinsics import UNRESOLVED
from trizone.formats.templates.parameters import as_text

MAX_WARNINGS: Final = 50

_START: Final = re.compile(r"(\\?)\$\{(?=\s*[a-zA-Z][\w.-]{0,40}(?:\(|:(?!:)))")  # not ${Name} or ${AWS::Region}
_SOURCE: Final = re.compile(r"([a-zA-Z][\w.-]*)(?:\((.*)\))?", re.DOTALL)
_STACK: Final = re.compile(r"cf\b")  # also cf(REGION), and the older cf.REGION
_LITERALS: Final = {"true": True, "false": False, "null": None}
_LOCAL_SOURCES: Final = ("self", "opt", "sls", "env", "param", "file")


def is_unresolved(value: object) -> bool:
    """Return whether the value is the mark of a variable that could not be resolved."""
    mark = members(value).get(UNRESOLVED)
    return isinstance(mark, list) and len(mark) == 2


class ServerlessVariables:
    """The resolver of one service's variables. A variable without a value raises `UnknownValueError`.

    `used` has the user's parameters that gave values. `environment` is the source of `${env:NAME}`, and
    `unset_lookups` counts the uses of variables that the process lacks, which only a `.env` file can set.
    `overridden_fallbacks` counts the values from other stacks or Compose that have won over a fallback.
    """

    def __init__(self, root: dict[str, Any], files: ProjectFiles, options: LoadOptions) -> None:
        self.used: set[str] = set()
        self._root = root
        self._files = files
        self._options = options
        self.environment = dict(options.environment)
        self.unset_lookups = 0
        self.overridden_fallbacks = 0
        self._work = WorkAllowance()
        self._active: list[str] = []  # the variables that are being resolved, to detect cycles
        self._copying: list[int] = []  # likewise, the ids of the containers that `deep` is in

    @property
    def stage(self) -> str:
        return self._options.stage or as_text(self.at("provider", "stage") or "dev")

    @property
    def region(self) -> str:
        return self._options.region or as_text(self.at("provider", "region") or "us-east-1")

    def at(self, *path: str) -> Any:
        """Return the value at `path` in serverless.yml, or None. Its members are not resolved yet."""
        return self._below(self._root, path)

    def shallow(self, node: Any) -> Any:
        """Resolve the variables in a string. Return any other value as it is."""
        return self._interpolate(node) if isinstance(node, str) and "${" in node else node

    def attempt(self, node: Any) -> Any:
        """Resolve like `shallow`, but return a mark instead of raising. Only TemplateLimitError is raised."""
        self._work.spend(())
        try:
            return self.shallow(node)
        except TemplateLimitError:
            raise
        except UnknownValueError as error:
            return {UNRESOLVED: [error.name, error.source]}
        except TemplateError as error:
            return {UNRESOLVED: ["", str(error).removesuffix(".")]}

    def optional(self, variable: str) -> Any:
        """Return a variable's value as if None were its fallback, also after an error."""
        try:
            # These are two choices: the variable, and then the literal null.
            return self._variable(f"${{{variable}}}, null")
        except TemplateLimitError:
            raise
        except TemplateError:
            return None

    def deep(self, node: Any) -> Any:
        """Return a copy in which the variables at every depth are resolved, or are marks."""
        node = self.attempt(node)
        self._work.spend((), steps=0, characters=len(str(node)) if isinstance(node, str) or is_unresolved(node) else 0)
        if not isinstance(node, dict | list) or is_unresolved(node):
            return node
        if id(node) in self._copying or len(self._copying) > MAX_DEPTH // 2:
            return {UNRESOLVED: ["", "A variable contains itself, or is nested too deeply"]}
        self._copying.append(id(node))
        copy: LinedDict | LinedList
        if isinstance(node, dict):
            copy = LinedDict()
            for key, each in node.items():
                self._work.spend((), steps=0, characters=len(key))
                copy.put(key, self._member(each, place_of(node, key)), place_of(node, key))
        else:
            copy = LinedList()
            for at, each in enumerate(node):
                copy.add(self.deep(each), place_of(node, at))
        self._copying.pop()
        return copy

    def _member(self, node: Any, place: FileLine | None) -> Any:
        """Resolve a mapping's member with `deep`, and add its file and line to an error."""
        try:
            return self.deep(node)
        except TemplateLimitError as error:
            if place and not error.file:
                error.file, error.line = place
            raise

    def _below(self, node: Any, path: tuple[str, ...] | list[str]) -> Any:
        """Follow `path` from `node`, and resolve the variables on the way. Return None if a step is missing."""
        for step in path:
            node = self.shallow(node)
            if isinstance(node, list):
                is_index = re.fullmatch("[0-9]{1,9}", step) and int(step) < len(node)
                node = node[int(step)] if is_index else None
            else:
                node = members(node).get(step)
        return self.shallow(node)

    def _interpolate(self, text: str) -> Any:
        """Replace the variables in a string. If it is a single variable, return that value with its own type."""
        self._work.spend((), characters=len(text) * 4)
        parts = []
        done = 0
        while match := _START.search(text, done):
            end = next((at for at in _outermost(text, match.end()) if text[at] == "}"), None)
            if end is None:
                raise TemplateError(f"The variable in {text[:80]} has no closing brace.")
            if match[1]:  # escaped with a backslash
                value = text[match.start() + 1 : end + 1]
            else:
                value = self._variable(text[match.end() : end])
                if match.start() == 0 and end == len(text) - 1:
                    return value
                if value is None or isinstance(value, dict | list):
                    raise TemplateError(f"{text[match.start() : end + 1]} is part of a string, but is not text.")
            self._work.spend((), characters=len(as_text(value)))
            parts += [text[done : match.start()], as_text(value)]
            done = end + 1
        return "".join([*parts, text[done:]])

    def _variable(self, expression: str) -> Any:
        """Resolve the text between a variable's braces, and refuse cycles."""
        if expression in self._active or len(self._active) > MAX_DEPTH // 2:
            raise TemplateError(f"The variable ${{{expression[:80]}}} refers to itself, or is nested too deeply.")
        self._active.append(expression)
        try:
            return self._first_with_value(expression)
        finally:
            self._active.pop()

    def _warn(self, warning: str) -> None:
        if len(self._files.warnings) < MAX_WARNINGS:
            self._files.warnings.append(warning)

    def _first_with_value(self, expression: str) -> Any:
        """Return the value of the first choice that has one. If none has, raise the first choice's error."""
        commas = _commas(expression)
        first_error: UnknownValueError | None = None
        remote = ""  # the previous choice, if it failed because only AWS or a plugin has its value
        for start, end in zip([-1, *commas], [*commas, len(expression)], strict=True):
            self._work.spend(())
            choice = expression[start + 1 : end].strip()
            if remote:
                cause = "is no output of a stack here" if _STACK.match(remote) else "comes from AWS or a plugin"
                self._warn(f"{remote} {cause}, so its fallback is used.")
                remote = ""
            if choice in _LITERALS:
                return _LITERALS[choice]
            if choice.startswith(("'", '"')):
                return self.shallow(choice[1:-1])
            if choice.startswith("${"):
                try:
                    return self.shallow(choice)
                except UnknownValueError as error:
                    first_error = first_error or error
                    continue
            colon = next((at for at in _outermost(choice, 0) if choice[at] == ":"), len(choice))
            match = _SOURCE.fullmatch(choice[:colon])
            if not match or match[1] == choice:  # a number or a bare word, which names no source
                return number_or_text(choice)
            source = match[1]
            argument = self._unquoted(match[2] or "")
            address = self._unquoted(choice[colon + 1 :])
            name = f"{source}({argument})" if argument else source
            if address:
                name += f":{address}"
            if (given := self._given(name)) is not None:
                return given
            if (value := self._look_up(source, argument, address)) is not None:
                return value
            if (value := self._from_other_stack(source, argument, address)) is not None:
                try:
                    value = self.shallow(value) if source == "param" else value
                except UnknownValueError as error:  # Compose's parameter names an output that is missing
                    first_error = first_error or error
                    continue
                self.overridden_fallbacks += any(_commas(each) for each in self._active)
                return value
            remote = "" if source in _LOCAL_SOURCES else name[:255]
            first_error = first_error or UnknownValueError(
                name, f"Trizone cannot resolve {name}: {self._why(source, argument, address)}", ()
            )
        assert first_error
        raise first_error

    def _unquoted(self, text: str) -> str:
        """Resolve the argument or address of a choice, and remove the quotes around it."""
        return as_text(self.shallow(text.strip())).strip("'\"")

    def _why(self, source: str, argument: str, address: str) -> str:
        """Explain why a choice has no value."""
        if source == "file" and not self._files.find(argument):
            return "there is no such file"
        if _STACK.match(source):
            stack = address.partition(".")[0]
            outputs = self._options.outputs(stack)
            if outputs is None:
                return "no stack here has that output, so deploy its stack first"
            others = f"only {', '.join(sorted(outputs))[:1_000]}" if outputs else "nor any other"
            return f"the stack {stack} has no such output, {others}"
        return "it is not set" if source in _LOCAL_SOURCES else "it comes from AWS or a plugin"

    def _given(self, name: str) -> str | None:
        """Return the user's parameter of this name, if there is one, and record its use."""
        if name in self._options.parameters:
            self.used.add(name)
        return self._options.parameters.get(name)

    def _look_up(self, source: str, argument: str, address: str) -> Any:
        """Return a choice's value from the service, its files or the options, or None."""
        path = address.split(".") if address else []
        match source, address:
            case "self", "service" | "service.name":
                service = self.at("service")
                return self.at("service", "name") if isinstance(service, dict) else service
            case "self", "provider.stage":
                return self.at(*path) or self.stage
            case "self", "provider.region":
                return self.at(*path) or self.region
            case "self", _:
                return self.at(*path)
            case "opt", "stage" | "region" if value := getattr(self._options, address):
                return value
            case "opt", _:
                return self._given(address)
            case "sls", "stage":
                return self.stage
            case "aws", "region":
                return self.region
            case "aws", "accountId":
                return self._options.account_id
            case "aws", "partition":
                return "aws"
            case "env", _:
                self.unset_lookups += address not in self._options.environment
                return self.environment.get(address)
            case "param", _:
                return self._parameter(address)
            case "file", _:
                return self._from_file(argument, address, path)
            case "strToBool", _:
                return {"true": True, "1": True, "false": False, "0": False}.get(argument.lower())
        return None

    def _from_other_stack(self, source: str, argument: str, address: str) -> Any:
        """Return a stack's output, or a parameter from Serverless Compose, which may still have variables."""
        if source.partition(".")[0] != "cf":
            return self._options.composed.get(address) if source == "param" else None
        stack, _, key = address.partition(".")
        region = argument or source.partition(".")[2]
        value = (self._options.outputs(stack) or {}).get(key)
        if value is not None and region not in ("", self.region):
            self._warn(f"The stack {stack} is meant for {region}; the one in {self.region} is used.")
        return value

    def _from_file(self, name: str, address: str, path: list[str]) -> Any:
        try:
            data = self._files.data(name)
        except TemplateError as error:
            if error.file or isinstance(error, TemplateLimitError):
                raise
            variable = f"file({name}):{address}" if address else f"file({name})"
            raise UnknownValueError(variable, f"Trizone cannot resolve {variable}: {error.reason}", ()) from None
        return self._below(data, path)

    def _parameter(self, name: str) -> Any:
        """Return the value of `${param:NAME}`: the user's, else the stage's, else the default stage's, else None."""
        if (value := self._given(name)) is not None:
            return value
        for stage in (self.stage, "default"):
            for path in (("stages", stage, "params", name), ("params", stage, name)):
                if (value := self.at(*path)) is not None:
                    return value
        return None


def _commas(expression: str) -> list[int]:
    """Return the positions of the commas between a variable's choices."""
    return [at for at in _outermost(expression, 0) if expression[at] == ","]


def _outermost(text: str, start: int) -> Iterator[int]:
    """Yield the positions that are not inside quotes, parentheses or another variable."""
    depth = 0
    quote = ""
    for at in range(start, len(text)):
        character = text[at]
        if quote:
            quote = "" if character == quote else quote
        elif character in "'\"":
            quote = character
        elif character in "{(":
            depth += 1
        elif depth:
            if character in "})":
                depth -= 1
        else:
            yield at
