"""Exports and imports in buckets with common restrictions. A bucket's name selects one, in a mock of S3 on loopback."""

from __future__ import annotations

import threading
from collections import defaultdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

import pytest

from tests.integration.test_transfers import ended, lines, new_table, start_import
from trizone import Cluster
from trizone.cluster.clock import SystemClock
from trizone.cluster.objects.storage import ConfiguredStorage
from trizone.cluster.random_source import SeededRandom
from trizone.cluster.settings import Settings
from trizone.router.formats.manifests import FILES, Export, data_files
from trizone.router.jobs.table_scan import RecordPage
from trizone.router.transfers.export_writer import ExportState, ExportWriter

BUCKETS: dict[str, dict[str, bytes]] = defaultdict(dict)
FORBIDDEN = {"write-only": ("GET", "DELETE"), "no-delete": ("DELETE",)}


class S3(BaseHTTPRequestHandler):
    def answer(self) -> tuple[int, bytes]:
        url = urlsplit(self.path)
        name, _, key = unquote(url.path[1:]).partition("/")
        objects, body = BUCKETS[name], self.rfile.read(int(self.headers.get("content-length", 0)))
        if name == "other-region":
            return 301, b"<Error><Code>PermanentRedirect</Code></Error>"
        if name == "other-signature":
            return 400, b"<Error><Code>AuthorizationHeaderMalformed</Code></Error>"
        if self.command in FORBIDDEN.get(name, ()):
            return 403, b"<Error><Code>AccessDenied</Code></Error>"
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b""
        if self.command == "PUT":
            if name == "object-lock" and "x-amz-checksum-sha256" not in self.headers:
                return 400, b"<Error><Code>InvalidRequest</Code></Error>"
            objects[key] = body
            return 200, b""
        if not key:
            return 200, listing(objects, **dict(parse_qsl(url.query))).encode()
        return (206 if "range" in self.headers else 200, objects[key]) if key in objects else (404, b"")

    def respond(self) -> None:
        code, body = self.answer()
        self.send_response(code)
        self.send_header("ETag", '"1"')
        self.send_header("Content-Length", str(len(body)))
        if code == 206:
            self.send_header("Content-Range", f"bytes 0-{len(body) - 1}/{len(body)}")
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = respond  # noqa: N815


def listing(objects: dict[str, bytes], prefix: str = "", delimiter: str = "", **_: str) -> str:
    files, folders = [], set()
    for key in sorted(key for key in objects if key.startswith(prefix)):
        if delimiter and (end := key.find(delimiter, len(prefix))) >= 0:
            folders.add(f"<CommonPrefixes><Prefix>{key[: end + 1]}</Prefix></CommonPrefixes>")
        else:
            size, time = len(objects[key]), "<LastModified>2026-01-01T00:00:00Z</LastModified>"
            files.append(f"<Contents><Key>{key}</Key><Size>{size}</Size>{time}</Contents>")
    return f"<ListBucketResult>{''.join([*files, *folders])}</ListBucketResult>"


@pytest.fixture(scope="module")
def settings():
    with ThreadingHTTPServer(("127.0.0.1", 0), S3) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        endpoint = f"http://127.0.0.1:{server.server_port}"
        yield {"s3_endpoint": endpoint, "s3_access_key_id": "any", "s3_secret_access_key": "any"}
        server.shutdown()


@pytest.fixture(scope="module")
def client(settings):
    with Cluster(settings=settings) as cluster:
        yield cluster.client()


@pytest.mark.parametrize("bucket", ["plain", "write-only", "no-delete", "object-lock"])
def test_an_export_completes(client, bucket):
    done = ended(client, client.export_table_to_point_in_time(TableArn=new_table(client, 2), S3Bucket=bucket))
    assert (done["ExportStatus"], done["ItemCount"]) == ("COMPLETED", 2)
    assert any("_receipts" in key for key in BUCKETS[bucket]) == (bucket in FORBIDDEN)


@pytest.mark.parametrize("bucket", ["other-region", "other-signature"])
def test_a_bucket_in_another_region_fails_at_once(client, bucket):
    export = client.export_table_to_point_in_time(TableArn=new_table(client), S3Bucket=bucket)
    for started in (export, start_import(client, bucket)):
        assert "s3_region" in ended(client, started)["FailureMessage"]


def test_a_key_with_an_empty_segment_fails_only_the_imports_that_match_it(client):
    keys = ("logs//today.txt", "orders.json", "orders/2026/a.json", "other.json")
    BUCKETS["odd-key"] = {key: lines([number]).encode() for number, key in enumerate(keys)}
    assert ended(client, start_import(client, "odd-key", "orders"))["ImportedItemCount"] == 2
    for prefix in ("", "lo", "logs/"):
        assert "logs//" in ended(client, start_import(client, "odd-key", prefix))["FailureMessage"]


@pytest.mark.parametrize(("bucket", "resumed_at"), [("plain", b"2"), ("write-only", b"")])
async def test_an_interrupted_export_resumes_or_starts_over(settings, monkeypatch, bucket, resumed_at):
    monkeypatch.setattr("trizone.router.transfers.export_writer.FILE_BYTES", 1)
    store = ConfiguredStorage(Settings(cluster_id="c", **settings)).bucket(bucket)
    export = Export(arn=":table/t/export/resumed", table_id="t", started=0, time=0, bucket=bucket)
    saved, starts, random = [], [], SeededRandom(1)

    async def source(position):
        starts.append(position)
        for number in range(int(position or 0), 4):
            yield RecordPage([b'{"pk":{"N":"%d"}}' % number], 1, b"%d" % (number + 1), 0.0)

    async def save(state):
        saved.append(state)
        if len(saved) == 2:
            raise InterruptedError

    with pytest.raises(InterruptedError):
        await ExportWriter(export, store, SystemClock(), random, save).write(source, ExportState())
    state = await ExportWriter(export, store, SystemClock(), random, save).write(source, saved[-1])
    assert (starts, state.items) == ([b"", resumed_at], 4)
    assert [file.item_count for file in data_files(BUCKETS[bucket][export.key(FILES)])] == [1] * 4
