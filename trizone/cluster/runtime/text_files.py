"""Reads and decodes files that people edit, on any operating system."""

import re
import tomllib
from collections.abc import Callable
from typing import Any, Final

from trizone.cluster.runtime.text_decoding import FILE_BYTES_MAX as FILE_BYTES_MAX
from trizone.cluster.runtime.text_decoding import TextError as TextError
from trizone.cluster.runtime.text_decoding import decode_text as decode_text
from trizone.cluster.runtime.text_decoding import read_limited as read_limited
from trizone.dynamo.spelling import closest as closest
from trizone.dynamo.spelling import suggestion as suggestion

KEY_PARTS_MAX: Final = 100
"""The most parts of a dotted key in TOML. The parser's time and memory grow with the square of their number."""

_TOML_TEXT: Final = re.compile(
    r""" "{3} (?: [^"\\]++ | \\. | "(?!"") )*+ "{0,5} | '{3} (?: [^']++ | '(?!'') )*+ '{0,5}
      | " (?: [^"\\\n]++ | \\. )*+ "? | ' [^'\n]*+ '? | \# [^\n]*+ | [^.=,\n"'\#]++""",
    re.DOTALL | re.VERBOSE,
)
"""Matches strings, comments, and all other text except dots, `=`, commas and line ends.

Removing the matches reduces `a."b".c = 1` to `..=`, so that a key with many parts shows as a long run of dots.
"""


def parse_toml(content: bytes, parse_float: Callable[[str], Any] = float) -> dict[str, Any]:
    """The top-level table of a TOML file. Raises TextError, which quotes no value: the file may hold secrets."""
    text = decode_text(content)
    if "." * KEY_PARTS_MAX in _TOML_TEXT.sub("", text):
        raise TextError(f"a key has more than {KEY_PARTS_MAX} parts")
    try:
        return tomllib.loads(text, parse_float=parse_float)
    except tomllib.TOMLDecodeError as error:
        raise TextError(str(error)) from None
    except ValueError, ArithmeticError, RecursionError:
        raise TextError("a number is too long, or a value is nested too deeply") from None
