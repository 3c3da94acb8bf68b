"""Parses YAML or JSON within limits, into containers that know the lines of their members."""

from __future__ import annotations

import codecs
import json
import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, TypeAlias

from trizone.formats.templates.errors import TemplateError, TemplateLimitError, TemplatePath

FileLine: TypeAlias = tuple[str, int]
MAX_BYTES: Final = 1024 * 1024  # CloudFormation's limit for a template in S3
TOO_LARGE: Final = f"The template is larger than {MAX_BYTES:,} bytes; split it."
MAX_DEPTH: Final = 64
MAX_ALIASES: Final = 2_000
MAX_VALUES: Final = 150_000  # this and the next count each alias as a copy
MAX_CHARACTERS: Final = 4 * MAX_BYTES

_JSON_TOKEN: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"|[{}\[\]\n]|[^\s,:{}\[\]"]+')
_INTEGER: Final = re.compile(r"0|-?[1-9][0-9]{0,17}")
_FRACTION: Final = re.compile(r"-?[0-9]{1,17}\.[0-9]{1,17}")
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_WORDS: Final[Mapping[str, bool | None]] = {"": None, "~": None, "null": None, "true": True, "false": False}
_OLD_WORDS: Final[Mapping[str, bool | None]] = {**_WORDS, "yes": True, "on": True, "no": False, "off": False}
_SLIPS: Final = {
    "\t": "indent with spaces, not tabs",
    "\xa0": "replace the no-break spaces with plain ones",
    "```": "remove the Markdown fence",
    "// ": "neither JSON nor YAML has // comments",
}
_TABLE: Final = re.compile("'Type': 'AWS::(DynamoDB::|Serverless::SimpleTable)")
_YAML_TAG: Final = "tag:yaml.org,2002:"


class LinedDict(dict[str, Any]):
    """`places` has the file and line of each key that was read from a file."""

    def __init__(self, source: Mapping[str, Any] | None = None) -> None:
        super().__init__(source or {})
        self.places: dict[str, FileLine] = dict(getattr(source, "places", {}))

    def put(self, key: str, value: Any, place: FileLine | None) -> None:
        self[key] = value
        if place:
            self.places[key] = place


class LinedList(list[Any]):
    """`places` has the file and line of each item that was read from a file."""

    def __init__(self) -> None:
        super().__init__()
        self.places: dict[int, FileLine] = {}

    def add(self, value: Any, place: FileLine | None) -> None:
        if place:
            self.places[len(self)] = place
        self.append(value)


def place_of(container: object, key: str | int) -> FileLine | None:
    """Where a member was written, if its container knows."""
    places: Mapping[str | int, FileLine] = getattr(container, "places", {})
    return places.get(key)


def members(value: object) -> dict[str, Any]:
    """The value if it is a mapping, else an empty one."""
    return value if isinstance(value, dict) else {}


def listed(value: object) -> list[Any]:
    """For members that take one value or several."""
    return value if isinstance(value, list) else [] if value is None else [value]


@dataclass(frozen=True)
class TemplateDocument:
    """Parsed values, which can tell the file and line of a path."""

    data: Any
    file: str = ""
    warnings: tuple[str, ...] = ()

    def place(self, path: TemplatePath) -> FileLine:
        """That of the longest part of the path that has one."""
        found, value = (self.file, 0), self.data
        for step in path:
            found = place_of(value, step) or found
            try:
                value = value[step]
            except (LookupError, TypeError):
                break
        return found

    def locate(self, error: TemplateError) -> TemplateError:
        if not error.line:
            error.file, error.line = self.place(error.path)
        return error


def parse(body: str | bytes, file: str = "", *, old_booleans: bool = True) -> TemplateDocument:
    """CloudFormation reads YAML 1.1, where `yes` and `off` are booleans. Serverless does not."""
    text = decoded(body, file)
    builder = _TreeBuilder(file)
    if text.lstrip().startswith("{") and not file.endswith((".yml", ".yaml")):
        _read_json(text, builder)
    else:
        _read_yaml(text, builder, _OLD_WORDS if old_booleans else _WORDS)
    return TemplateDocument(builder.root, file, tuple(builder.warnings))


def decoded(body: str | bytes, file: str) -> str:
    """The text, without a byte order mark and with plain line ends."""
    too_large = TemplateLimitError(TOO_LARGE, file=file)
    if len(body) > 2 * MAX_BYTES + 2:
        raise too_large
    try:
        text = body if isinstance(body, str) else body.decode(_encoding(body))
        if len(text.encode()) > MAX_BYTES:
            raise too_large
    except UnicodeError:
        raise TemplateError("The template is not text in UTF-8 or UTF-16; save it as UTF-8.", file=file) from None
    return text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


def _encoding(body: bytes) -> str:
    if body.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    if 0 in body[:2]:
        return "utf-16-le" if body[0] else "utf-16-be"
    try:
        body.decode()
    except UnicodeDecodeError:
        return "cp1252"  # what older Windows editors call ANSI
    return "utf-8"


class _Anchored(NamedTuple):
    value: Any
    values: int
    characters: int
    depth: int


@dataclass
class _OpenContainer:
    value: LinedDict | LinedList
    line: int
    tag: str
    anchor: str | None
    before: tuple[int, int]
    depth: int = 1
    key: tuple[str, int] | None = None
    merged: list[Any] = field(default_factory=list)


class _TreeBuilder:
    """Takes a parser's events. It does not recurse, and stops at the first one that passes a limit."""

    def __init__(self, file: str) -> None:
        self.file = file
        self.root: Any = None
        self.warnings: list[str] = []
        self._open: list[_OpenContainer] = []
        self._anchors: dict[str, _Anchored] = {}
        self._values = self._characters = self._aliases = 0

    def error(self, reason: str, line: int, kind: type[TemplateError] = TemplateError) -> TemplateError:
        steps = (len(each.value) if isinstance(each.value, list) else each.key and each.key[0] for each in self._open)
        return kind(reason, tuple(step for step in steps if step is not None)[:6], self.file, line)

    def begin(self, value: LinedDict | LinedList, line: int, tag: str = "", anchor: str | None = None) -> None:
        self._open.append(_OpenContainer(value, line, tag, anchor, (self._values, self._characters)))
        self._count(1, 0, 0, line)

    def end(self) -> None:
        done = self._open.pop()
        for source in done.merged:
            if not isinstance(source, dict) or not isinstance(done.value, LinedDict):
                raise self.error("A merge key (<<) takes a mapping or a list of mappings.", done.line)
            for key in source:
                if key not in done.value:
                    done.value.put(key, source[key], place_of(source, key))
        value = _tagged(done.tag, done.value)
        if done.anchor:
            grown = (self._values - done.before[0], self._characters - done.before[1])
            self._anchors[done.anchor] = _Anchored(value, *grown, done.depth)
        self._attach(value, done.line, done.depth)

    def scalar(self, value: Any, text: str, line: int, anchor: str | None = None) -> None:
        if not text.isascii() and _SURROGATE.search(text):
            raise self.error("A string has half of a surrogate pair; write the whole character.", line)
        self._count(1, len(text), 0, line)
        if anchor:
            self._anchors[anchor] = _Anchored(value, 1, len(text), 0)
        self._attach(text if self._wants_key() else value, line, 0)

    def alias(self, anchor: str, line: int) -> None:
        if (found := self._anchors.get(anchor)) is None:
            raise self.error(f"The alias *{anchor} has no complete anchor before it.", line)
        self._aliases += 1
        self._count(found.values, found.characters, found.depth, line)
        self._attach(found.value, line, found.depth)

    def _count(self, values: int, characters: int, depth: int, line: int) -> None:
        self._values += values
        self._characters += characters
        if len(self._open) + depth > MAX_DEPTH:
            excess = f"is nested more than {MAX_DEPTH} levels deep"
        elif self._aliases > MAX_ALIASES:
            excess = f"has more than {MAX_ALIASES:,} aliases"
        elif self._values > MAX_VALUES or self._characters > MAX_CHARACTERS:
            excess = f"expands to more than {MAX_VALUES:,} values or {MAX_CHARACTERS:,} characters"
        else:
            return
        raise self.error(f"The template {excess}; simplify it.", line, TemplateLimitError)

    def _wants_key(self) -> bool:
        return bool(self._open) and isinstance(self._open[-1].value, dict) and self._open[-1].key is None

    def _attach(self, value: Any, line: int, depth: int) -> None:
        if not self._open:
            self.root = value
            return
        parent = self._open[-1]
        parent.depth = max(parent.depth, depth + 1)
        if isinstance(parent.value, LinedList):
            parent.value.add(value, (self.file, line))
        elif parent.key is None:
            # Unquoted, {{resolve:ssm:name}} and the {{name}} of other tools are mappings used as keys.
            parent.key = (value if isinstance(value, str) else json.dumps(value), line)
            self._count(0, 0 if isinstance(value, str) else len(parent.key[0]), 0, line)
        else:
            key, line = parent.key
            if key == "<<":
                parent.merged += listed(value)
            else:
                if key in parent.value:
                    reason = f"The key is also on line {parent.value.places[key][1]}"
                    if parent.value[key] != value and _TABLE.search(str(parent.value[key])):
                        raise self.error(f"{reason}, whose table would be lost; join or rename the two.", line)
                    if len(self.warnings) < 20:
                        self.warnings.append(str(self.error(f"{reason}; the last one counts.", line)))
                parent.value.put(key, value, (self.file, line))
            parent.key = None


def _tagged(tag: str, value: Any) -> Any:
    """The long form of a short one such as `!Ref`."""
    if not tag.startswith("!") or tag == "!":
        return value
    return {tag[1:] if tag in ("!Ref", "!Condition") else f"Fn::{tag[1:]}": value}


def number_or_text(text: str) -> int | float | str:
    """A number only if it reads back the same, so that 007, 1.10 and 2010-09-09 keep their spelling."""
    if _INTEGER.fullmatch(text):
        return int(text)
    return float(text) if _FRACTION.fullmatch(text) and repr(float(text)) == text else text


def _read_json(text: str, builder: _TreeBuilder) -> None:
    """`json` judges the syntax, and a second pass finds the lines."""
    try:
        json.loads(text, strict=False, parse_int=str)
    except json.JSONDecodeError as error:
        slip = " JSON has no comments, and no comma at the end." if text.startswith(tuple("/#}],"), error.pos) else ""
        reason = f"This is not valid JSON: {error.msg} (column {error.colno}).{slip}"
        raise builder.error(reason, error.lineno) from None
    except RecursionError:
        pass  # the builder refuses it, with the line
    line = 1
    for match in _JSON_TOKEN.finditer(text):
        token = match.group()
        if token in "{[":
            builder.begin(LinedDict() if token == "{" else LinedList(), line)
        elif token in "]}":
            builder.end()
        elif token[0] == '"':
            string = json.loads(token, strict=False) if "\\" in token else token[1:-1]
            builder.scalar(string, string, line)
        elif token != "\n":
            builder.scalar(_json_word(token), token, line)
        line += token.count("\n")


def _json_word(token: str) -> object:
    if token in _WORDS:
        return _WORDS[token]
    if token.lstrip("-").isdigit():
        return number_or_text(token)
    return float(token) if math.isfinite(float(token)) else token


def _read_yaml(text: str, builder: _TreeBuilder, words: Mapping[str, bool | None]) -> None:
    import yaml

    try:
        events: Iterator[Any] = yaml.parse(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
        for event in events:
            line, tag = event.start_mark.line + 1, getattr(event, "tag", None) or ""
            if isinstance(event, yaml.ScalarEvent):
                value = _yaml_scalar(event.value, tag, not event.style, words)
                if builder.root is None or value is not None:
                    _check_one_document(builder, line)
                    builder.scalar(value, event.value, line, event.anchor)
            elif isinstance(event, yaml.CollectionStartEvent):
                _check_one_document(builder, line)
                container = LinedDict() if isinstance(event, yaml.MappingStartEvent) else LinedList()
                builder.begin(container, line, tag, event.anchor)
            elif isinstance(event, yaml.CollectionEndEvent):
                builder.end()
            elif isinstance(event, yaml.AliasEvent):
                builder.alias(str(event.anchor), line)
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 0
        near = "".join(text.split("\n")[max(line - 2, 0) : line])
        advice = next((f"; {words}" for sign, words in _SLIPS.items() if sign in near), "")
        raise builder.error(f"This is not valid YAML: {error.problem}{advice}.", line) from None
    except (yaml.YAMLError, UnicodeError) as error:
        line = text.encode()[: getattr(error, "position", 0)].count(b"\n") + 1
        raise builder.error("This is not valid YAML: it has a character that is not allowed.", line) from None


def _check_one_document(builder: _TreeBuilder, line: int) -> None:
    if builder.root is not None:
        raise builder.error("A second YAML document starts here; keep one in a file.", line)


def _yaml_scalar(text: str, tag: str, plain: bool, words: Mapping[str, bool | None]) -> Any:
    if tag.removeprefix(_YAML_TAG) not in ("int", "float", "bool", "null") and (tag or not plain):
        return _tagged(tag, text)
    if text.lower() in words and text in (text.lower(), text.upper(), text.capitalize()):
        return words[text.lower()]
    return number_or_text(text)
