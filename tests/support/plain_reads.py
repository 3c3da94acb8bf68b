"""What filters and projections mean, written plainly for one decoded item, and sharing no code with the product."""

import operator
from base64 import b64decode
from decimal import Decimal

from trizone.dynamo.expressions import tree

ORDERS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
SCALARS = {"S": str, "N": Decimal, "B": b64decode}


def at(item, steps):
    """Return the value at a path, or None."""
    value = {"M": item}
    for step in steps:
        members = value.get("M", {}) if isinstance(step, str) else dict(enumerate(value.get("L", [])))
        value = members.get(step, {})
    return value or None


def projected(item, paths):
    """Return the parts of an item that lie on the paths."""
    return _kept({"M": item}, [path.steps for path in paths]).get("M", {})


def _kept(value, paths):
    if () in paths:
        return value
    members = value.get("M") or dict(enumerate(value.get("L", [])))
    parts = {step: _kept(each, [path[1:] for path in paths if path[0] == step]) for step, each in members.items()}
    parts = {step: part for step, part in parts.items() if part}
    if not parts:
        return {}
    return {"M": parts} if "M" in value else {"L": list(parts.values())}


def passes(node, item, values):
    """Return whether a filter holds."""
    match node:
        case tree.And(left, right):
            return passes(left, item, values) and passes(right, item, values)
        case tree.Or(left, right):
            return passes(left, item, values) or passes(right, item, values)
        case tree.Not(condition):
            return not passes(condition, item, values)
        case tree.Compare("<>", left, right):
            return not passes(tree.Compare("=", left, right), item, values)
        case tree.Between(value, low, high):
            return passes(tree.And(tree.Compare(">=", value, low), tree.Compare("<=", value, high)), item, values)
        case tree.In(value, choices):
            return any(passes(tree.Compare("=", value, each), item, values) for each in choices)
        case tree.AttributeExists(path) | tree.AttributeNotExists(path):
            return (at(item, path.steps) is None) == isinstance(node, tree.AttributeNotExists)
    left, right = (_operand(getattr(node, name), item, values) for name in node.__struct_fields__[-2:])
    return left is not None and right is not None and _relates(node, left, right)


def _relates(node, left, right):
    (kind,), (right_kind,) = left, right
    if isinstance(node, tree.AttributeType):
        return right == {"S": kind}
    if isinstance(node, tree.Compare) and node.operator == "=":
        return left == right
    if isinstance(node, tree.Contains) and kind in ("L", "SS", "NS", "BS"):
        return right in [each if kind == "L" else {kind[0]: each} for each in left[kind]]
    if kind != right_kind or kind not in SCALARS:
        return False
    first, second = SCALARS[kind](left[kind]), SCALARS[kind](right[kind])
    if isinstance(node, tree.Compare):
        return ORDERS[node.operator](first, second)
    return kind != "N" and (second in first if isinstance(node, tree.Contains) else first.startswith(second))


def _operand(operand, item, values):
    if isinstance(operand, tree.Value):
        return values[operand.slot]
    if isinstance(operand, tree.Path):
        return at(item, operand.steps)
    ((kind, content),) = (_operand(operand.path, item, values) or {"NULL": True}).items()
    if kind in ("N", "BOOL", "NULL"):
        return None
    if kind == "S":
        return {"N": str(len(content.encode("utf-16-le")) // 2)}
    return {"N": str(len(b64decode(content) if kind == "B" else content))}
