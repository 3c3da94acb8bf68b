"""Lambda's event filters, whose syntax is that of EventBridge's patterns.

The operators are those of the table in Lambda's guide ("Filter rule syntax"), and the forms in which EventBridge nests
them. Matching visits a part of the event at most once for each part of the pattern.
"""

import operator
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

import orjson

DEPTH_MAX: Final = 72
"""An item has 32 levels, of which each takes two in an event."""
LIST_TESTS_MAX: Final = 16
"""The most conditions on lists and sets. Each may look at all elements, and an item can have over 100,000."""

type _Test = Callable[[Any], bool]
_MISSING: Final = object()
_LISTS: Final = frozenset({"L", "SS", "NS", "BS"})
_COMPARISONS: Final = {"=": operator.eq, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_TEXT_TESTS: Final[dict[str, Callable[[str, Any], bool]]] = {"prefix": str.startswith, "suffix": str.endswith}


class PatternError(ValueError):
    """An invalid pattern. The text is one sentence."""


def compile_filters(patterns: Sequence[str]) -> Callable[[dict[str, Any]], bool]:
    """Return a test of whether an event's record matches one of the patterns. Raises PatternError."""
    compiler = _PatternCompiler()
    tests = [compiler.of_object(_parsed(pattern)) for pattern in patterns]
    return lambda record: any(test(record) for test in tests)


def _parsed(pattern: str) -> Any:
    try:
        parsed = orjson.loads(pattern)
    except orjson.JSONDecodeError:
        raise PatternError(
            f"A pattern must be JSON, and {pattern[:100]!r} is not; did a shell remove quotes?"
        ) from None
    if isinstance(parsed, dict) and list(parsed) == ["Filters"]:
        raise PatternError("A pattern is only the text of one Pattern, without Filters around it.")
    return parsed


class _PatternCompiler:
    """Compiles the patterns of one mapping. A `path` has the names that lead to a part of a pattern."""

    def __init__(self) -> None:
        self._list_tests = 0

    def of_object(self, pattern: Any, path: tuple[str, ...] = ()) -> _Test:
        """The test of one object of the event. All members must match."""
        if not isinstance(pattern, dict) or not pattern:
            raise PatternError("A pattern and the objects in it must be JSON objects with at least one member.")
        if len(path) >= DEPTH_MAX:
            raise PatternError(f"A pattern may have {DEPTH_MAX} levels.")
        tests = [self._of_member(name, wanted, (*path, *name.split("."))) for name, wanted in pattern.items()]
        return tests[0] if len(tests) == 1 else lambda parent: all(test(parent) for test in tests)

    def _of_member(self, name: str, wanted: Any, path: tuple[str, ...]) -> _Test:
        """Return a test of an object for one member of a pattern.

        `parts` lists the candidates in the event's value, of which one must pass.
        """
        if name == "$or":
            if not isinstance(wanted, list) or len(wanted) < 2:
                raise PatternError("$or needs a list of at least two patterns.")
            tests = [self.of_object(each, path) for each in wanted]
            return lambda parent: any(test(parent) for test in tests)
        if isinstance(wanted, dict):
            test, parts = self.of_object(wanted, path), _objects
        elif isinstance(wanted, list) and wanted:
            test, parts = self._of_leaf(wanted, path), _leaves
        else:
            raise PatternError(f"The value of {name[:100]!r} must be an object or a list that is not empty.")
        if "." in name:
            return lambda parent: any(map(test, parts(list(_at_dotted(parent, name)))))
        if_missing = any(map(test, parts(_MISSING)))
        return lambda parent: any(map(test, parts(parent[name]))) if name in parent else if_missing

    def _of_leaf(self, wanted: list[Any], path: tuple[str, ...]) -> _Test:
        """Return a test of a scalar against a list of alternatives: plain values, or rules with an operator."""
        tests = [_of_rule(each) for each in wanted if isinstance(each, dict)]
        if values := [each for each in wanted if not isinstance(each, dict)]:
            tests.append(_one_of(values))
        self._list_tests += 0 if _LISTS.isdisjoint(path) else len(tests) + sum(map(_further_texts, wanted))
        if self._list_tests > LIST_TESTS_MAX:
            raise PatternError(f"A mapping's patterns may have {LIST_TESTS_MAX} conditions on lists and sets.")
        return tests[0] if len(tests) == 1 else lambda value: any(test(value) for test in tests)


def _further_texts(rule: Any) -> int:
    """Return how many extra tests a rule costs, since a list of prefixes or suffixes is tried one by one."""
    match rule:
        case {"anything-but": {"prefix": list(texts)} | {"suffix": list(texts)}}:
            return len(texts) - 1
    return 0


def _at_dotted(parent: dict[str, Any], name: str) -> Iterator[Any]:
    """Yield the values that a name with dots leads to. As in EventBridge, a dot is part of a name or a step down."""
    for key, value in parent.items():
        if key == name:
            yield value
        elif name.startswith(f"{key}."):
            for child in _objects(value):
                yield from _at_dotted(child, name[len(key) + 1 :])


def _elements(value: Any) -> Iterator[Any]:
    """Yield the elements of a list, flattening nested lists."""
    for each in value:
        if isinstance(each, list):
            yield from _elements(each)
        else:
            yield each


def _objects(value: Any) -> Sequence[dict[str, Any]]:
    """Return the objects in a value. A missing object counts as an empty one, in which `exists: false` matches."""
    if isinstance(value, list):
        return [each for each in _elements(value) if isinstance(each, dict)] or ({},)
    return (value if isinstance(value, dict) else {},)


def _leaves(value: Any) -> Sequence[Any]:
    """Return the scalars in a value, or `_MISSING` if it has none. As on Lambda, an object counts as missing."""
    if isinstance(value, list):
        return [each for each in _elements(value) if not isinstance(each, dict)] or (_MISSING,)
    return (_MISSING if isinstance(value, dict) else value,)


def _one_of(values: list[Any]) -> _Test:
    """Return a test for equality with one of the values. Lambda compares numbers as text, so 300 is not 300.0."""
    if any(isinstance(each, list) for each in values):
        raise PatternError("A list of values cannot contain a list.")
    wanted = {(type(each), each) for each in values}
    return lambda value: (type(value), value) in wanted


def _of_rule(rule: dict[str, Any]) -> _Test:
    match list(rule.items()):
        case [("exists", bool(exists))]:
            return lambda value: (value is not _MISSING) == exists
        case [("numeric", list(terms))]:
            return _numeric(terms)
        case [("anything-but", excluded)]:
            test = _excluded(excluded)
            return lambda value: value is not _MISSING and not test(value)
        case [("prefix" | "suffix" as name, {"equals-ignore-case": str(text), **rest})] if not rest:
            part, holds = text.casefold(), _TEXT_TESTS[name]
            # Only the end that is compared gets case-folded, not all of a long value.
            cut = slice(len(part)) if name == "prefix" else slice(-len(part), None) if part else slice(0)
            return lambda value: isinstance(value, str) and holds(value[cut].casefold(), part)
        case [("prefix" | "suffix" | "equals-ignore-case" as name, str(text))]:
            return _of_texts(name, [text])
        case [("exists" | "numeric" | "prefix" | "suffix" | "equals-ignore-case" as name, _)]:
            raise PatternError(f"The value of {name} has the wrong type.")
        case [(name, _)]:
            raise PatternError(f"Lambda's filters have no operator {name[:100]!r}.")
    raise PatternError("An object in a list of values must have exactly one operator.")


def _of_texts(name: str, texts: list[str]) -> _Test:
    if name in _TEXT_TESTS:
        holds, parts = _TEXT_TESTS[name], tuple(texts)
        return lambda value: isinstance(value, str) and holds(value, parts)
    folded = {text.casefold() for text in texts}
    longest = max(map(len, folded))  # folding never shortens a text
    return lambda value: isinstance(value, str) and len(value) <= longest and value.casefold() in folded


def _excluded(excluded: Any) -> _Test:
    """Return a test for what an anything-but rule excludes: plain values, or texts under one nested operator."""
    name, given = next(iter(excluded.items())) if isinstance(excluded, dict) and len(excluded) == 1 else ("", excluded)
    values = given if isinstance(given, list) else [given]
    are_texts = all(isinstance(each, str) for each in values)
    # `given is excluded` if there was no nested operator.
    if values and given is excluded and (are_texts or all(map(_is_number, values))):
        return _one_of(values)
    if values and are_texts and (name == "equals-ignore-case" or (name in _TEXT_TESTS and all(values))):
        return _of_texts(name, values)
    raise PatternError("anything-but needs strings, numbers, or one of prefix, suffix and equals-ignore-case.")


def _numeric(terms: list[Any]) -> _Test:
    match terms:
        case ["=" | "<" | "<=" | ">" | ">=", bound] if _is_number(bound):
            pass
        case [">" | ">=", low, "<" | "<=", high] if _is_number(low) and _is_number(high) and low < high:
            pass
        case _:
            raise PatternError('numeric needs a comparison such as ["=", 3], or a range such as [">", 0, "<=", 5].')
    bounds = [(_COMPARISONS[sign], bound) for sign, bound in zip(terms[::2], terms[1::2], strict=True)]
    return lambda value: _is_number(value) and all(holds(value, bound) for holds, bound in bounds)


def _is_number(value: Any) -> bool:
    return type(value) in (int, float)
