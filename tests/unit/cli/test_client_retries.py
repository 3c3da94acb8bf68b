"""Which errors the client of the commands tries again."""

from contextlib import suppress

import pytest

from trizone.client.router_client import RouterClient
from trizone.client.target import parse_endpoint
from trizone.dynamo.errors import MAY_REPEAT, OUTCOME_UNKNOWN, ApiError, replicated_write_conflict, unavailable


@pytest.mark.parametrize(
    ("operation", "error", "tries"),
    [
        ("UpdateItem", replicated_write_conflict(), 2),
        ("UpdateItem", unavailable(OUTCOME_UNKNOWN), 2),
        ("UpdateItem", unavailable(MAY_REPEAT), 1),
        ("PutItem", unavailable(MAY_REPEAT), 2),
    ],
)
def test_a_write_is_sent_again_unless_that_could_change_its_item_twice(operation, error, tries, monkeypatch):
    client, sent = RouterClient(parse_endpoint("http://127.0.0.1:1")), []

    def fail_once(*request):
        sent.append(request)
        if len(sent) == 1:
            raise error
        return b"{}"

    monkeypatch.setattr(client, "_try", fail_once)
    with suppress(ApiError):
        client.call(operation)
    assert len(sent) == tries
