"""`trizone support-bundle` with only an endpoint: a cluster in one process, and servers that hang or talk nonsense."""

import socket
import threading
import time
import urllib.error
import urllib.request
from contextlib import contextmanager, suppress

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.integration.operator_tools.support_bundle.bundles import Bundle, collected
from tests.support.launching import called, finished
from trizone.cluster.process_report import PATH, RELAY_PATH, VERSION
from trizone.toolkit.client import router_client


@contextmanager
def server(respond):
    """An endpoint that calls `respond(connection, ended)` for each request."""
    ended = threading.Event()

    def serve(connection):
        with connection, suppress(OSError):
            connection.recv(1 << 16)
            respond(connection, ended)

    def accept():
        with suppress(OSError):
            while True:
                threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        finally:
            ended.set()
            with suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)


def drip(connection, ended):
    """Never finish the answer, and never let the client's socket time out."""
    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
    while not ended.wait(0.05):
        connection.sendall(b" ")


def test_a_cluster_in_one_process_gives_all_but_metrics(trizone, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    done = called("support-bundle", trizone)
    (path,) = tmp_path.glob("trizone-support-*.tar.gz")
    assert (done.returncode, done.stdout) == (0, f"Wrote {path.name}; 1 of 1 processes answered.\n")
    bundle = Bundle(path)
    assert [part for _, part in bundle.missing] == ["metrics"]
    assert [each["version"] for each in bundle.processes.values()] == [VERSION]
    assert [each["role"] for each in bundle.json("us-east-1/status.json")["processes"]].count("storagenode") == 3


def test_audit_records_come_without_their_access_keys(trizone, tmp_path):
    keys = {"aws_access_key_id": "swapped-secret", "aws_secret_access_key": "key"}
    with pytest.raises(ClientError):
        boto3.client("dynamodb", "us-east-1", endpoint_url=trizone, **keys).delete_table(TableName="never-made")
    bundle = collected(tmp_path, trizone)
    (records,) = bundle.json("us-east-1/audit.json").values()
    assert ("DeleteTable", "never-made") in {(each["operation"], each["resource"]) for each in records}
    assert not bundle.reveals("swapped-secret")


def test_a_router_calls_no_stranger_and_tells_no_web_page(trizone):
    with socket.create_server(("127.0.0.1", 0)) as stranger:
        relayed = f"{trizone}{RELAY_PATH}127.0.0.1%3A{stranger.getsockname()[1]}"
        from_page = urllib.request.Request(trizone + PATH, headers={"Origin": "http://localhost:3000"})
        for request, refusal in ((relayed, b"knows no process"), (from_page, b"Web pages cannot read settings")):
            with pytest.raises(urllib.error.HTTPError) as refused:
                urllib.request.urlopen(request, timeout=10)
            with refused.value as response:
                assert refusal in response.read()


def test_a_server_that_talks_nonsense_is_named_in_the_file(tmp_path):
    with server(lambda connection, _: connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n[]")) as endpoint:
        bundle = collected(tmp_path, endpoint, code=1)
    assert "is not a Trizone router" in bundle.missing["cluster", "status and events"]


@pytest.mark.extended
def test_the_command_ends_although_an_answer_never_does(tmp_path):
    with server(drip) as endpoint:
        started = time.monotonic()
        bundle = collected(tmp_path, endpoint, "--timeout", "1", code=1, run=finished)
        assert time.monotonic() - started < router_client.TIMEOUT_S  # that timeout would end it too
    assert bundle.missing["cluster", "status and events"] == "It did not answer within 0.5 s."
