"""Builds a PartiQL statement from the syntax tree of `grammar.lark`, bottom-up and without recursion.

Expressions first become *terms* (`terms.py`). The enclosing clause then makes each a path, a value or a condition.
Values are not stored in the statement: each gets a numbered *slot*, which is filled for every request.
"""

from collections.abc import Callable, Sequence
from itertools import batched
from typing import Any, cast

from trizone.api.partiql import statements
from trizone.api.partiql.conditions import Conditions, checked, unsupported_operator
from trizone.api.partiql.lalr import STEP_SIZE, Child, Tree
from trizone.api.partiql.slots import Slots
from trizone.api.partiql.terms import (
    Attribute,
    Collection,
    FunctionCall,
    MissingLiteral,
    Placeholder,
    Scalar,
    Sum,
    Term,
    Test,
    Tuple,
)
from trizone.api.partiql.tokens import Token, token_position, unquoted
from trizone.api.partiql.updates import Updates
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.parser import MalformedError
from trizone.dynamo.expressions.paths import check_apart

OPERATORS_MAX = 300
"""The limit on a statement's operators, as in an expression. It bounds the depth of the trees that evaluators walk."""
_EMPTY_NAME = "Path component cannot be an empty string"

type _Children = list[Any]


def build(syntax: Tree, slots: Slots) -> Steps[tuple[statements.Statement, int]]:
    """Return the statement and its number of parameters, and add its values to `slots`. Raises ValidationException."""
    builder = _Builder(slots)
    built: list[Any] = []
    try:
        for some in batched(_children_first(syntax), STEP_SIZE, strict=False):
            yield
            for part in some:
                if isinstance(part, Tree):
                    first = len(built) - len(part.children)
                    built[first:] = [getattr(builder, part.data)(built[first:])]
                else:
                    built.append(part)
    except MalformedError as error:
        raise validation(str(error)) from None
    return built[0], builder.parameters


def _children_first(syntax: Tree) -> list[Child]:
    """Return all parts of the tree from left to right, each after its children."""
    parts = []
    waiting: list[Child] = [syntax]
    while waiting:
        parts.append(part := waiting.pop())
        if isinstance(part, Tree):
            waiting += part.children
    return parts[::-1]


class _Builder:
    """Has one method per grammar rule.

    Each method gets the results of the rule's children as `parts`, with None for an optional child that is absent.
    """

    def __init__(self, slots: Slots) -> None:
        self._slots = slots
        self._conditions = Conditions(slots)
        self._updates = Updates(slots)
        self._operators = 0
        self.parameters = 0

    # --- statements ---

    def start(self, parts: _Children) -> statements.Statement:
        return cast(statements.Statement, parts[0])

    def select(self, parts: _Children) -> statements.Select:
        projected, source, alias, where, order, limit = parts
        _check_alias(alias)
        if limit is not None:
            raise validation(f"Unsupported clause: LIMIT at {token_position(limit.token)}")
        projection, names, fault = projected or (None, (), "")  # `projected` is None for SELECT *
        return statements.Select(_source(source), projection, names, where, order or (), fault)

    def insert(self, parts: _Children) -> statements.Insert:
        source, item, returning = parts
        if len(source) > 1:
            raise validation(
                "FROM clause may only contain a single table name in data manipulation statements "
                f"at {token_position(source[0])}"
            )
        if returning is not None:
            raise validation("RETURNING is not supported in INSERT")
        return statements.Insert(_source(source), self._slots.item(item).slot)

    def update(self, parts: _Children) -> statements.Update:
        source, alias, actions, where, returning = parts
        return self.update_from([source, alias, where, actions, returning])

    def update_from(self, parts: _Children) -> statements.Update:
        source, alias, where, actions, returning = parts
        _check_alias(alias)
        return statements.Update(_source(source, write=True), actions, where, returning)

    def delete(self, parts: _Children) -> statements.Delete:
        source, alias, where, returning = parts
        _check_alias(alias)
        if returning not in (None, "ALL_OLD"):
            clause = returning.replace("UPDATED", "MODIFIED").replace("_", " ")
            raise validation(
                f"Invalid returning clause: RETURNING {clause} *. "
                "Only RETURNING ALL OLD * is allowed in DELETE statements."
            )
        return statements.Delete(_source(source, write=True), where, returning)

    def exists(self, parts: _Children) -> statements.Exists:
        """Build EXISTS(...) from the keyword's token and the SELECT inside."""
        if parts[1].projection_fault:
            raise validation(parts[1].projection_fault)
        return statements.Exists(parts[1])

    # --- clauses ---

    def everything(self, _: _Children) -> None:
        return None

    def projection(self, parts: _Children) -> tuple[tree.Projection | None, tuple[str, ...], str]:
        """Return the paths, their column names, and an error message or "". DynamoDB reports that error later."""
        columns: dict[str, tree.Path] = {}
        for term in parts:
            if not isinstance(term, Attribute):
                return None, (), f"Unexpected path component at {self._slots.lasting_position(term.token)}"
            if (name := _column(term.path)) in columns:
                return None, (), f"Duplicate identifiers in select clause: {name}"
            columns[name] = checked(term.path)
        return tuple(columns.values()), tuple(columns), ""

    def projected(self, parts: _Children) -> Term:
        _check_alias(parts[1])
        return cast(Term, parts[0])

    def source(self, parts: _Children) -> list[Token]:
        return parts

    def alias(self, _: _Children) -> bool:
        return True

    def where(self, parts: _Children) -> tree.Condition:
        return self._conditions.condition(parts[0])

    def order(self, parts: _Children) -> tuple[statements.OrderKey, ...]:
        return tuple(parts)

    def order_key(self, parts: _Children) -> statements.OrderKey:
        term, direction = parts
        if not isinstance(term, Attribute | Scalar):
            raise validation(f"Unexpected path component at {token_position(term.token)}")
        if isinstance(term, Scalar) or len(term.path.steps) > 1:
            kind = term.content if isinstance(term, Scalar) else "PATH"
            raise validation(
                f"Argument to ORDER BY must be of type VariableReference. Type: {kind} at {token_position(term.token)}"
            )
        return statements.OrderKey(str(term.path.steps[0]), direction is not None and direction.lower() == "desc")

    def returning(self, parts: _Children) -> statements.Returning:
        extent, age = parts
        prefix = "ALL" if extent.upper() == "ALL" else "UPDATED"
        return cast(statements.Returning, f"{prefix}_{age.upper()}")

    def changes(self, parts: _Children) -> tree.Update:
        check_apart([action.path.steps for action in parts])
        return tuple(parts)

    def assignment(self, parts: _Children) -> tree.Action:
        """Build a SET action from its target, the `=` token and the value."""
        if "" in parts[0].path.steps:  # no item may get such a name
            raise validation(_EMPTY_NAME)
        return self._updates.assignment(parts[0], parts[2])

    def removal(self, parts: _Children) -> tree.Action:
        return tree.Remove(checked(parts[0].path))

    # --- conditions ---

    def either(self, parts: _Children) -> Test:
        return self._logical(tree.Or, parts)

    def both(self, parts: _Children) -> Test:
        return self._logical(tree.And, parts)

    def negated(self, parts: _Children) -> Test:
        return self._test(parts[0], tree.Not(self._conditions.condition(parts[0])))

    def compare(self, parts: _Children) -> Test:
        left, operator, right = parts
        return self._test(left, self._conditions.compare(str(operator), left, right))

    def between(self, parts: _Children) -> Test:
        return self._test(parts[0], self._conditions.between(*parts))

    def not_between(self, parts: _Children) -> Test:
        return self.negated([self.between(parts)])

    def among(self, parts: _Children) -> Test:
        return self._test(parts[0], self._conditions.is_in(*parts))

    def not_among(self, parts: _Children) -> Test:
        return self.negated([self.among(parts)])

    def like(self, _: _Children) -> Test:
        raise unsupported_operator("like")

    def of_type(self, parts: _Children) -> Test:
        return self._test(parts[0], self._conditions.is_type(parts[0], parts[1]))

    def not_of_type(self, parts: _Children) -> Test:
        return self.negated([self.of_type(parts)])

    def type(self, parts: _Children) -> str:
        return " ".join(word.upper() for word in parts)

    def _logical(self, kind: Callable[[tree.Condition, tree.Condition], tree.Condition], parts: _Children) -> Test:
        left, right = [self._conditions.condition(part) for part in parts]
        return self._test(parts[0], kind(left, right))

    def _test(self, first: Term, condition: tree.Condition) -> Test:
        """Count one operator, and wrap its condition as a term at the position of its `first` operand."""
        self._count()
        return Test(condition, first.token)

    def _count(self) -> None:
        """Count one operator against `OPERATORS_MAX`."""
        self._operators += 1
        if self._operators > OPERATORS_MAX:
            raise validation(f"The expression contains too many operators; operator count: {self._operators}")

    # --- terms ---

    def arithmetic(self, parts: _Children) -> Term:
        left, operator, right = parts
        self._count()
        return Sum(cast(Any, str(operator)), left, right, left.token)

    def product(self, parts: _Children) -> Term:
        return self.arithmetic([parts[0], "*", parts[1]])

    def signed(self, parts: _Children) -> Term:
        """Fold a sign into a number. Before any other term it becomes a unary `Sum`, which is refused later."""
        sign, term = parts
        if isinstance(term, Scalar) and term.kind == "N":
            negated = str(term.content)[1:] if str(term.content).startswith("-") else f"-{term.content}"
            return Scalar("N", negated, sign, term.start) if sign == "-" else term
        if isinstance(term, Sum) and term.unary:  # the error names the innermost sign
            return term
        return Sum(cast(Any, str(sign)), term, term, sign, unary=True)

    def string(self, parts: _Children) -> Term:
        return Scalar("S", unquoted(parts[0]), parts[0], parts[0].start)

    def number(self, parts: _Children) -> Term:
        return Scalar("N", str(parts[0]), parts[0], parts[0].start)

    def truth(self, parts: _Children) -> Term:
        return Scalar("BOOL", parts[0].lower() == "true", parts[0], parts[0].start)

    def null(self, parts: _Children) -> Term:
        return Scalar("NULL", True, parts[0])

    def missing(self, parts: _Children) -> Term:
        return MissingLiteral(parts[0])

    def parameter(self, parts: _Children) -> Term:
        self.parameters += 1
        return Placeholder(self.parameters - 1, parts[0])

    def ion(self, parts: _Children) -> Term:
        raise validation(f"Ion Literals are not supported at {token_position(parts[0])}")

    def sequence(self, parts: _Children) -> Term:
        return _collection("list", parts)

    def bag(self, parts: _Children) -> Term:
        return _collection("bag", parts)

    def record(self, parts: _Children) -> Term:
        token, *pairs = parts
        return Tuple(tuple([pair for pair in pairs if pair is not None]), token)

    def pair(self, parts: _Children) -> tuple[str, Term]:
        return unquoted(parts[0]), parts[1]

    def call(self, parts: _Children) -> Term:
        token, *arguments = parts
        self._count()
        return FunctionCall(token.lower(), tuple([argument for argument in arguments if argument is not None]), token)

    # --- paths ---

    def path(self, parts: _Children) -> Attribute:
        steps = [part for part in parts if not isinstance(part, Token) or part.type != "OPEN_LIST"]
        path = tree.Path(tuple([unquoted(step) if isinstance(step, Token) else step for step in steps]))
        if "" in path.steps:
            self._slots.late_error = self._slots.late_error or _EMPTY_NAME
        return Attribute(path, parts[0])

    def index(self, parts: _Children) -> int:
        sign, digits = parts
        if not digits.isdigit():
            raise validation(f"Unexpected path component at {token_position(digits)}")
        text = f"-{digits}" if sign == "-" else digits
        if len(digits) > len(str(_INDEX_MAX)) or not 0 <= int(text) <= _INDEX_MAX:
            raise validation(
                f"List index is not within the allowable range; index: [{text}] at {token_position(digits)}"
            )
        return int(text)

    def key(self, parts: _Children) -> str:
        return unquoted(parts[0])

    def no_step(self, parts: _Children) -> str:
        raise validation(f"Unexpected path component at {token_position(parts[0])}")

    def name(self, parts: _Children) -> Token:
        return cast(Token, parts[0])


_INDEX_MAX = 2**31 - 1


def _collection(kind: Any, parts: _Children) -> Term:
    """Build a list or bag, at the position of its opening bracket or else of its first member."""
    opening = [part for part in parts if isinstance(part, Token)]
    members = tuple([part for part in parts if not isinstance(part, Token)])
    return Collection(kind, members, opening[0] if opening else members[0].token)


def _column(path: tree.Path) -> str:
    """Return the name of a projected path in the response: its last name, with the list indexes that follow it."""
    name = ""
    for step in path.steps:
        name = step if isinstance(step, str) else f"{name}[{step}]"
    return name


def _source(names: Sequence[Token], write: bool = False) -> statements.TableReference:
    """Validate and return the table and optional index that a statement names."""
    parts = [unquoted(name) for name in names]
    if len(parts) > 2:
        raise validation("A path may contain at most 2 components in the FROM clause")
    if not all(parts):
        raise validation(_EMPTY_NAME)
    if write and len(parts) > 1:
        raise validation("This operation is not supported on an index")
    return statements.TableReference(*parts)


def _check_alias(alias: bool | None) -> None:
    if alias:
        raise validation("Aliasing is not supported")
