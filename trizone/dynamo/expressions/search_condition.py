"""A SearchConditionExpression: equalities on top-level attributes of a vector index's search schema, joined by AND.

The texts for a comparator, an attribute outside the schema and a missing expression are DynamoDB's (AWS's fidelity
tests and agent toolkit). The others are ours, worded like those of key conditions.
"""

from collections.abc import Mapping, Sequence

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions.tree import And, Between, Compare, Condition, In, Path, Value
from trizone.dynamo.item import value_size
from trizone.dynamo.keys import HASH_KEY_SIZE_MAX, empty_key, hash_key_too_large
from trizone.dynamo.table import Index, ScalarType
from trizone.dynamo.values import AttributeValue, Item


def search_slots(tree: Condition) -> dict[str, int]:
    """Return for each attribute the *slot* of its value, an index into the request's values.

    Raises a ValidationException if the condition is invalid for any index.
    """
    found: dict[str, int] = {}
    waiting = [tree]
    while waiting:
        match waiting.pop():
            case And(left, right):
                waiting += [right, left]
            case Compare("=", Path(steps), Value(slot)) | Compare("=", Value(slot), Path(steps)):
                if len(steps) > 1:
                    raise _refused("SearchConditionExpressions cannot have conditions on nested attributes")
                if steps[0] in found:
                    raise _refused("SearchConditionExpressions must only contain one condition per attribute")
                found[str(steps[0])] = slot
            case Compare("="):
                raise _refused("Each condition must compare one attribute with one value")
            case Compare() | Between() | In():
                raise _refused("Invalid comparator used in SearchConditionExpression")
            case _:
                raise _refused("Invalid operator used in SearchConditionExpression")
    return found


def resolve_search_condition(
    tree: Condition | None, values: Sequence[AttributeValue], index: Index, types: Mapping[str, ScalarType]
) -> Item:
    """Return the values that a result must have. Raises a ValidationException unless they fit the index.

    The search schema (`index.defined_attributes`) has filter attributes, which a search may omit, and possibly a
    partition key (`index.keys.hash`), which it must give.
    """
    if tree is None:
        if index.keys.hash:
            raise validation("SearchConditionExpression must be provided when SearchSchema has a HASH key")
        return {}
    wanted = {name: values[slot] for name, slot in search_slots(tree).items()}
    for name in wanted:
        if name not in index.defined_attributes:
            raise validation(
                "SearchConditionExpression must not contain any attributes that is not in SearchSchema. "
                f"Invalid attribute: {name}"
            )
    if any(types[name] not in value for name, value in wanted.items()):
        raise validation(
            "One or more parameter values were invalid: Condition parameter type does not match schema type"
        )
    for name in index.keys.hash:
        if name not in wanted:
            raise validation(f"SearchConditionExpression missed the HASH key of SearchSchema: {name}")
        if not wanted[name][types[name]]:
            raise empty_key(name, types[name], index.name)
        if value_size(wanted[name]) > HASH_KEY_SIZE_MAX:
            raise hash_key_too_large()
    return wanted


def _refused(text: str) -> ApiError:
    return validation(f"Invalid SearchConditionExpression: {text}")
