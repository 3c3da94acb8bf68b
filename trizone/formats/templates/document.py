"""Parses a template's YAML or JSON, with limits on its size and depth.

The resulting dicts and lists know the place (file and line) of each member, so that errors can point to it.
"""

import json
import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from trizone.cluster.runtime.text_decoding import EncodingError, decode_text
from trizone.formats.templates.errors import TemplateError, TemplateLimitError, TemplatePath

type FileLine = tuple[str, int]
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
"""The keywords of YAML 1.1."""
_ADVICE_BY_MISTAKE: Final = {
    "\t": "indent with spaces, not tabs",
    "\xa0": "replace the no-break spaces with plain ones",
    "```": "remove the Markdown fence",
    "// ": "neither JSON nor YAML has // comments",
}
_TABLE: Final = re.compile("'Type': 'AWS::(DynamoDB::|Serverless::SimpleTable)")
"""Finds a table in the `str()` of a parsed value."""
_SAFEGUARD: Final = re.compile("'(ResourcePolicy|DeletionPolicy|UpdateReplacePolicy|DeletionProtectionEnabled)'")
_MAX_WARNINGS: Final = 20
_MAX_ERROR_STEPS: Final = 6
"""How much of its path a parsing error shows."""
_YAML_TAG: Final = "tag:yaml.org,2002:"


class LinedDict(dict[str, Any]):
    """A dict whose `places` has the file and line of each key that was read from a file."""

    def __init__(self, source: Mapping[str, Any] | None = None) -> None:
        super().__init__(source or {})
        self.places: dict[str, FileLine] = dict(getattr(source, "places", {}))

    def put(self, key: str, value: Any, place: FileLine | None) -> None:
        self[key] = value
        if place:
            self.places[key] = place


class LinedList(list[Any]):
    """A list whose `places` has the file and line of each item that was read from a file."""

    def __init__(self) -> None:
        super().__init__()
        self.places: dict[int, FileLine] = {}

    def add(self, value: Any, place: FileLine | None) -> None:
        if place:
            self.places[len(self)] = place
        self.append(value)


def place_of(container: object, key: str | int) -> FileLine | None:
    """Return where a member was written, if its container knows."""
    places: Mapping[str | int, FileLine] = getattr(container, "places", {})
    return places.get(key)


def members(value: object) -> dict[str, Any]:
    """Return the value if it is a mapping, else an empty one."""
    return value if isinstance(value, dict) else {}


def listed(value: object) -> list[Any]:
    """Return a member that takes one value or several as a list. None gives an empty list."""
    if isinstance(value, list):
        return value
    return [] if value is None else [value]


@dataclass(frozen=True)
class TemplateDocument:
    """Parsed values, which can tell the file and line of a path."""

    data: Any
    file: str = ""
    warnings: tuple[str, ...] = ()

    def place(self, path: TemplatePath) -> FileLine:
        """Return the file and line of the value at `path`, or of its nearest ancestor that has them."""
        found = (self.file, 0)
        value = self.data
        for step in path:
            found = place_of(value, step) or found
            try:
                value = value[step]
            except LookupError, TypeError:
                break
        return found

    def locate(self, error: TemplateError) -> TemplateError:
        """Give an error the file and line of its path, unless it has a line, and return it."""
        if not error.line:
            error.file, error.line = self.place(error.path)
        return error


def parse(body: str | bytes, file: str = "", *, old_booleans: bool = True) -> TemplateDocument:
    """Parse YAML or JSON. Raises TemplateError.

    With `old_booleans`, `yes` and `off` are booleans, as in CloudFormation's YAML 1.1. In Serverless they are not.
    """
    text = decoded(body, file)
    builder = _TreeBuilder(file)
    if text.lstrip().startswith("{") and not file.endswith((".yml", ".yaml")):
        _read_json(text, builder)
    else:
        _read_yaml(text, builder, _OLD_WORDS if old_booleans else _WORDS)
    return TemplateDocument(builder.root, file, tuple(builder.warnings))


def decoded(body: str | bytes, file: str) -> str:
    """Return a file's text, without a byte order mark and with plain line ends. Raises TemplateError."""
    too_large = TemplateLimitError(TOO_LARGE, file=file)
    if len(body) > 2 * MAX_BYTES + 2:  # even for UTF-16 with a byte order mark
        raise too_large
    try:
        text = body if isinstance(body, str) else decode_text(body)
        if len(text.encode()) > MAX_BYTES:
            raise too_large
    except EncodingError as error:
        raise TemplateError(
            f"The line is not {error.encoding}; save the file as UTF-8.", file=file, line=error.line
        ) from None
    except UnicodeError:
        raise TemplateError("The template has half of a surrogate pair, which is no character.", file=file) from None
    return text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


class _Anchored(NamedTuple):
    """The value of a YAML anchor, with the sizes that each alias of it adds to the document."""

    value: Any
    values: int
    characters: int
    depth: int


@dataclass
class _OpenContainer:
    """A mapping or list whose end has not been parsed yet."""

    value: LinedDict | LinedList
    line: int
    tag: str
    anchor: str | None
    before: tuple[int, int]
    """The document's counts of values and characters when the container began."""
    depth: int = 1
    """How many levels of containers it has so far, including itself."""
    key: tuple[str, int] | None = None
    """The key that awaits its value, and its line."""
    merged: list[Any] = field(default_factory=list)
    """The values of its merge keys (<<)."""


class _TreeBuilder:
    """The receiver of a parser's events. It builds `root` without recursion, and raises once a limit is exceeded."""

    def __init__(self, file: str) -> None:
        self.file = file
        self.root: Any = None
        self.warnings: list[str] = []
        self._open: list[_OpenContainer] = []
        self._anchors: dict[str, _Anchored] = {}
        self._values = self._characters = self._aliases = 0

    def error(self, reason: str, line: int, kind: type[TemplateError] = TemplateError) -> TemplateError:
        """Return an error with the path of the value that is being parsed."""
        steps: list[str | int] = []
        for container in self._open:
            if isinstance(container.value, list):
                steps.append(len(container.value))
            elif container.key is not None:
                steps.append(container.key[0])
        return kind(reason, tuple(steps[:_MAX_ERROR_STEPS]), self.file, line)

    def begin(self, value: LinedDict | LinedList, line: int, tag: str = "", anchor: str | None = None) -> None:
        self._open.append(_OpenContainer(value, line, tag, anchor, (self._values, self._characters)))
        self._count(values=1, characters=0, depth=0, line=line)

    def end(self) -> None:
        """Close the innermost container, apply its merge keys, and add it to its parent."""
        done = self._open.pop()
        for source in done.merged:
            if not isinstance(source, dict) or not isinstance(done.value, LinedDict):
                raise self.error("A merge key (<<) takes a mapping or a list of mappings.", done.line)
            for key in source:
                if key not in done.value:
                    done.value.put(key, source[key], place_of(source, key))
        value = _tagged(done.tag, done.value)
        if done.anchor:
            values = self._values - done.before[0]
            characters = self._characters - done.before[1]
            self._anchors[done.anchor] = _Anchored(value, values, characters, done.depth)
        self._attach(value, done.line, done.depth)

    def scalar(self, value: Any, text: str, line: int, anchor: str | None = None) -> None:
        if not text.isascii() and _SURROGATE.search(text):
            raise self.error("A string has half of a surrogate pair; write the whole character.", line)
        self._count(values=1, characters=len(text), depth=0, line=line)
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
        """Add to the document's size. Raises TemplateLimitError."""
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
        """Add a complete value to the innermost container: as an element, as a key, or as its last key's value."""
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
            uncounted = 0 if isinstance(value, str) else len(parent.key[0])
            self._count(values=0, characters=uncounted, depth=0, line=line)
        else:
            key, line = parent.key
            if key == "<<":
                parent.merged += listed(value)
            else:
                if key in parent.value:
                    self._check_repeated(parent.value, key, value, line)
                parent.value.put(key, value, (self.file, line))
            parent.key = None

    def _check_repeated(self, mapping: LinedDict, key: str, value: Any, line: int) -> None:
        """Warn of a repeated key. Raises TemplateError if it overwrites a table, or a safeguard in a file.

        A stored template has no file, and must stay readable.
        """
        reason = f"The key is also on line {mapping.places[key][1]}"
        warning = self.error(f"{reason}; the last one counts.", line)
        if mapping[key] != value:
            if _TABLE.search(lost := str(mapping[key])):
                raise self.error(f"{reason}, whose table would be lost; join or rename the two.", line)
            if self.file and _SAFEGUARD.search(f"{warning.path}{lost}"):
                raise self.error(f"{reason}, whose safeguard would be lost; join the two.", line)
        if len(self.warnings) < _MAX_WARNINGS:
            self.warnings.append(str(warning))


def _tagged(tag: str, value: Any) -> Any:
    """Convert a function's short form, such as `!Ref x`, to its long form, {"Ref": "x"}."""
    if not tag.startswith("!") or tag == "!":
        return value
    return {tag[1:] if tag in ("!Ref", "!Condition") else f"Fn::{tag[1:]}": value}


def number_or_text(text: str) -> int | float | str:
    """Convert text to a number only if that prints the same, so that 007, 1.10 and 2010-09-09 keep their spelling."""
    if _INTEGER.fullmatch(text):
        return int(text)
    return float(text) if _FRACTION.fullmatch(text) and repr(float(text)) == text else text


def _read_json(text: str, builder: _TreeBuilder) -> None:
    """Feed JSON to the builder. `json` checks the syntax, and a second pass finds the values and their lines."""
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
    """Return the value of a JSON keyword or number."""
    if token in _WORDS:
        return _WORDS[token]
    if token.lstrip("-").isdigit():
        return number_or_text(token)
    return float(token) if math.isfinite(float(token)) else token


def _read_yaml(text: str, builder: _TreeBuilder, words: Mapping[str, bool | None]) -> None:
    """Feed YAML to the builder. `words` has the keywords for booleans and null."""
    import yaml

    try:
        events: Iterator[Any] = yaml.parse(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
        for event in events:
            line, tag = event.start_mark.line + 1, getattr(event, "tag", None) or ""
            if isinstance(event, yaml.ScalarEvent):
                value = _yaml_scalar(event.value, tag, not event.style, words)
                if builder.root is None or value is not None:  # an empty second document is allowed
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
        advice = next((f"; {remedy}" for sign, remedy in _ADVICE_BY_MISTAKE.items() if sign in near), "")
        raise builder.error(f"This is not valid YAML: {error.problem}{advice}.", line) from None
    except (yaml.YAMLError, UnicodeError) as error:
        line = text.encode()[: getattr(error, "position", 0)].count(b"\n") + 1
        raise builder.error("This is not valid YAML: it has a character that is not allowed.", line) from None


def _check_one_document(builder: _TreeBuilder, line: int) -> None:
    if builder.root is not None:
        raise builder.error("A second YAML document starts here; keep one in a file.", line)


def _yaml_scalar(text: str, tag: str, plain: bool, words: Mapping[str, bool | None]) -> Any:
    """Return the value of a YAML scalar. It is `plain` if it is neither quoted nor a block."""
    if tag.removeprefix(_YAML_TAG) not in ("int", "float", "bool", "null") and (tag or not plain):
        return _tagged(tag, text)
    if text.lower() in words and text in (text.lower(), text.upper(), text.capitalize()):
        return words[text.lower()]
    return number_or_text(text)
