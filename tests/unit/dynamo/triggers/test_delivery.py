"""Retries, bisecting, partial batch responses and record age, as Lambda's guide describes them."""

import orjson
import pytest

from trizone.dynamo.triggers.batches import NotCalled, Raised, Record, Returned, batches, first_failure
from trizone.dynamo.triggers.delivery import Delivery
from trizone.dynamo.triggers.mappings import EventSourceMapping


def records(names, size=0):
    return [Record.of(name, 1_000 * at, name.encode(), {"v": "x" * size}) for at, name in enumerate(names)]


def partial_response(*names):
    return Returned(orjson.dumps({"batchItemFailures": [{"itemIdentifier": name} for name in names]}))


def raises_on(poison):
    return lambda names: Raised("bad") if set(poison) & set(names) else Returned()


def reports(poison):
    return lambda names: partial_response(*(name for name in names if name in poison))


def transcript(names, function, now_ms=0, **options):
    """The batches in order, with what was given up in brackets."""
    delivery, steps = Delivery(EventSourceMapping("u", "s", "f", **options), "shard", records(names)), []
    while not delivery.is_over and len(steps) < 12:
        if (failure := delivery.expire(now_ms)) is None:
            steps.append("".join(record.sequence for record in delivery.records))
            failure = delivery.after(function(steps[-1]), now_ms)
        if failure is not None:
            steps.append(f"[{failure.first_sequence}-{failure.last_sequence} {failure.attempts}]")
    return " ".join(steps)


@pytest.mark.parametrize(
    ("function", "options", "calls"),
    [
        (raises_on(""), {"batch_size": 3}, "abc d"),
        (raises_on("b"), {}, " ".join(["abcd"] * 12)),
        (raises_on("b"), {"retries_max": 0, "batch_size": 2}, "ab [a-b 1] cd"),
        (raises_on("b"), {"retries_max": 2}, "abcd abcd abcd [a-d 3]"),
        (raises_on("b"), {"retries_max": 1, "bisect": True}, "abcd ab a b b [b-b 2] cd"),
        (reports("c"), {}, "abcd"),
        (reports("dc"), {"retries_max": 1, "reports_item_failures": True}, "abcd cd [c-d 2]"),
        (reports("c"), {"retries_max": 0, "reports_item_failures": True, "bisect": True}, "abcd cd c [c-c 1] d"),
        (lambda _: NotCalled("down"), {"retries_max": 0, "bisect": True}, " ".join(["abcd"] * 12)),
        (raises_on(""), {"record_age_max_s": 60, "now_ms": 61_500}, "[a-b 0] cd"),
    ],
)
def test_calls_and_failures(function, options, calls):
    assert transcript("abcd", function, **options) == calls


@pytest.mark.parametrize(
    ("payload", "index"),
    [
        *((each, None) for each in (b"", b"null", b"{}", b'{"batchItemFailures":[]}', b'{"batchItemFailures":null}')),
        *((each, None) for each in (b"[]", b" [ ]\n", b'""', b'{"statusCode":500}')),
        *((each, 0) for each in (b'[{"itemIdentifier":"c"}]', b'"done"', b"false", b"0")),
        (partial_response("c", "b").payload, 1),
        *((partial_response("c", each).payload, 0) for each in ("", None, "z", 5, [])),
        (b'{"batchItemFailures":[{"itemId":"c"}]}', 0),
        (b'{"batchItemFailures":{}}', 0),
        (b"{", 0),
    ],
)
def test_a_response_that_is_not_understood_fails_the_whole_batch(payload, index):
    assert first_failure(payload, records("abc")) == index


@pytest.mark.parametrize(
    ("outcome", "kind", "text"), [(Raised("bad"), "Unhandled", "bad"), (Returned(b'"done"'), None, 'on: "done"')]
)
def test_a_failure_record_tells_an_error_from_a_response(outcome, kind, text):
    mapping = EventSourceMapping("u", "s", "f", retries_max=0, reports_item_failures=True)
    shown = Delivery(mapping, "shard", records("a")).after(outcome, 0).shown(mapping)
    assert shown["responseContext"]["functionError"] == kind
    assert shown["error"].endswith(text)


def test_a_batch_is_cut_before_it_passes_six_megabytes():
    assert [len(batch) for batch in batches(records("abcdefgh", 800_000), 100)] == [7, 1]


def test_the_pause_grows_up_to_a_bound():
    delivery, pauses = Delivery(EventSourceMapping("u", "s", "f"), "shard", records("a")), []
    for _ in range(10):
        delivery.after(Raised("bad"), 0)
        pauses.append(delivery.pause_s)
    assert (pauses[:3], pauses[-2:]) == ([0.05, 0.1, 0.2], [5, 5])
