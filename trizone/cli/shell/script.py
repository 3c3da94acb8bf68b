"""Splits the shell's input into statements and commands. Pure.

A statement ends at a semicolon outside quotes and comments. A command begins with a backslash where a statement could
begin, and ends with its line.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from trizone.errors import CommandError

STATEMENT_LENGTH_MAX: Final = 32_768
"""Four times what DynamoDB accepts. The router applies the real limit; this one only bounds the shell's memory."""

_COMMENT: Final = r"--[^\r\n]*+ | /\*.*?\*/"
_QUOTED: Final = r""" '[^']*+' | "[^"]*+" | `[^`]*+` """
_FLAGS: Final = re.DOTALL | re.VERBOSE
# A comment to the end of the line is skipped only with its line end, since the next piece of input may continue it.
_BETWEEN: Final = re.compile(r"(?: [\s;\ufeff]++ | --[^\r\n]*+[\r\n] | /\*.*?\*/ )*", _FLAGS)
_STATEMENT: Final = re.compile(rf"""(?: [^'"`;/-]++ | {_QUOTED} | {_COMMENT} | /(?!\*) | - )*""", _FLAGS)
_COMMAND: Final = re.compile(r"(\\[^\r\n]*+ | (?:help|quit|exit)[ \t;]*+) [\r\n]", _FLAGS | re.IGNORECASE)
_TEXT: Final = re.compile(rf"{_QUOTED} | {_COMMENT}", _FLAGS)
_UNCLOSED: Final = {"'": "a string", '"': "a quoted name", "`": "a value in backticks", "/": "a comment"}


class ScriptEntry(NamedTuple):
    """A statement without its semicolon, or a command with its backslash, and the line on which it begins."""

    line: int
    text: str


def entries(pieces: Iterable[str]) -> Iterator[ScriptEntry]:
    """Yield each entry as soon as the pieces of text complete it. The last statement needs no semicolon.

    Raises CommandError for a statement that is too long, or that ends inside quotes.
    """
    rest = ScriptEntry(1, "")
    for piece in pieces:
        complete, rest = _split(ScriptEntry(rest.line, rest.text + piece))
        yield from complete
        if len(rest.text) > STATEMENT_LENGTH_MAX:
            raise CommandError(
                f"The statement on line {rest.line} has no end within {STATEMENT_LENGTH_MAX:,} characters. "
                "DynamoDB accepts 8,192; write larger items with trizone table import, or add the missing ; or quote.",
                code=1,
            )
    complete, rest = _split(ScriptEntry(rest.line, rest.text + "\n"))
    yield from complete
    end = _end_of(_STATEMENT, rest.text, 0)
    if end < len(rest.text):
        what = _UNCLOSED[rest.text[end]]
        raise CommandError(f"The statement on line {rest.line} has {what} that is not closed.", code=1)
    if rest.text:
        yield ScriptEntry(rest.line, rest.text.rstrip())


def is_complete(text: str) -> bool:
    """Return whether a line end after the text would leave no statement unfinished."""
    _, rest = _split(ScriptEntry(1, text + "\n"))
    return not rest.text


def last_entry(text: str) -> str:
    """Return the unfinished statement or command at the end of the text."""
    _, rest = _split(ScriptEntry(1, text))
    return rest.text


def split_at_command(text: str) -> tuple[str, str] | None:
    """If a command on the last line follows an unfinished statement, return what precedes both, and that line."""
    rest = last_entry(text)
    statement, _, line = rest.rpartition("\n")
    is_outside_quotes = _end_of(_STATEMENT, statement, 0) == len(statement)
    if statement and is_outside_quotes and line.lstrip().startswith("\\"):
        return text.removesuffix(rest), line
    return None


def without_text(statement: str) -> str:
    """Return the statement with a space in place of each string, quoted name and comment."""
    return _TEXT.sub(" ", statement)


def _split(pending: ScriptEntry) -> tuple[list[ScriptEntry], ScriptEntry]:
    """Return the complete entries in the pending text, and the rest from where the next one begins."""
    line, text = pending
    complete = []
    start = end = 0
    while True:
        previous_start, start = start, _end_of(_BETWEEN, text, end)
        line += text.count("\n", previous_start, start)
        if command := _COMMAND.match(text, start):
            end = command.end()
            complete.append(ScriptEntry(line, "\\" + command[1].removeprefix("\\").rstrip("; \t")))
            continue
        end = _end_of(_STATEMENT, text, start)
        if text.startswith("\\", start) or not text.startswith(";", end):
            return complete, ScriptEntry(line, text[start:])
        complete.append(ScriptEntry(line, text[start:end]))


def _end_of(pattern: re.Pattern[str], text: str, start: int) -> int:
    """Return where the match at `start` ends. The pattern must also match nothing."""
    found = pattern.match(text, start)
    assert found is not None
    return found.end()
