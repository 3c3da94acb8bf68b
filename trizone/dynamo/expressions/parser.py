"""Tokens to a raw tree: the grammars of conditions, updates and projections.

    condition  := conjunction ("OR" conjunction)*
    conjunction:= negation ("AND" negation)*
    negation   := "NOT"* term
    term       := "(" condition ")" | call
                | operand ("=" | "<>" | "<" | "<=" | ">" | ">=") operand
                | operand "BETWEEN" operand "AND" operand
                | operand "IN" "(" operand ("," operand)* ")"
    operand    := "(" operand ")" | value | call | path
    call       := word "(" operand ("," operand)* ")"
    path       := step ("." step | "[" index "]")*

    update     := ("SET" set ("," set)* | "REMOVE" path ("," path)* | ("ADD" | "DELETE") path value ("," path value)*)+
    set        := path "=" sum
    sum        := operand (("+" | "-") operand)? | "(" sum ")"

    projection := path ("," path)*

A bracket may open a condition or an operand; what stands inside decides. Rules that can nest are generators that yield
the rules they need, and `_run` keeps them on a list: 4,096 bytes hold more brackets than Python's stack holds calls.

So `x = yield rule()` reads as a call. The flag `bracket` says that a rule starts right after an opening bracket, where
a lone operand is allowed too. A *raw* tree still has its placeholders.
"""

from collections.abc import Callable, Generator
from functools import partial
from typing import Any, Literal, cast

from trizone.dynamo.expressions import raw
from trizone.dynamo.expressions.tokens import syntax_error, tokenize
from trizone.dynamo.expressions.tree import balanced

OPERATORS_MAX = 300
"""Comparisons, AND, OR, NOT, BETWEEN, IN, + and -, and function calls; commas and brackets do not count (measured,
October 2026: ExtendDB, operator_count.rs)."""

# The nesting limit for calls, above that of any valid expression of 4,096 bytes. It bounds the recursion of later
# passes. In addition, a condition can nest 300 operators, and an update one.
_CONDITION_CALLS_MAX = 8
_UPDATE_CALLS_MAX = 300

_COMPARATORS = frozenset(["=", "<>", "<", "<=", ">", ">="])
_CONDITION_KEYWORDS = frozenset(["AND", "OR", "NOT", "BETWEEN", "IN"])
_SECTIONS = frozenset(["SET", "REMOVE", "ADD", "DELETE"])
_OPERANDS = (raw.RawPath, raw.RawValue, raw.RawCall)

type _Rule = Generator[Any, Any, Any]


class MalformedError(Exception):
    """An invalid expression. Carries DynamoDB's message without the prefix "Invalid …Expression: "."""


def parse_condition(text: str) -> raw.Condition:
    """The raw tree of a condition, filter or key condition; raises `MalformedError`."""
    parser = _Parser(text, _CONDITION_KEYWORDS, _CONDITION_CALLS_MAX)
    return cast(raw.Condition, parser.whole(parser.condition()))


def parse_update(text: str) -> raw.RawUpdate:
    """The raw tree of an update; raises `MalformedError`."""
    parser = _Parser(text, _SECTIONS, _UPDATE_CALLS_MAX)
    return cast(raw.RawUpdate, parser.whole(parser.update()))


def parse_projection(text: str) -> raw.Projection:
    """The paths of a projection; raises `MalformedError`."""
    parser = _Parser(text, frozenset(), 0)
    return cast(raw.Projection, parser.whole(parser.projection()))


def _run(rule: _Rule) -> Any:
    """Runs a rule and every rule it yields, without Python's own stack."""
    waiting = [rule]
    result: Any = None
    while waiting:
        try:
            waiting.append(waiting[-1].send(result))
            result = None
        except StopIteration as stop:
            waiting.pop()
            result = stop.value
    return result


class _Parser:
    """The parser state for one expression."""

    def __init__(self, text: str, keywords: frozenset[str], calls_max: int) -> None:
        self._text = text
        self._tokens = tokenize(text)
        self._position = 0
        self._keywords = keywords
        self._operators = 0
        self._calls = 0  # open around the current token
        self._calls_max = calls_max
        self._bracketed: object = None  # the content of the last closed parentheses

    def whole(self, rule: _Rule) -> Any:
        """Parse the entire text with this rule."""
        result = _run(rule)
        if self._token.kind != "end":
            raise self._unexpected()
        if self._operators > OPERATORS_MAX:
            raise MalformedError(f"The expression contains too many operators; operator count: {self._operators}")
        return result

    # --- conditions ---

    def condition(self, bracket: bool = False) -> _Rule:
        """A condition; inside a bracket also a lone operand, which only a closing bracket may follow."""
        return self._chain("OR", self._conjunction, bracket)

    def _conjunction(self, bracket: bool) -> _Rule:
        return self._chain("AND", self._negation, bracket)

    def _chain(self, operator: Literal["AND", "OR"], rule: Callable[[bool], _Rule], bracket: bool) -> _Rule:
        terms = [(yield rule(bracket))]
        if isinstance(terms[0], (raw.RawPath, raw.RawValue)):  # an operand in brackets, compared with something outside
            return terms[0]
        while self._accept_keyword(operator):
            self._operators += 1
            terms.append((yield rule(False)))
        return balanced(partial(raw.RawLogical, operator), terms)

    def _negation(self, bracket: bool) -> _Rule:
        negations = 0
        while self._accept_keyword("NOT"):
            negations += 1
        self._operators += negations
        condition = yield self._term(bracket and not negations)
        for _ in range(negations):
            condition = raw.RawNot(condition)
        return condition

    def _term(self, bracket: bool) -> _Rule:
        if self._token.text == "(":
            first = yield self._bracket(lambda: self.condition(bracket=True))
            if not isinstance(first, _OPERANDS):
                return first
            first = self._longer_path(first)
        else:
            first = yield self._operand()
        comparison = yield self._comparison(first)
        if comparison is not None:
            return comparison
        if isinstance(first, raw.RawCall) or (bracket and self._token.text == ")"):
            return first
        raise self._unexpected()

    def _comparison(self, first: raw.Operand) -> _Rule:
        """The comparison that begins with this operand, or None where none follows."""
        symbol = self._token.text
        if symbol in _COMPARATORS:
            self._take()
            self._operators += 1
            return raw.RawCompare(cast(Any, symbol), first, (yield self._operand()))
        if self._accept_keyword("BETWEEN"):
            self._operators += 1
            low = yield self._operand()
            if not self._accept_keyword("AND"):
                raise self._unexpected()
            return raw.RawBetween(first, low, (yield self._operand()))
        if self._accept_keyword("IN"):
            self._operators += 1
            return raw.RawIn(first, (yield self._operands()))
        return None

    # --- updates ---

    def update(self) -> _Rule:
        actions: list[raw.RawAction] = []
        sections: list[raw.Section] = []
        while not sections or self._token.kind != "end":
            section = self._section()
            sections.append(section)
            while True:
                actions.append((yield self._action(section)))
                if not self._accept(","):
                    break
        return raw.RawUpdate(tuple(actions), tuple(sections))

    def _section(self) -> raw.Section:
        word = self._token.text.upper()
        if self._token.kind != "word" or word not in _SECTIONS:
            raise self._unexpected()
        self._take()
        return cast(raw.Section, word)

    def _action(self, section: raw.Section) -> _Rule:
        path = self._path()
        if section == "REMOVE":
            return raw.RawAction(section, path, None)
        if section == "SET":
            self._expect("=")
            return raw.RawAction(section, path, (yield self._sum()))
        if self._token.kind != "value":
            raise self._unexpected()
        return raw.RawAction(section, path, raw.RawValue(self._take()))

    def _sum(self) -> _Rule:
        if self._token.text == "(":
            left = yield self._bracket(self._sum)
            if isinstance(left, raw.RawArithmetic):
                return left
        else:
            left = yield self._operand()
        operator = self._token.text
        if operator not in ("+", "-"):
            return left
        self._take()
        self._operators += 1
        return raw.RawArithmetic(cast(Any, operator), left, (yield self._operand()))

    # --- projections ---

    def projection(self) -> _Rule:
        paths = [self._path()]
        while self._accept(","):
            paths.append(self._path())
        return tuple(paths)
        # Never reached: it makes this rule a generator like the others.
        yield

    # --- operands ---

    def _operand(self) -> _Rule:
        token = self._token
        if token.text == "(":
            return self._longer_path((yield self._bracket(self._operand)))
        if token.kind == "value":
            return raw.RawValue(self._take())
        if token.kind == "word" and self._tokens[self._position + 1].text == "(" and not self._at_keyword():
            return (yield self._call())
        return self._path()

    def _operands(self) -> _Rule:
        self._expect("(")
        operands = [(yield self._operand())]
        while self._accept(","):
            operands.append((yield self._operand()))
        self._expect(")")
        return tuple(operands)

    def _call(self) -> _Rule:
        name = self._take()
        self._operators += 1
        self._calls += 1
        if self._calls > self._calls_max:
            raise MalformedError(f"The function is not allowed to be used this way in an expression; function: {name}")
        call = raw.RawCall(name, (yield self._operands()))
        self._calls -= 1
        return call

    def _bracket(self, rule: Callable[[], _Rule]) -> _Rule:
        """Parse the parentheses that open here. Redundant parentheses have their own error."""
        self._expect("(")
        self._bracketed = None
        inner = yield rule()
        # In ((x)), the inner pair has just returned the very same object.
        redundant = self._bracketed is not None and self._bracketed is inner
        self._expect(")")
        if redundant:
            raise MalformedError("The expression has redundant parentheses;")
        self._bracketed = inner
        return inner

    def _path(self) -> raw.RawPath:
        return self._steps([self._step()])

    def _longer_path(self, head: Any) -> Any:
        """A path that continues after parentheses: `(a).b`."""
        if isinstance(head, raw.RawPath) and self._token.text in (".", "["):
            return self._steps(list(head.steps))
        return head

    def _steps(self, steps: list[str | int]) -> raw.RawPath:
        while True:
            if self._accept("."):
                steps.append(self._step())
            elif self._accept("["):
                if self._token.kind != "index":
                    raise self._unexpected()
                steps.append(int(self._take()))
                self._expect("]")
            else:
                return raw.RawPath(tuple(steps))

    def _step(self) -> str:
        if self._token.kind == "name" or (self._token.kind == "word" and not self._at_keyword()):
            return self._take()
        raise self._unexpected()

    # --- tokens ---

    @property
    def _token(self) -> Any:
        return self._tokens[self._position]

    def _at_keyword(self) -> bool:
        return self._token.text.upper() in self._keywords

    def _take(self) -> str:
        text = self._tokens[self._position].text
        self._position += 1
        return text

    def _accept(self, symbol: str) -> bool:
        if self._token.text != symbol:
            return False
        self._position += 1
        return True

    def _accept_keyword(self, word: str) -> bool:
        if self._token.kind != "word" or self._token.text.upper() != word:
            return False
        self._position += 1
        return True

    def _expect(self, symbol: str) -> None:
        if not self._accept(symbol):
            raise self._unexpected()

    def _unexpected(self) -> MalformedError:
        return MalformedError(syntax_error(self._text, self._tokens, self._position))
