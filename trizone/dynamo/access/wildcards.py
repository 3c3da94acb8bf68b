"""Patterns of policies: `*` for any text, `?` for one character, `${name}` for a value of the request.

`${name, 'text'}` gives the text if the request lacks that value.

Matching time is proportional to text and pattern, even for a hostile pattern. Each part between stars takes its first
match, so there is no backtracking.
"""

import re
from collections.abc import Mapping
from functools import lru_cache

_VARIABLE = re.compile(r"\$\{([^}]*)\}")
_LITERALS = {"*": "*", "?": "?", "$": "$"}
_USER_TAG = "aws:principaltag/"
_MARK = "\0"
"""Escapes the next character of a pattern. Policy text never contains it."""

GLOBS_MAX = 4_096


class Glob:
    """A pattern without variables."""

    __slots__ = ("_first", "_last", "_middle", "_only")

    def __init__(self, pattern: str) -> None:
        parts = [_Part(part) for part in _split_at_stars(pattern)]
        # `_only` is set if the pattern has no star. A leading or trailing star makes `_first` or `_last` empty.
        self._only = parts[0] if len(parts) == 1 else None
        self._first, self._last = parts[0], parts[-1]
        self._middle = [part for part in parts[1:-1] if part.size]

    def matches(self, text: str) -> bool:
        """Whether all of `text` matches."""
        if self._only is not None:
            return len(text) == self._only.size and self._only.fits(text, 0)
        end = len(text) - self._last.size
        if end < self._first.size or not self._first.fits(text, 0) or not self._last.fits(text, end):
            return False
        place = self._first.size
        for part in self._middle:
            place = part.find(text, place, end)
            if place < 0:
                return False
            place += part.size
        return True

    def covers(self, prefix: str) -> bool:
        """Whether every text that begins with `prefix` matches."""
        return self._only is None and not self._last.size and self.matches(prefix)

    def overlaps(self, prefix: str) -> bool:
        """Whether some text that begins with `prefix` matches."""
        return (self._only is None or len(prefix) <= self._only.size) and self._first.fits_start(prefix)


class _Part:
    """The part between two stars: a literal, or a regular expression if it has `?`."""

    __slots__ = ("_expression", "_text", "size")

    def __init__(self, pattern: str) -> None:
        self._text = pattern.replace(_MARK, "")
        self.size = len(self._text)
        self._expression: re.Pattern[str] | None = None
        if re.search(rf"(?<!{_MARK})\?", pattern):
            # Group 1 is an escaped character, and group 2 any other. Only an unescaped ? is a wildcard.
            source = re.sub(
                rf"{_MARK}(.)|(.)",
                lambda found: "." if found[2] == "?" else re.escape(found[1] or found[2]),
                pattern,
                flags=re.DOTALL,
            )
            self._expression = re.compile(source, re.DOTALL)

    def fits(self, text: str, place: int) -> bool:
        if self._expression is None:
            return text.startswith(self._text, place)
        return self._expression.match(text, place) is not None

    def fits_start(self, text: str) -> bool:
        """Return whether the text and this part agree for the length of the shorter one."""
        return self.fits(text + self._text[len(text) :], 0)

    def find(self, text: str, start: int, end: int) -> int:
        if self._expression is None:
            return text.find(self._text, start, end)
        found = self._expression.search(text, start, end)
        return -1 if found is None else found.start()


def _split_at_stars(pattern: str) -> list[str]:
    return re.split(rf"(?<!{_MARK})\*", pattern)


@lru_cache(maxsize=GLOBS_MAX)
def glob(pattern: str) -> Glob:
    """The compiled pattern, cached."""
    return Glob(pattern)


def variables(pattern: str) -> list[str]:
    """Return the names of the pattern's variables, in lower case.

    A principal's tag with a default is left out: users have no tags here, so it is a constant.
    """
    found = (_name_and_default(each) for each in _VARIABLE.findall(pattern) if each not in _LITERALS)
    return [name for name, default in found if default is None or not name.startswith(_USER_TAG)]


def _name_and_default(variable: str) -> tuple[str, str | None]:
    name, _, default = (each.strip() for each in variable.partition(","))
    if len(default) > 1 and default[0] == default[-1] == "'":
        return name.lower(), default[1:-1]
    return variable.lower(), None


def without_variables(pattern: str) -> str:
    """Return the pattern in which what looks like a variable stands for itself."""
    return pattern.replace("${", "${$}{")


def filled(pattern: str, values: Mapping[str, tuple[str, ...]], *, wild: bool = True) -> str | None:
    """Substitute the variables as literals, so that stars in their values are not wildcards. Returns None unless each
    has exactly one value or else a default. With `wild` False the result is plain text.
    """
    if "${" not in pattern:
        return pattern
    missing = False

    def value(found: re.Match[str]) -> str:
        nonlocal missing
        text = _LITERALS.get(found[1])
        if text is None:
            name, default = _name_and_default(found[1])
            several = values.get(name) or (() if default is None else (default,))
            if len(several) != 1:
                missing = True
                return ""
            text = several[0]
        return re.sub(r"([*?])", rf"{_MARK}\1", text.replace(_MARK, "")) if wild else text

    text = _VARIABLE.sub(value, pattern)
    return None if missing else text
