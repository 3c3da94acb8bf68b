"""`trizone up --ephemeral` hands a write to the operating system of two nodes before its reply, and syncs nothing."""

import json
import time
from pathlib import Path

import pytest

from tests.chaos.harness.system_calls import Tracer, sent_at
from tests.support.endpoint import connect
from tests.support.launching import finished, running

KEYS = [f"traced-put-number-{number}-of-many" for number in range(6)]


def use_a_table(endpoint: str) -> dict[str, float]:
    """When each put was sent (wall clock), by its key."""
    client, sent = connect(endpoint), {}
    client.create_table(
        TableName="things",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    for key in KEYS:
        sent[key] = time.time()
        client.put_item(TableName="things", Item={"id": {"S": key}})
    client.delete_table(TableName="things")
    return sent


@pytest.mark.extended
async def test_two_logs_are_written_before_the_reply_and_nothing_is_synced(tmp_path: Path) -> None:
    with running("--port", "0", "--ephemeral") as up:
        endpoint = up.endpoint()
        status = json.loads(finished("status", "--json", "--port", endpoint.rpartition(":")[2]).stdout)
        tracers = {each["name"]: Tracer(each["pid"], tmp_path / each["name"]) for each in status["processes"]}
        try:
            if refusal := next(filter(None, [await tracer.attach() for tracer in tracers.values()]), ""):
                pytest.skip(f"strace cannot attach: {refusal}")
            sent = use_a_table(endpoint)
        finally:
            calls = {name: await tracer.detach() for name, tracer in tracers.items()}
    assert len(calls) == 5
    assert not {name for name, made in calls.items() for call in made if call.name.endswith("sync")}
    for key, at in sent.items():
        replied = sent_at(calls["router-1"], "HTTP/1.1 200", at)
        logged = {
            name
            for name, made in calls.items()
            for call in made
            if call.name == "pwrite64" and key in call.arguments and call.ended <= replied
        }
        assert len(logged) >= 2, f"{key} was answered when only {logged} had written it"
