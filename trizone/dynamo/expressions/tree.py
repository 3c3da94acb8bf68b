"""The one tree behind every expression and every legacy parameter, resolved and ready to evaluate.

Names are already substituted. Values are *slots*: indexes into the request's list of attribute values, so that a tree
can be cached by text and names while its values change with each request. Trees are immutable, and travel from router
to storage node as msgpack (`encode`, `decode_condition`, `decode_update`, `decode_projection`).
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Literal

import msgspec

from trizone.dynamo.sized_cache import cached_by_size

CACHE_BYTES_MAX = 16 << 20
"""The memory for each cache of what is derived from encoded trees."""

# Upper estimates of an entry's memory. Six encoded bytes can make a path, with its tuple and its name.
_ENTRY_BYTES = 512
_BYTES_PER_ENCODED_BYTE = 48


class Node(msgspec.Struct, frozen=True, array_like=True, tag=True, tag_field="node"):
    """Base of every tree node; `array_like` and the tag keep the encoding short."""


# --- operands ---


class Path(Node, tag="p", frozen=True):
    """A document path: attribute names and list indexes, the first always a name."""

    steps: tuple[str | int, ...]


class Value(Node, tag="v", frozen=True):
    """The attribute value in this slot of the request's values."""

    slot: int


class Size(Node, tag="s", frozen=True):
    """`size(path)`; DynamoDB takes the size of a value as well."""

    path: Path | Value


class IfNotExists(Node, tag="ine", frozen=True):
    """`if_not_exists(path, operand)`."""

    path: Path
    otherwise: Operand


class ListAppend(Node, tag="la", frozen=True):
    """`list_append(first, second)`."""

    first: Operand
    second: Operand


class Arithmetic(Node, tag="ar", frozen=True):
    """`left + right` or `left - right`."""

    operator: Literal["+", "-"]
    left: Operand
    right: Operand


type Operand = Path | Value | Size | IfNotExists | ListAppend | Arithmetic


# --- conditions (also filters) ---


class And(Node, tag="and", frozen=True):
    left: Condition
    right: Condition


class Or(Node, tag="or", frozen=True):
    left: Condition
    right: Condition


class Not(Node, tag="not", frozen=True):
    condition: Condition


class Compare(Node, tag="cmp", frozen=True):
    operator: Literal["=", "<>", "<", "<=", ">", ">="]
    left: Operand
    right: Operand


class Between(Node, tag="btw", frozen=True):
    operand: Operand
    low: Operand
    high: Operand


class In(Node, tag="in", frozen=True):
    operand: Operand
    choices: tuple[Operand, ...]


class AttributeExists(Node, tag="ex", frozen=True):
    path: Path


class AttributeNotExists(Node, tag="nex", frozen=True):
    path: Path


class AttributeType(Node, tag="ty", frozen=True):
    operand: Operand
    type: Operand


class BeginsWith(Node, tag="bw", frozen=True):
    operand: Operand
    prefix: Operand


class Contains(Node, tag="ct", frozen=True):
    operand: Operand
    member: Operand


type Condition = (
    And
    | Or
    | Not
    | Compare
    | Between
    | In
    | AttributeExists
    | AttributeNotExists
    | AttributeType
    | BeginsWith
    | Contains
)


# --- updates ---


class Set(Node, tag="set", frozen=True):
    path: Path
    operand: Operand


class Remove(Node, tag="rem", frozen=True):
    path: Path


class Add(Node, tag="add", frozen=True):
    """`ADD path :value`: to a number or to a set; where `legacy` (AttributeUpdates), also to the end of a list."""

    path: Path
    value: Value
    legacy: bool = False


class DeleteFrom(Node, tag="del", frozen=True):
    """`DELETE path :set`: takes members out of a set; `legacy` (AttributeUpdates) only changes the text of an error."""

    path: Path
    value: Value
    legacy: bool = False


type Action = Set | Remove | Add | DeleteFrom
type Update = tuple[Action, ...]
type Projection = tuple[Path, ...]

_encoder = msgspec.msgpack.Encoder()
_condition_decoder = msgspec.msgpack.Decoder(Condition)
_update_decoder = msgspec.msgpack.Decoder(Update)
_projection_decoder = msgspec.msgpack.Decoder(Projection)


def encode(tree: Condition | Update | Projection) -> bytes:
    """The tree as msgpack."""
    return _encoder.encode(tree)


def cached_by_tree[Result](function: Callable[[bytes], Result]) -> Callable[[bytes], Result]:
    """Cache a function of an encoded tree, as a table's requests repeat a few trees."""
    return cached_by_size(function, lambda data: _ENTRY_BYTES + _BYTES_PER_ENCODED_BYTE * len(data), CACHE_BYTES_MAX)


@cached_by_tree
def decode_condition(data: bytes) -> Condition:
    """The condition that `encode` wrote."""
    return _condition_decoder.decode(data)


@cached_by_tree
def decode_update(data: bytes) -> Update:
    """The update that `encode` wrote."""
    return _update_decoder.decode(data)


def decode_projection(data: bytes) -> Projection:
    """The projection that `encode` wrote."""
    return _projection_decoder.decode(data)


def balanced[Term](join: Callable[[Term, Term], Term], terms: Sequence[Term]) -> Term:
    """Join one or more terms into a balanced tree, in which they keep their order of evaluation."""
    if len(terms) == 1:
        return terms[0]
    middle = len(terms) // 2
    return join(balanced(join, terms[:middle]), balanced(join, terms[middle:]))


def parts_of(condition: Condition | None, kind: type[And | Or]) -> Iterator[Condition]:
    """Yield the conditions that AND or OR joins, in the order written."""
    waiting = [] if condition is None else [condition]
    while waiting:
        node = waiting.pop()
        if isinstance(node, kind):
            waiting += [node.right, node.left]
        else:
            yield node


def attributes_of(*trees: object) -> set[str]:
    """The attributes that the paths in these trees, and in tuples of trees, begin with."""
    return {str(node.steps[0]) for node in leaves_of(*trees) if isinstance(node, Path)}


def leaves_of(*trees: object) -> list[Path | Value]:
    """The paths and values in these trees, and in tuples of trees, from the last to the first."""
    found: list[Path | Value] = []
    waiting: list[object] = list(trees)
    while waiting:
        node = waiting.pop()
        if isinstance(node, Path | Value):
            found.append(node)
        elif isinstance(node, Node):
            waiting += [getattr(node, name) for name in node.__struct_fields__]
        elif isinstance(node, tuple):
            waiting += node
    return found
