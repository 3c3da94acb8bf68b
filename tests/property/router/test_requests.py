"""Requests that are almost right, to every operation that is built: answered with an error of DynamoDB, never 500."""

import asyncio
from functools import cache
from typing import Any

import orjson
from hypothesis import example, given
from hypothesis import strategies as st

from tests.support.fakes.gateway import NoNodes, Unchangeable, gateway_of
from tests.support.fakes.router_plans import TABLES
from tests.support.operations import BUILT
from tests.support.tiers import examples
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.shapes.model import model

SERVICES = model()["services"]
# Where both services name a shape alike, DynamoDB's is as good: requests only have to be almost right.
SHAPES = {name: shape for service in reversed(SERVICES.values()) for name, shape in service["shapes"].items()}
INPUTS = {operation: shape for service in SERVICES.values() for operation, shape in service["operations"].items()}
TARGETS = {operation: name for name, service in SERVICES.items() for operation in service["operations"]}
NAMES = [*(table.name for table in TABLES), "missing", "ab", "arn:aws:dynamodb:us-east-1:000000000000:table/hash"]
ATTRIBUTES = ["pk", "sk", "a", "#a", ":v"]
EXPRESSIONS = [
    "pk = :v",
    "#a = :v",
    "SET a = :v",
    "REMOVE a",
    "a",
    "a[0].b",
    "attribute_exists(a)",
    "((",
    "size(a) > :v",
]
TEXTS = st.sampled_from([*NAMES, *ATTRIBUTES, *EXPRESSIONS, "", "1", "-1e3"])

scalars = st.one_of(
    st.builds(lambda text: {"S": text}, TEXTS),
    st.builds(lambda text: {"N": text}, st.sampled_from(["1", "-1e3", "", "x", "1e400", "9" * 40])),
    st.builds(lambda text: {"B": text}, st.sampled_from(["YQ==", "", "@@", "YQ"])),
    st.sampled_from(
        [{"BOOL": True}, {"BOOL": 1}, {"NULL": True}, {"NULL": False}, {}, {"S": 1}, {"X": "y"}, {"S": "a", "N": "1"}]
    ),
    st.sampled_from(
        [{"SS": ["a", "a"]}, {"SS": []}, {"NS": ["1", "1.0"]}, {"BS": ["YQ=="]}, {"L": [None]}, {"M": {"a": None}}]
    ),
)
attribute_values = st.recursive(
    scalars,
    lambda inner: (
        st.builds(lambda items: {"L": items}, st.lists(inner, max_size=2))
        | st.builds(lambda items: {"M": items}, st.dictionaries(st.sampled_from(ATTRIBUTES), inner, max_size=2))
    ),
    max_leaves=4,
)

keys = st.sampled_from([{"pk": {"S": "p"}, "sk": {"S": "s"}}, {"pk": {"S": "p"}}, {"pk": {"S": "p"}, "sk": {"N": "1"}}])
items = st.builds(lambda key, rest: {**rest, **key}, keys, st.dictionaries(st.sampled_from("abc"), attribute_values))

# Members that are of no use unless they fit each other.
KNOWN: dict[str, st.SearchStrategy[Any]] = {
    "Key": keys | items,
    "Item": items | keys,
    "ExclusiveStartKey": keys | items,
    "Keys": st.lists(keys, min_size=1, max_size=3),
    "TableName": st.sampled_from(NAMES),
    "KeyConditionExpression": st.sampled_from(
        ["pk = :v", "#a = :v AND sk > :w", "pk = :v AND begins_with(sk, :w)", "x"]
    ),
    "ExpressionAttributeNames": st.sampled_from([{"#a": "pk"}, {"#a": "a"}, {}]),
    "ExpressionAttributeValues": st.fixed_dictionaries({":v": scalars}, optional={":w": attribute_values}),
}


@cache
def values_of(name: str) -> st.SearchStrategy[Any]:
    """Values of a shape, most of them of its type."""
    shape = SHAPES[name]
    match shape["type"]:
        case "string":
            return st.sampled_from(shape["enum"]) if "enum" in shape else TEXTS
        case "integer" | "long":
            return st.integers(-1, 3) | st.sampled_from([10**12, 10**13])
        case "boolean":
            return st.booleans()
        case "list":
            return st.lists(values_of(shape["member"]), max_size=3)
        case "map":
            return st.dictionaries(st.sampled_from([*NAMES, *ATTRIBUTES]), values_of(shape["value"]), max_size=3)
        case "structure" if name == "AttributeValue":
            return attribute_values
        case "structure":
            return bodies_of(name)
    return st.none()


def bodies_of(name: str) -> st.SearchStrategy[Any]:
    """Structures with the members that are required, and a few of the others."""
    shape = SHAPES[name]
    members = {
        member: KNOWN[member] if member in KNOWN else values_of(value) for member, value in shape["members"].items()
    }
    required = {member: members.pop(member) for member in shape.get("required", ())}
    if not members:
        return st.fixed_dictionaries(required)
    few = st.lists(st.sampled_from(sorted(members)), max_size=3, unique=True)
    return few.flatmap(
        lambda chosen: st.fixed_dictionaries({**required, **{member: members[member] for member in chosen}})
    )


async def answered(operation: str, body: Any, empty: bool) -> HttpResponse:
    """The answer to a request."""
    gateway = gateway_of(catalog=Unchangeable(), executor=NoNodes(empty))
    answer: asyncio.Future[HttpResponse] = asyncio.get_running_loop().create_future()
    headers = {b"x-amz-target": f"{TARGETS[operation]}.{operation}".encode()}
    gateway.handle(HttpRequest(b"POST", b"/", headers, orjson.dumps(body)), answer.set_result)
    return await asyncio.wait_for(answer, 5)


requests = st.sampled_from(BUILT).flatmap(lambda operation: st.tuples(st.just(operation), bodies_of(INPUTS[operation])))


@given(requests, st.booleans())
@example(("UntagResource", {"ResourceArn": NAMES[-1], "TagKeys": ["a"]}), True)
@examples(600)
def test_almost_right_requests(request: tuple[str, Any], empty: bool) -> None:
    answer = asyncio.run(answered(*request, empty))
    assert answer.status in (200, 400, 503), answer.body
    if answer.status == 200 and request[0] in ("TagResource", "UntagResource"):
        assert answer.body == b""
    else:
        assert isinstance(orjson.loads(answer.body), dict)
