"""The blocking client's retries, checksums, pages and batches, against a scripted server on loopback."""

import gzip
import json
import threading
import zlib
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from trizone.dynamo.errors import ApiError
from trizone.dynamo.reasons import REASON_HEADER, Reason
from trizone.errors import UnreachableError
from trizone.toolkit.client.dynamo_client import DynamoClient
from trizone.toolkit.client.endpoint_client import EndpointClient
from trizone.toolkit.client.router_client import RouterClient, client_error
from trizone.toolkit.client.target import parse_endpoint

UNSIGNED = {"AWS_ACCESS_KEY_ID": ""}


class Scripted(BaseHTTPRequestHandler):
    """Sends the server's `responses` in turn, and repeats the last."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.requests.append((self.headers, json.loads(body or b"{}")))
        status, content, headers = self.server.responses[: len(self.server.requests)][-1]
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_PUT = do_POST  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Scripted) as server:
        server.requests, server.endpoint = [], parse_endpoint(f"http://127.0.0.1:{server.server_port}")
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def client(server, monkeypatch):
    monkeypatch.setattr(DynamoClient, "pause", lambda *_: None)
    with closing(RouterClient(server.endpoint, UNSIGNED)) as client:
        yield client


def response(members, status=200, reason=""):
    content = json.dumps(members).encode()
    return status, content, {"x-amz-crc32": zlib.crc32(content), REASON_HEADER: reason}


def unavailable(reason="", message="Any text."):
    return response({"__type": "x#ServiceUnavailable", "message": message}, 503, reason)


def corrupted(members, status=200):
    status, content, headers = response(members, status)
    return status, content.replace(b"1", b"7"), headers


@pytest.mark.parametrize(
    ("operation", "error", "tries"),
    [
        ("UpdateItem", response({"__type": "ReplicatedWriteConflictException"}, 409), 2),
        ("UpdateItem", unavailable(), 2),
        ("UpdateItem", unavailable(Reason.MAY_REPEAT), 1),
        ("PutItem", unavailable(Reason.MAY_REPEAT), 2),
    ],
)
def test_a_write_is_sent_again_unless_that_could_change_its_item_twice(operation, error, tries, server, client):
    server.responses = [error, response({})]
    with suppress(ApiError):
        client.call(operation)
    assert len(server.requests) == tries


def test_a_job_repeats_its_guarded_write_with_fresh_credentials(server):
    server.responses, keys = [unavailable(Reason.MAY_REPEAT), response({})], iter(("first", "second"))

    def identity():
        return {"AWS_ACCESS_KEY_ID": next(keys), "AWS_SECRET_ACCESS_KEY": "any"}

    advice = {"signing_advice": "", "throttling_advice": "", "on_progress": print}
    with closing(EndpointClient(server.endpoint, identity, ["UpdateItem"], lambda _: None, **advice)) as client:
        client.call("UpdateItem")
    assert "Credential=second/" in server.requests[1][0]["authorization"]


@pytest.mark.parametrize("content", [unavailable()[1], b"<ErrorResponse><Error><Code>X</Code></Error></ErrorResponse>"])
def test_the_reason_reaches_the_caller(content, server, client):
    server.responses = [(400, content, {REASON_HEADER: "busy"})]
    with pytest.raises(ApiError) as raised:
        client.send_form("cloudformation", b"")
    assert client_error(raised.value).reason is Reason.BUSY


@pytest.mark.parametrize("first", [corrupted({"Count": 1}), corrupted({"__type": "Error1"}, 400)])
def test_a_corrupted_response_is_retried_under_the_same_invocation_id(first, server, client):
    server.responses = [first, response({"Count": 1})]
    assert client.call("UpdateItem") == {"Count": 1}
    one, other = (headers["amz-sdk-invocation-id"] for headers, _ in server.requests)
    assert one == other


def test_lasting_corruption_is_reported(server, client):
    server.responses = [corrupted({"Count": 1})]
    with pytest.raises(ApiError, match="CRC32"):
        client.call("Scan")
    assert len(server.requests) == client.failures_max


def test_a_command_with_a_corrupted_response_is_not_repeated(server, client):
    server.responses = [corrupted(1)]
    with pytest.raises(UnreachableError, match="Check whether it took effect"):
        client.ask(int, "PUT", "/any")
    assert len(server.requests) == 1


def test_a_body_compressed_unasked_is_refused_and_not_taken_for_corruption(server, client):
    content = gzip.compress(b"{}")
    server.responses = [(200, content, {"x-amz-crc32": zlib.crc32(content), "content-encoding": "gzip"})]
    with pytest.raises(ApiError, match="does not answer as DynamoDB does"):
        client.call("Scan")
    assert [headers["accept-encoding"] for headers, _ in server.requests] == ["identity"]


def test_a_page_that_repeats_its_cursor_ends_the_listing(server, client):
    server.responses = [response({"NextToken": "a"})]
    with pytest.raises(ApiError, match="same page"):
        list(client.pages("ListTagsOfResource", "NextToken", {}))
    assert [request for _, request in server.requests] == [{}, {"NextToken": "a"}]


def test_only_an_interactive_client_gives_up_on_unprocessed_items(server, client):
    server.responses = [*[response({"UnprocessedItems": {"t": [2]}})] * 20, response({})]
    interactive = DynamoClient(server.endpoint, UNSIGNED, interactive=True)
    with closing(interactive), pytest.raises(ApiError, match="1 item stayed unprocessed"):
        interactive.write_all({"t": [1, 2]})
    assert [request["RequestItems"]["t"] for _, request in server.requests] == [[1, 2], *[[2]] * 7]
    client.write_all({"t": [2]})
    assert len(server.requests) == 21
