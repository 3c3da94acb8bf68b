"""Exports and imports in buckets with common restrictions. A bucket's name selects one, in a mock of S3 on loopback."""

import asyncio
import threading
from collections import defaultdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.integration.backups.transfers import ended, lines, new_table, start_import
from tests.support.endpoint import LIVE_EXPORTS
from tests.support.simulated.machine import SeededRandom
from trizone import Cluster
from trizone.cluster.objects.storage import ConfiguredStorage
from trizone.cluster.objects.store import AccessDeniedError, StoreUnavailableError
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.settings import Settings
from trizone.formats.export_lines import RecordPage
from trizone.formats.export_writer import ExportState, ExportWriter
from trizone.formats.manifests import FILES, Export, data_files

pytestmark = pytest.mark.extended

BUCKETS: dict[str, dict[str, bytes]] = defaultdict(dict)
REFUSED: list[str] = []
BAD_PAGES = {
    "no-token": b"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
    "no-listing": b"<Error><Code>InternalError</Code></Error>",
}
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
        if name == "wrong-clock":
            return 403, b"<Error><Code>RequestTimeTooSkewed</Code><Message>It&apos;s late</Message><Key>k</Key></Error>"
        if self.command in FORBIDDEN.get(name, ()):
            return 403, b"<Error><Code>AccessDenied</Code></Error>"
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b""
        if self.command == "PUT":
            has_checksum = "x-amz-checksum-sha256" in self.headers
            if has_checksum != (name == "object-lock"):
                REFUSED.append(key)
                problem = b"Unsupported header" if has_checksum else b"Content-MD5 OR x-amz-checksum- is required"
                return 400, b"<Error><Code>InvalidRequest</Code><Message>%b</Message></Error>" % problem
            objects[key] = body
            return 200, b""
        if not key and name in BAD_PAGES and "continuation-token" in url.query:
            return 200, BAD_PAGES[name]
        if not key and name in ("no-delimiter", *BAD_PAGES):
            query = dict(parse_qsl(url.query))
            if not self.is_signed():
                return 403, b""
            return 200, single_entry_page(objects, query.get("prefix", ""), query.get("continuation-token", ""))
        if not key:
            return 200, listing(objects, **dict(parse_qsl(url.query))).encode()
        return (206 if "range" in self.headers else 200, objects[key]) if key in objects else (404, b"")

    def is_signed(self) -> bool:
        headers = {name: self.headers[name] for name in ("host", "x-amz-content-sha256", "x-amz-date")}
        request = AWSRequest("GET", f"http://{headers['host']}{self.path}", headers)
        request.context["timestamp"] = headers["x-amz-date"]
        auth = S3SigV4Auth(Credentials("any", "any"), "s3", "us-east-1")
        signature = auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request)
        return self.headers["authorization"].endswith(f"Signature={signature}")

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


def single_entry_page(objects: dict[str, bytes], prefix: str, after: str) -> bytes:
    keys = sorted(key for key in objects if key.startswith(prefix) and key > after)
    more = f"<NextContinuationToken>{keys[0]}</NextContinuationToken>" if keys[1:] else ""
    page = listing({key: objects[key] for key in keys[:1]})
    return page.replace(">", f' xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{more}', 1).encode()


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
    with Cluster(settings=settings | LIVE_EXPORTS, lazy_partitions=False) as cluster:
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


async def test_a_refusal_keeps_its_code_and_message_and_nothing_else(settings):
    store = ConfiguredStorage(Settings(cluster_id="c", **settings)).bucket("wrong-clock")
    for call in (store.get("a"), store.put("a", b""), store.delete("a"), anext(store.list())):
        with pytest.raises(AccessDeniedError, match=r"^It's late \(Service: .* Error Code: RequestTimeTooSkewed\)$"):
            await call


async def test_checksums_begin_when_the_bucket_asks_for_them(settings):
    store = ConfiguredStorage(Settings(cluster_id="c", **settings)).bucket("object-lock")
    await asyncio.gather(store.put("first", b"1"), store.put("second", b"2"))
    await store.put("later", b"3")
    assert [BUCKETS["object-lock"][key] for key in ("first", "second", "later")] == [b"1", b"2", b"3"]
    assert ("first" in REFUSED, "later" in REFUSED) == (True, False)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("bucket", ["odd-key", "no-delimiter"])
def test_a_key_with_an_empty_segment_fails_only_the_imports_that_match_it(client, bucket):
    keys = ("logs//today.txt", "orders 2+é.json", "orders.json", "orders/2026/a.json", "other.json")
    BUCKETS[bucket] = {key: lines([number]).encode() for number, key in enumerate(keys)}
    assert ended(client, start_import(client, bucket, "orders"))["ImportedItemCount"] == 3
    for prefix in ("", "lo", "logs/"):
        assert "logs//" in ended(client, start_import(client, bucket, prefix))["FailureMessage"]


@pytest.mark.parametrize("bucket", BAD_PAGES)
async def test_a_listing_that_breaks_off_after_its_first_page_is_an_error(settings, bucket):
    BUCKETS[bucket] = {"logs//today.txt": b"1", "orders.json": b"2"}
    store = ConfiguredStorage(Settings(cluster_id="c", **settings)).bucket(bucket)
    with pytest.raises(StoreUnavailableError, match="listing is incomplete"):
        _ = [each async for each in store.list("orders")]


@pytest.mark.parametrize(("bucket", "resumed_at"), [("plain", b"2"), ("write-only", b"")])
async def test_an_interrupted_export_resumes_or_starts_over(settings, monkeypatch, bucket, resumed_at):
    monkeypatch.setattr("trizone.formats.export_writer.FILE_BYTES", 1)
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
