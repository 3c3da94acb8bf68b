"""Suggests how to finish the word at the cursor: keywords, commands, tables, indexes and attributes. Pure."""

import re
from collections.abc import Callable, Iterable, Mapping
from itertools import pairwise
from typing import Final, NamedTuple, Protocol

from trizone.api.partiql.words import FUNCTIONS, KEYWORDS, RESERVED
from trizone.cli.shell.script import last_entry, without_text

_VERBS: Final = ("SELECT", "INSERT INTO", "UPDATE", "DELETE FROM")
_WORDS: Final = (
    *("FROM", "WHERE", "AND", "OR", "NOT", "BETWEEN", "IN", "IS", "MISSING", "ORDER BY", "ASC", "DESC", "VALUE"),
    *("SET", "REMOVE", "RETURNING", "begins_with", "contains", "attribute_type", "size"),
)
_NAME: Final = r'"(?:[^"]|"")*"|[\w$]+'
_TOKEN: Final = re.compile(rf"""'[^']*'|--[^\n]*\n|/\*.*?\*/|{_NAME}|\S""", re.DOTALL)
_SOURCE_WORDS: Final = ("from", "into", "update")
_PLAIN_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


class KnownNames(Protocol):
    """Where the names come from."""

    def tables(self) -> list[str]:
        """List the tables."""

    def indexes(self, table: str) -> list[str]:
        """List a table's indexes."""

    def attributes(self, table: str) -> list[str]:
        """List a table's attributes."""


class Suggestions(NamedTuple):
    """Texts that may each replace the last `length` characters before the cursor."""

    length: int
    texts: list[str]


def suggest(
    before: str, after: str, names: KnownNames, commands: Mapping[str, Callable[[], Iterable[str]]]
) -> Suggestions:
    """Return the suggestions for the cursor between two texts.

    `commands` has each backslash command's name, with a function that lists the choices for its first word.
    """
    text = last_entry(before)
    if text.startswith("\\"):
        return _in_command(text, commands)
    head, typed = _last_word(text)
    if re.search(r"['`]|/\*", without_text(head)) or without_text(head + "x")[-1] != "x":  # in a string or a comment
        return Suggestions(0, [])
    tokens = _TOKEN.findall(head)
    lowered = [token.lower() for token in tokens]
    if not tokens:
        return Suggestions(len(typed), _starting(_VERBS, typed))
    if lowered[-1] in _SOURCE_WORDS:
        return Suggestions(len(typed), _names(names.tables(), typed))
    if len(tokens) > 2 and lowered[-3] in _SOURCE_WORDS and tokens[-1] == ".":
        return Suggestions(len(typed), _names(names.indexes(_unquoted(tokens[-2])), typed))
    table = _table_in([*tokens, *_TOKEN.findall(after)])
    attributes = _names(names.attributes(table), typed) if table else []
    return Suggestions(len(typed), [*attributes, *(_starting(_WORDS, typed) if typed else ())])


def _in_command(text: str, commands: Mapping[str, Callable[[], Iterable[str]]]) -> Suggestions:
    name, space, typed = text[1:].partition(" ")
    if not space:
        return Suggestions(len(name), _starting(commands, name))
    typed = typed.lstrip()
    return Suggestions(len(typed), _starting(commands[name](), typed) if name in commands else [])


def _last_word(text: str) -> tuple[str, str]:
    """Split off the unfinished name at the end, which may have an opening quote."""
    for token in _TOKEN.finditer(text):
        is_last_word = token.end() == len(text) and re.fullmatch(_NAME, token[0])
        if token[0] == '"' or is_last_word:
            return text[: token.start()], text[token.start() :]
    return text, ""


def _table_in(tokens: list[str]) -> str:
    """Return the table that the statement names, or "" if it names none yet."""
    for word, following in pairwise(tokens):
        if word == ";":
            break
        if word.lower() in _SOURCE_WORDS:
            return _unquoted(following)
    return ""


def _starting(choices: Iterable[str], typed: str) -> list[str]:
    return [each for each in choices if each.lower().startswith(typed.lower()) and each.isprintable()]


def _names(choices: Iterable[str], typed: str) -> list[str]:
    """Return the matching names, in quotes where the user began with one or PartiQL needs them."""
    is_quoted = typed.startswith('"')
    found = _starting(choices, typed.strip('"').replace('""', '"'))
    return ['"' + name.replace('"', '""') + '"' if is_quoted or _needs_quotes(name) else name for name in found]


def _needs_quotes(name: str) -> bool:
    word = name.lower()
    return not _PLAIN_NAME.fullmatch(name) or word in RESERVED or word in KEYWORDS or word in FUNCTIONS


def _unquoted(token: str) -> str:
    return token[1:-1].replace('""', '"') if token.startswith('"') else token
