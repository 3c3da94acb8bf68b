"""The queue between the HTTP parser and the gateway."""

from __future__ import annotations

import asyncio

import pytest

from trizone.router.http_messages import NO_REPLY, HttpRequest
from trizone.router.request_queue import BYTES_MAX, REQUESTS_MAX, RequestQueue


def _queued(bodies):
    answers, queue = [], RequestQueue(lambda request, respond: respond(request.body.decode()))
    for body in bodies:
        queue.add(HttpRequest(b"POST", b"/", {}, body), answers.append)
    return answers


async def test_requests_are_handled_in_order_in_the_next_iteration_even_if_one_fails():
    answers = _queued([b"a", b"\xff", b"c"])
    assert answers == []
    await asyncio.sleep(0)
    assert answers == ["a", NO_REPLY, "c"]


@pytest.mark.parametrize("bodies", [[b""] * REQUESTS_MAX, [bytes(BYTES_MAX // 2)] * 2])
async def test_a_full_queue_is_handled_at_once(bodies):
    answers = _queued([*bodies, b"next"])
    assert len(answers) == len(bodies)
    await asyncio.sleep(0)
    assert answers[len(bodies) :] == ["next"]
