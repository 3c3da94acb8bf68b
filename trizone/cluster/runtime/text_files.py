"""Decodes files that people edit, on any operating system, and words the errors in them."""

from __future__ import annotations

import codecs
import difflib
import tomllib
from collections.abc import Callable, Iterable
from typing import Any


class TextError(ValueError):
    """A file cannot be decoded or parsed. The message names the line."""


def decode_text(content: bytes) -> str:
    """The text without a byte order mark and with Unix line ends. Raises TextError.

    Windows PowerShell writes UTF-16 with a byte order mark when output is redirected; everything else must be UTF-8.
    """
    encoding = "UTF-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "UTF-8"
    try:
        return content.decode(encoding).removeprefix("\ufeff").replace("\r\n", "\n")
    except UnicodeDecodeError as error:
        line = content[: error.start].decode(encoding, "replace").count("\n") + 1
        raise TextError(f"line {line} is not {encoding}") from None


def parse_toml(content: bytes, parse_float: Callable[[str], Any] = float) -> dict[str, Any]:
    """The top-level table of a TOML file. Raises TextError, which quotes no value: the file may hold secrets."""
    text = decode_text(content)
    try:
        return tomllib.loads(text, parse_float=parse_float)
    except tomllib.TOMLDecodeError as error:
        last_line = text.rstrip("\n").count("\n") + 1
        raise TextError(str(error).replace("at end of document", f"at the end of line {last_line}")) from None
    except (ValueError, ArithmeticError, RecursionError):
        raise TextError("a number is too long, or a value is nested too deeply") from None


def closest(name: str, known: Iterable[str]) -> str | None:
    """The known name that `name` is most likely a misspelling of."""
    return next(iter(difflib.get_close_matches(name.lower(), sorted(known), n=1)), None)


def suggestion(name: str | None) -> str:
    """A question to append to an error message; empty without a name."""
    return f" Did you mean {name}?" if name else ""
