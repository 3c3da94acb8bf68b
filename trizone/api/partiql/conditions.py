"""Compiles PartiQL conditions to the trees of a ConditionExpression or FilterExpression, with the same checks.

`build.py` calls it with *terms*, the parsed expressions of `terms.py`. A value may be a `?` parameter, so the tree
refers to it by a numbered *slot*. Checks of values are added to `Slots.checks`, and run for each request.
"""

from collections.abc import Mapping
from typing import cast

from trizone.api.partiql.slots import Slots
from trizone.api.partiql.terms import Attribute, Collection, FunctionCall, MissingLiteral, Scalar, Sum, Term, Test
from trizone.api.partiql.tokens import malformed, token_position
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import tree, types
from trizone.dynamo.expressions.paths import check_depth, shown

CHOICES_MAX = 100
"""The limit on the choices of IN."""

# The types that IS can ask for, by the names that PartiQL has for them, and DynamoDB's tag.
_TYPES = {
    "NULL": "NULL",
    "BOOL": "BOOL",
    "BOOLEAN": "BOOL",
    "STRING": "S",
    "BLOB": "B",
    "NUMERIC": "N",
    "LIST": "L",
    "STRUCT": "M",
    "TUPLE": "M",
}

# PartiQL's other types, and what DynamoDB's error calls them.
_UNSUPPORTED_TYPES = {
    "SMALLINT": "SmallintType",
    "INT": "IntegerType",
    "INTEGER": "IntegerType",
    "INT4": "Integer4Type",
    "INT8": "Integer8Type",
    "BIGINT": "Integer8Type",
    "FLOAT": "FloatType",
    "DECIMAL": "DecimalType",
    "TIMESTAMP": "TimestampType",
    "VARCHAR": "CharacterVaryingType",
    "CHARACTER VARYING": "CharacterVaryingType",
    "SYMBOL": "SymbolType",
    "BAG": "BagType",
    "REAL": "RealType",
    "DOUBLE PRECISION": "DoublePrecisionType",
    "DATE": "DateType",
    "TIME": "TimeType",
    "CHAR": "CharacterType",
    "CHARACTER": "CharacterType",
    "CLOB": "ClobType",
    "SEXP": "SexpType",
    "ANY": "AnyType",
}

_MISSING = "MISSING must be compared using IS operator"

# Functions, with their numbers of operands.
_CONDITION_FUNCTIONS = {
    "attribute_exists": 1,
    "attribute_not_exists": 1,
    "attribute_type": 2,
    "begins_with": 2,
    "contains": 2,
}
_OPERAND_FUNCTIONS = {"size": 1}
"""How many operands each function takes."""


class Conditions:
    """The compiler of one statement's conditions. Methods raise ValidationException or MalformedError."""

    def __init__(self, slots: Slots) -> None:
        self._slots = slots

    def condition(self, term: Term) -> tree.Condition:
        """Compile a term that must be a condition."""
        if isinstance(term, Test):  # a condition that is already compiled, such as a comparison
            return term.condition
        if isinstance(term, FunctionCall):
            return self._call(term)
        if isinstance(term, Sum):
            raise unsupported_operator(term.operator)
        raise malformed("Unexpected term")

    def compare(self, operator: str, left: Term, right: Term) -> tree.Condition:
        """Compile `left operator right`. A condition may be compared with TRUE or FALSE."""
        for one, other in ((left, right), (right, left)):
            if isinstance(other, Scalar) and other.kind == "BOOL" and self._is_condition(one):
                return self._equals(operator, self.condition(one), bool(other.content))
        operator = "<>" if operator == "!=" else operator
        a, b = self.operand(left), self.operand(right)
        _check_distinct(operator, a, b)
        if operator not in ("=", "<>"):
            self._require(a, types.ORDERED, operator)
            self._require(b, types.ORDERED, operator)
        return tree.Compare(operator, a, b)  # type: ignore[arg-type]  # the grammar has no others

    def between(self, operand: Term, low: Term, high: Term) -> tree.Condition:
        """Compile `operand BETWEEN low AND high`."""
        value, lower, upper = self.operand(operand), self.operand(low), self.operand(high)
        _check_distinct("BETWEEN", value, lower, upper)
        for each in (value, lower, upper):
            self._require(each, types.ORDERED, "BETWEEN")
        if isinstance(lower, tree.Value) and isinstance(upper, tree.Value):
            self._slots.checks.append(types.bounds(lower.slot, upper.slot))
        return tree.Between(value, lower, upper)

    def is_in(self, operand: Term, choices: Term) -> tree.Condition:
        """Compile `operand IN [a, b]`, in any kind of brackets."""
        members = choices.members if isinstance(choices, Collection) else (choices,)
        if not members or len(members) > CHOICES_MAX:
            raise validation(
                f"The IN operator is provided with too {'many' if members else 'few'} operands; "
                f"number of operands: {len(members)}"
            )
        value = self.operand(operand)
        others = tuple([self.operand(member) for member in members])
        _check_distinct("IN", value, *others)
        return tree.In(value, others)

    def is_type(self, operand: Term, type_name: str) -> tree.Condition:
        """Compile `operand IS type`."""
        path = self._path("IS", operand)
        if type_name == "MISSING":
            return tree.AttributeNotExists(path)
        if type_name in _UNSUPPORTED_TYPES:
            raise validation(
                f"Unsupported data type for IS operator: {_UNSUPPORTED_TYPES[type_name]}. Supported data types are "
                "[MISSING, NULL, BOOLEAN, BLOB, STRING, NUMERIC, STRUCT, TUPLE, LIST] "
                f"at {token_position(operand.token)}"
            )
        if type_name not in _TYPES:
            raise malformed("Expected type name")
        return tree.AttributeType(path, self._type(_TYPES[type_name], operand))

    def operand(self, term: Term) -> tree.Operand:
        """Compile an operand of a condition: a path, a value, or a size."""
        if isinstance(term, Attribute):
            return checked(term.path)
        if isinstance(term, FunctionCall):
            check_call(term, _OPERAND_FUNCTIONS)
            argument = self.operand(term.arguments[0])
            self._require(argument, types.SIZED, "size")
            if isinstance(argument, tree.Size):
                raise validation(types.wrong_operand("size", "N"))
            return tree.Size(cast("tree.Path | tree.Value", argument))
        if isinstance(term, Sum):
            raise unsupported_operator(term.operator)
        if isinstance(term, MissingLiteral):
            raise validation(_MISSING)
        if isinstance(term, Test):
            raise malformed("Unexpected term")
        return self._slots.value(term)

    # --- parts ---

    def _is_condition(self, term: Term) -> bool:
        return isinstance(term, Test) or (isinstance(term, FunctionCall) and term.name != "size")

    def _equals(self, operator: str, condition: tree.Condition, wanted: bool) -> tree.Condition:
        """Compile the comparison of a condition with the boolean `wanted`."""
        if operator not in ("=", "<>", "!="):
            raise validation(types.wrong_operand(operator, "BOOL"))
        return condition if (operator == "=") is wanted else tree.Not(condition)

    def _type(self, kind: str, term: Term) -> tree.Value:
        """Return a new slot that holds the type tag `kind` as a string."""
        return self._slots.value(Scalar("S", kind, term.token))

    def _call(self, call: FunctionCall) -> tree.Condition:
        check_call(call, _CONDITION_FUNCTIONS)
        first = call.arguments[0]
        if call.name == "attribute_exists":
            return tree.AttributeExists(self._path(call.name, first))
        if call.name == "attribute_not_exists":
            return tree.AttributeNotExists(self._path(call.name, first))
        if call.name == "attribute_type":
            return self._attribute_type(self._path(call.name, first), call.arguments[1])
        return self._two_operands(call)

    def _attribute_type(self, path: tree.Path, kind: Term) -> tree.Condition:
        operand = self.operand(kind)
        if not isinstance(operand, tree.Value):
            shown_type = "N" if isinstance(operand, tree.Size) else types.ANY_TYPE
            raise validation(types.wrong_operand("attribute_type", shown_type))
        self._slots.checks.append(types.type_name(operand.slot))
        return tree.AttributeType(path, operand)

    def _two_operands(self, call: FunctionCall) -> tree.Condition:
        """Compile a call of `contains` or `begins_with`."""
        first, second = self.operand(call.arguments[0]), self.operand(call.arguments[1])
        _check_distinct(call.name, first, second)
        if call.name == "contains":
            return tree.Contains(first, second)
        self._require(first, types.PREFIXED, call.name)
        self._require(second, types.PREFIXED, call.name)
        return tree.BeginsWith(first, second)

    def _path(self, function: str, term: Term) -> tree.Path:
        if isinstance(term, MissingLiteral):
            raise validation(_MISSING)
        if not isinstance(term, Attribute):
            raise validation(f"Operator or function requires a document path; operator or function: {function}")
        return checked(term.path)

    def _require(self, operand: tree.Operand, allowed: frozenset[str], function: str) -> None:
        """Require one of the allowed types of the operand, as far as that can be known without the item."""
        if isinstance(operand, tree.Value):
            self._slots.checks.append(types.operand_type(operand.slot, allowed, function))
        elif isinstance(operand, tree.Size) and "N" not in allowed:
            raise validation(types.wrong_operand(function, "N"))


def unsupported_operator(operator: str) -> Exception:
    """Return the error for arithmetic or LIKE in a condition."""
    return validation(f"Unsupported operator in Condition Expression. Operator: {operator}")


def checked(path: tree.Path) -> tree.Path:
    """Return the path after checking its depth. Raises MalformedError."""
    check_depth(path.steps)
    return path


def check_call(call: FunctionCall, operand_counts: Mapping[str, int]) -> None:
    """Raise ValidationException unless the function is one of `operand_counts` and has that many operands."""
    if call.name not in operand_counts:
        raise validation(f"Unrecognized function: {call.name} at {token_position(call.token)}")
    if len(call.arguments) != operand_counts[call.name]:
        raise wrong_count(call.name, len(call.arguments))


def wrong_count(function: str, count: int) -> Exception:
    """Return the error for an operator or function with the wrong number of operands."""
    return validation(
        "Incorrect number of operands for operator or function; "
        f"operator or function: {function}, number of operands: {count}"
    )


def _check_distinct(operator: str, first: tree.Operand, *others: tree.Operand) -> None:
    if isinstance(first, tree.Path) and first in others:
        raise validation(
            "The first operand must be distinct from the remaining operands for this operator or function; "
            f"operator: {operator}, first operand: {shown(first.steps)}"
        )
