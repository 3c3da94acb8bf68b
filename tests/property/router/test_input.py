"""Nothing that a client sends brings a router down or makes it answer 500."""

from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.fakes.gateway import HTTP_WORDS, gateway
from tests.support.fakes.router_http import Client, post
from tests.support.operations import TARGETS
from tests.support.tiers import examples
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.shapes.model import model

KNOWN = sorted(
    {
        name
        for service in model()["services"].values()
        for shape in service["shapes"].values()
        for name in shape.get("members", ())
    }
)

json_scalars = (
    st.none() | st.booleans() | st.integers(-(2**70), 2**70) | st.floats(allow_nan=False) | st.text(max_size=5)
)
json_values = st.recursive(
    json_scalars,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.sampled_from(KNOWN) | st.text(max_size=3), inner),
    max_leaves=20,
)
json_objects = st.dictionaries(st.sampled_from(KNOWN), json_values, max_size=8)


@given(st.lists(st.sampled_from(HTTP_WORDS) | st.binary(max_size=20), max_size=12), st.integers(1, 50))
@examples(400)
def test_any_bytes(words: list[bytes], piece: int) -> None:
    client = Client(handle=gateway().handle, headers_max=200, body_max=50)
    data = b"".join(words)
    for start in range(0, len(data), piece):
        if client.transport.closed:
            break
        client.send(data[start : start + piece])
    assert {answer.status for answer in client.answers()} <= {100, 200, 400, 404, 413}


@given(st.lists(st.binary(max_size=30), min_size=1, max_size=5), st.integers(1, 40))
@examples(200)
def test_requests_are_the_same_however_they_are_cut(bodies: list[bytes], piece: int) -> None:
    client = Client()
    data = b"".join(post(body) for body in bodies)
    for start in range(0, len(data), piece):
        client.send(data[start : start + piece])
    assert [received.body for received in client.received] == bodies
    assert len(client.answers()) == len(bodies)


def answered(target: bytes, body: bytes) -> HttpResponse:
    """The answer to a request with this body."""
    answers: list[HttpResponse] = []
    gateway().handle(HttpRequest(b"POST", b"/", {b"x-amz-target": target}, body), answers.append)
    (answer,) = answers
    return answer


@pytest.mark.rotating
@given(st.sampled_from(TARGETS), json_values)
@examples(400)
def test_any_json(target: bytes, body: Any) -> None:
    answer = answered(target, orjson.dumps(body, option=orjson.OPT_NON_STR_KEYS) if _fits(body) else b"{")
    assert answer.status in (200, 400)
    assert isinstance(orjson.loads(answer.body), dict)


@pytest.mark.rotating
@given(st.sampled_from(TARGETS), json_objects)
@examples(800)
def test_any_members(target: bytes, body: dict[str, Any]) -> None:
    answer = answered(target, orjson.dumps(body) if _fits(body) else b"{")
    assert answer.status in (200, 400)
    if answer.status == 400:
        error = orjson.loads(answer.body)
        assert error["__type"].endswith(("#ValidationException", "#SerializationException"))


@given(st.sampled_from(TARGETS), st.binary(max_size=40))
@examples(200)
def test_any_body(target: bytes, body: bytes) -> None:
    assert answered(target, body).status in (200, 400)


def _fits(value: Any) -> bool:
    """Whether orjson can write the value: its whole numbers have 64 bits, and its texts no lone surrogates."""
    try:
        orjson.dumps(value)
    except TypeError:
        return False
    return True
