"""Compiles the SET assignments of a PartiQL UPDATE to the actions of an UpdateExpression.

`build.py` calls it with *terms*, the parsed expressions of `terms.py`. A value may be a `?` parameter, so an action
refers to it by a numbered *slot*. Checks of values are added to `Slots.checks`, and run for each request.
"""

from trizone.api.partiql.conditions import check_call, checked, wrong_count
from trizone.api.partiql.slots import Slots
from trizone.api.partiql.terms import (
    Attribute,
    Collection,
    FunctionCall,
    MissingLiteral,
    Placeholder,
    Sum,
    Term,
    Test,
)
from trizone.api.partiql.tokens import malformed, token_position
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import tree, types

_FUNCTIONS = {"list_append": 2, "if_not_exists": 2}
"""How many operands each function takes."""


class Updates:
    """The compiler of one statement's assignments. Methods raise ValidationException or MalformedError."""

    def __init__(self, slots: Slots) -> None:
        self._slots = slots

    def assignment(self, target: Attribute, term: Term) -> tree.Action:
        """Compile `SET target = term`."""
        path = checked(target.path)
        if isinstance(term, FunctionCall) and term.name in ("set_add", "set_delete"):
            return self._set_function(path, term)
        return tree.Set(path, self._operand(term))

    def _set_function(self, path: tree.Path, call: FunctionCall) -> tree.Action:
        """Compile `SET path = set_add(path, value)` to an ADD action, or `set_delete` to a DELETE action."""
        name = call.name.upper()
        if len(call.arguments) != 2:
            raise validation(f"{name} must have exactly two arguments at {token_position(call.token)}")
        first, second = call.arguments
        if not isinstance(first, Attribute) or first.path != path:
            raise validation(
                f"The first argument to {name} must equal the assignment value at {token_position(call.token)}"
            )
        if isinstance(second, Collection) and second.kind == "bag":
            value = self._slots.value(second)
        else:
            position = self._slots.lasting_position(first.token)
            fault = f"The second argument to {name} must be a value with type SET at {position}"
            if not isinstance(second, Placeholder):
                raise validation(fault)
            value = self._slots.value(second)
            # A parameter's type is known only for each request. A check returns its error message, or None.
            self._slots.checks.append(lambda values: None if types.type_of(values[value.slot]) in types.SETS else fault)
        return tree.Add(path, value) if name == "SET_ADD" else tree.DeleteFrom(path, value)

    def _operand(self, term: Term) -> tree.Operand:
        """Compile an assigned value. The parser's limits on operators and brackets bound the recursion."""
        match term:
            case Attribute(path, _):
                return checked(path)
            case Sum(unary=True):  # a `Sum` is any arithmetic operation; this one is a sign, as in -a
                raise wrong_count(term.operator, 1)
            case Sum("+" | "-" as operator, left_term, right_term, _):
                left, right = self._operand(left_term), self._operand(right_term)
                self._require(left, types.NUMBER, operator)
                self._require(right, types.NUMBER, operator)
                return tree.Arithmetic(operator, left, right)
            case Sum():
                raise validation(f"Unsupported operator in Update Expression. Operator: {term.operator}")
            case FunctionCall():
                return self._call(term)
            case Test() | MissingLiteral():  # a condition, or the word MISSING
                raise malformed("Unexpected term")
        return self._slots.value(term)

    def _call(self, call: FunctionCall) -> tree.Operand:
        check_call(call, _FUNCTIONS)
        first, second = self._operand(call.arguments[0]), self._operand(call.arguments[1])
        if call.name == "if_not_exists":
            if not isinstance(first, tree.Path):
                raise validation("Operator or function requires a document path; operator or function: if_not_exists")
            return tree.IfNotExists(first, second)
        self._require(first, types.LIST, call.name)
        self._require(second, types.LIST, call.name)
        return tree.ListAppend(first, second)

    def _require(self, operand: tree.Operand, allowed: frozenset[str], function: str) -> None:
        """Add a check that the operand has one of the allowed types, if it is a value."""
        if isinstance(operand, tree.Value):
            self._slots.checks.append(types.operand_type(operand.slot, allowed, function))
