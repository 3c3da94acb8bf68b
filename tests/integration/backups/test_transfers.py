"""Exports, imports and bulk puts through boto3, with folders as buckets."""

import asyncio
import base64
import gzip
import hashlib
import json
import re
import sys
import time
import uuid
from functools import partial

import pytest
from botocore.exceptions import ClientError

from tests.integration.backups.transfers import KEYS, ended, items, lines, new_table, start_import
from tests.support.endpoint import LIVE_EXPORTS
from tests.support.simulated.objects import MemoryObjectStore
from trizone import Cluster
from trizone.cluster.requests.executor import Executor
from trizone.dynamo.keys import partition_hash
from trizone.router.transfers.error_logs import ErrorLog, ImportLog, prune_import_logs


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return tmp_path_factory.mktemp("my archive")


@pytest.fixture(scope="module")
def client(archive):
    with (
        pytest.MonkeyPatch.context() as patch,
        Cluster(settings={"archive": archive.as_uri(), **LIVE_EXPORTS}, lazy_partitions=False) as cluster,
    ):
        patch.setattr("trizone.router.transfers.import_jobs.IMPORT_MIN_S", 0)
        yield cluster.client()


@pytest.fixture
def bucket(archive):
    folder = archive / "buckets" / uuid.uuid4().hex
    folder.mkdir(parents=True)
    return folder


def start_bulk(client, table, bucket, **members):
    return client.start_bulk_put_items(
        TableName=table,
        InputS3Configuration={"S3Bucket": bucket.name, "S3KeyPrefix": "in", "InputFormat": "DYNAMODB_JSON"},
        OutputS3Configuration={"S3Bucket": bucket.name, "S3KeyPrefix": "out", "OutputType": ["ERROR"]},
        **members,
    )


def md5(path):
    return base64.b64encode(hashlib.md5(path.read_bytes()).digest()).decode()


@pytest.mark.parametrize("kind", ["DYNAMODB_JSON", "ION"])
def test_an_export_has_dynamodbs_layout_and_imports_again(client, bucket, kind, monkeypatch):
    monkeypatch.setattr("trizone.formats.export_writer.FILE_BYTES", 100)
    table = new_table(client, 20)
    request = {"TableArn": table, "S3Bucket": bucket.name, "S3Prefix": "a b/", "ExportFormat": kind}
    export = ended(client, client.export_table_to_point_in_time(**request))
    assert (export["ExportStatus"], export["ItemCount"]) == ("COMPLETED", 20)
    assert re.fullmatch(r"a b/AWSDynamoDB/\d{14}-[0-9a-f]{8}/manifest-summary.json", export["ExportManifest"])
    folder = (bucket / export["ExportManifest"]).parent
    assert {path.stem for path in folder.iterdir()} == {"_started", "data", "manifest-files", "manifest-summary"}
    assert [md5(path) == path.with_suffix(".md5").read_text() for path in folder.glob("*.json")] == [True, True]
    files = [json.loads(line) for line in (folder / "manifest-files.json").read_text().splitlines()]
    assert len(files) == 3
    for file in files:
        path = bucket / file["dataFileS3Key"]
        assert re.fullmatch(r"[a-z0-9]{26}\.(json|ion)\.gz", path.name)
        assert (file["md5Checksum"], file["itemCount"]) == (md5(path), gzip.decompress(path.read_bytes()).count(b"\n"))
    prefix = f"{folder.relative_to(bucket)}/data/"
    done = ended(client, start_import(client, bucket.name, prefix, InputFormat=kind, InputCompressionType="GZIP"))
    assert (done["ImportStatus"], done["ImportedItemCount"]) == ("COMPLETED", 20)
    assert items(client, done["TableArn"]) == items(client, table)


@pytest.mark.parametrize(("member", "text", "keys"), [("Filter", "pk > :n", [3, 4]), ("KeyCondition", "pk = :n", [2])])
def test_an_export_obeys_its_filter(client, bucket, member, text, keys):
    wanted = {
        f"{member}Expression": text,
        "ProjectionExpression": "pk",
        "ExpressionAttributeValues": {":n": {"N": "2"}},
    }
    request = {"TableArn": new_table(client, 5), "S3Bucket": bucket.name, "FilterSpecification": wanted}
    ended(client, client.export_table_to_point_in_time(**request, ExportType="FULL_EXPORT"))
    assert json.loads(next(bucket.rglob("manifest-summary.json")).read_text())["exportType"] == "FULL_EXPORT"
    (file,) = bucket.rglob("*.gz")
    assert sorted(gzip.decompress(file.read_bytes()).decode().split()) == lines(keys).replace(" ", "").split()


def test_without_the_ion_library_only_ion_imports_are_refused(client, bucket, monkeypatch):
    monkeypatch.setitem(sys.modules, "amazon.ion", None)
    table = new_table(client, 2)
    request = {"TableArn": table, "S3Bucket": bucket.name, "ExportFormat": "ION"}
    assert ended(client, client.export_table_to_point_in_time(**request))["ItemCount"] == 2
    with pytest.raises(ClientError, match=r"ValidationException.*need amazon-ion"):
        start_import(client, bucket.name, "in", InputFormat="ION")
    with pytest.raises(ClientError, match=r"ValidationException.*need amazon-ion"):
        client.start_bulk_put_items(
            TableName=table,
            InputS3Configuration={"S3Bucket": bucket.name, "InputFormat": "ION"},
            OutputS3Configuration={"S3Bucket": bucket.name, "S3KeyPrefix": "out", "OutputType": ["ERROR"]},
        )
    (bucket / "in").write_text(lines([7]))
    assert ended(client, start_import(client, bucket.name, "in"))["ImportedItemCount"] == 1


def test_an_ion_import_fails_on_a_router_that_takes_it_over_without_the_library(client, bucket, monkeypatch):
    monkeypatch.setattr("trizone.router.transfers.starting.missing_library", lambda _: None)
    monkeypatch.setitem(sys.modules, "amazon.ion", None)
    (bucket / "in").write_text('{Item: {id: "1"}}')
    failed = ended(client, start_import(client, bucket.name, "in", InputFormat="ION"))
    assert (failed["ImportStatus"], "need amazon-ion" in failed["FailureMessage"]) == ("FAILED", True)


def test_exports_are_idempotent_and_listed_newest_first(client):
    table = new_table(client)
    request = {"TableArn": table, "S3Bucket": "missing"}
    exports = [ended(client, client.export_table_to_point_in_time(**request, ClientToken=token)) for token in "abca"]
    assert exports[0] == exports[3]
    assert exports[0]["FailureCode"] == "S3NoSuchBucket"
    with pytest.raises(client.exceptions.ExportConflictException):
        client.export_table_to_point_in_time(**request, ClientToken="a", ExportFormat="ION")
    first = client.list_exports(TableArn=table, MaxResults=2)
    second = client.list_exports(TableArn=table, MaxResults=1, NextToken=first["NextToken"])
    listed = [each["ExportArn"] for each in first["ExportSummaries"] + second["ExportSummaries"]]
    assert listed == [each["ExportArn"] for each in exports[2::-1]]
    assert "NextToken" not in second
    for listing in (client.list_exports, partial(client.list_imports, TableArn=table)):
        with pytest.raises(ClientError, match="NextToken is not valid"):
            listing(NextToken=first["NextToken"])
    with pytest.raises(ClientError, match="S3Prefix cannot be empty"):
        client.export_table_to_point_in_time(**request | {"S3Prefix": ""})
    with pytest.raises(ClientError, match="Invalid Export ARN"):
        client.describe_export(ExportArn=exports[0]["ExportArn"].replace(client.meta.region_name, "xx-none-1"))
    client.delete_table(TableName=table)
    assert client.list_exports(TableArn=table)["ExportSummaries"] == []
    assert client.describe_export(ExportArn=listed[0])["ExportDescription"] == exports[2]


def test_wrong_exports_are_refused(client):
    table = new_table(client)
    for members, error in [
        ({"TableArn": "orders"}, "tableArn is not a valid ARN"),
        ({"TableArn": table + "x"}, "TableNotFoundException"),
        ({"ExportTime": 1}, "Export Time is invalid"),
        ({"ExportTime": time.time()}, "PointInTimeRecoveryUnavailableException"),
        ({"ExportType": "INCREMENTAL_EXPORT"}, "Specification expected"),
        ({"IncrementalExportSpecification": {}}, "Export Type expected"),
        ({"S3SseKmsKeyId": "key"}, "KMS Key Id is not supported"),
        ({"FilterSpecification": {}}, "can not be empty"),
        ({"S3Prefix": "a/../.."}, "S3Prefix has"),
        ({"S3Bucket": "../x"}, "regular expression"),
        ({"S3Bucket": "a" * 20_000 + "!"}, "regular expression"),
    ]:
        with pytest.raises(ClientError, match=error):
            client.export_table_to_point_in_time(**{"TableArn": table, "S3Bucket": "bucket", **members})
    with pytest.raises(ClientError, match="Invalid Export ARN"):
        client.describe_export(ExportArn=table)
    with pytest.raises(client.exceptions.ExportNotFoundException):
        client.describe_export(ExportArn=f"{table}/export/01700000000000-00000000")


def test_bad_rows_fail_an_import_and_the_good_rows_stay(client, bucket, archive):
    (bucket / "in-1").write_text(lines([1]) + '\n{"Item":{"x":{"S":"y"}}}\n' + lines([2]) + "{oops\n" + lines([3]))
    (bucket / "in-2").write_text(lines([4]))
    (bucket / "other").write_text(lines([5]))
    done = ended(client, start_import(client, bucket.name, "in"))
    assert (done["ImportStatus"], done["FailureCode"]) == ("FAILED", "ItemValidationError")
    assert (done["ProcessedItemCount"], done["ImportedItemCount"], done["ErrorCount"]) == (5, 3, 2)
    assert [item["pk"]["N"] for item in items(client, done["TableArn"])] == ["1", "2", "4"]
    (log,) = (archive / "imports" / done["ImportArn"].rpartition("/")[2]).rglob("*.json")
    error = json.loads(log.read_text().splitlines()[0])
    assert error["itemS3Pointer"] == {"bucket": bucket.name, "key": "in-1", "itemIndex": 1, "line": 3}
    assert error["errorMessages"] == ["One or more parameter values were invalid: Missing the key pk in the item"]


def test_error_logs_are_bounded_and_go_with_their_jobs(client, bucket, archive, monkeypatch):
    monkeypatch.setattr(ImportLog, "ROWS_MAX", 700)
    monkeypatch.setattr(ErrorLog, "ROWS_MAX", 5)
    expired, foreign = (archive / "imports" / name / "errors/0.json" for name in ("01600000000000-00000000", "notes"))
    for file in (expired, foreign):
        file.parent.mkdir(parents=True)
        file.write_text("")
    (bucket / "in").write_text(lines(["x"] * 2000))
    done = ended(client, start_import(client, bucket.name))
    logs = (archive / "imports" / done["ImportArn"].rpartition("/")[2]).rglob("*.json")
    assert (done["ErrorCount"], sum(log.read_text().count("\n") for log in logs)) == (2000, 700)
    assert list((archive / "imports" / done["ImportArn"].rpartition("/")[2]).glob("owner-*"))
    assert (expired.exists(), foreign.exists()) == (False, True)
    assert ended(client, start_bulk(client, new_table(client), bucket))["FailedItemCount"] == 2000
    assert [log.read_text().count("\n") for log in bucket.glob("out/**/*.json")] == [5]


async def test_a_cluster_keeps_its_newest_logs_and_all_young_ones_of_others():
    def log(time, *owners):
        return [f"imports/{time:014d}-00000000/{name}" for name in ("errors/0.json", *owners)]

    store, others = MemoryObjectStore(), [*log(0), *log(1, "owner-other"), *log(999, "owner-other")]
    own = [key for time in range(2, 205) for key in log(time, "owner-own")]
    for key in others + own:
        await store.put(key, b"")
    await prune_import_logs(store, "own", now=1)
    assert {each.key async for each in store.list()} == {*others, *own[6:]}
    await prune_import_logs(store, "own", now=91 * 86_400)
    assert [each async for each in store.list()] == []


def test_an_import_goes_on_when_its_log_has_no_room(client, bucket, archive, monkeypatch):
    (bucket / "in").write_text(lines(["x", 1]))
    monkeypatch.setattr("trizone.cluster.objects.folder._free_bytes", lambda _: 1 << 20)
    done = ended(client, start_import(client, bucket.name))
    assert (done["FailureCode"], done["ImportedItemCount"]) == ("ItemValidationError", 1)
    assert not (archive / "imports" / done["ImportArn"].rpartition("/")[2]).exists()


def test_csv_obeys_the_delimiter_and_the_last_row_of_a_key_wins(client, bucket):
    (bucket / "sheet.csv").write_bytes(b'\xef\xbb\xbfpk;note\r\n1;old\r\n;\r\n1.0;"a\r\nb"\r\n')
    options = {"Csv": {"Delimiter": ";"}}
    done = ended(client, start_import(client, bucket.name, InputFormat="CSV", InputFormatOptions=options))
    assert items(client, done["TableArn"]) == [{"pk": {"N": "1"}, "note": {"S": "a\r\nb"}}]
    undelimited = ended(client, start_import(client, bucket.name, InputFormat="CSV"))
    assert (undelimited["ImportedItemCount"], undelimited["ErrorCount"]) == (0, 1)
    with pytest.raises(client.exceptions.ResourceInUseException):
        start_import(client, bucket.name, name=done["TableCreationParameters"]["TableName"])


def test_an_import_fills_global_indexes_and_checks_their_keys(client, bucket):
    (bucket / "data.csv").write_text("1,5\n2,\n3,five\n")
    keys = [{"AttributeName": "n", "KeyType": "HASH"}]
    table = KEYS | {
        "TableName": "indexed",
        "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "N"} for name in ("pk", "n")],
        "GlobalSecondaryIndexes": [{"IndexName": "by-n", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}],
    }
    csv = {"InputFormat": "CSV", "InputFormatOptions": {"Csv": {"HeaderList": ["pk", "n"]}}}
    started = client.import_table(S3BucketSource={"S3Bucket": bucket.name}, TableCreationParameters=table, **csv)
    assert ended(client, started)["ImportedItemCount"] == 2
    while not (found := client.scan(TableName="indexed", IndexName="by-n")["Items"]):
        time.sleep(0.01)
    assert found == [{"pk": {"N": "1"}, "n": {"N": "5"}}]


def test_an_import_without_access_creates_no_table(client, bucket):
    assert ended(client, start_import(client, "missing", name="never"))["FailureCode"] == "S3NoSuchBucket"
    assert ended(client, start_import(client, bucket.name, "../", name="never"))["FailureCode"] == "S3AccessDenied"
    assert "never" not in client.list_tables()["TableNames"]


def test_a_bulk_put_replaces_items_and_reports_errors(client, bucket):
    table = new_table(client, 2)
    (bucket / "in").write_text(lines([1, "x", 2]))
    done = ended(client, start_bulk(client, table, bucket, ClientToken="t"))
    assert done["BulkOperationStatus"] == "COMPLETED_WITH_ERRORS"
    assert (done["ProcessedItemCount"], done["FailedItemCount"]) == (3, 1)
    assert done["ProcessedInputBytes"] == done["TotalInputBytes"] == (bucket / "in").stat().st_size
    assert ["text" in item for item in items(client, table)] == [True, False, False]
    assert [json.loads(log.read_text())["itemS3Pointer"]["line"] for log in bucket.glob("out/**/*.json")] == [2]
    assert client.list_bulk_operations()["BulkOperationsSummaryList"][0]["BulkOperationArn"] == done["BulkOperationArn"]
    with pytest.raises(client.exceptions.IdempotentParameterMismatchException):
        start_bulk(client, table, bucket, ClientToken="t", MaxWriteRequestUnits=2000)
    with pytest.raises(ClientError, match=r"Operation already in terminal state: COMPLETED_WITH_ERRORS$"):
        client.cancel_bulk_operation(BulkOperationArn=done["BulkOperationArn"])


def test_jobs_follow_a_split_that_overtakes_a_call(archive, bucket, monkeypatch):
    def split_first(operation, key):
        """Split the partition of `key` after a job has planned its call."""
        original = Executor.call

        async def overtaken(self, call):
            if type(call.operation).__name__ == operation and key not in split:
                split.append(key)
                await asyncio.to_thread(cluster.split, "splitting", key)
            return await original(self, call)

        monkeypatch.setattr(Executor, "call", overtaken)

    split = []
    low, high = sorted(range(300), key=lambda number: partition_hash("N", str(number)))[20:60:20]
    split_first("Block", high)
    split_first("Query", low)
    (bucket / "in").write_text(lines(range(300)))
    with Cluster(settings={"archive": archive.as_uri(), **LIVE_EXPORTS}) as cluster:
        client = cluster.client()
        table = ended(client, start_import(client, bucket.name, name="splitting"))["TableArn"]
        export = ended(client, client.export_table_to_point_in_time(TableArn=table, S3Bucket=bucket.name))
    assert (export["ItemCount"], split) == (300, [high, low])
    assert len(set(gzip.decompress(next(bucket.rglob("*.gz")).read_bytes()).split())) == 300


def test_jobs_store_no_row_of_a_file_whose_checksum_is_wrong(client, bucket):
    (bucket / "in-1.gz").write_bytes(gzip.compress(lines(range(100, 2_000)).encode(), 0).replace(b'"100"', b'"900"'))
    (bucket / "in-2.gz").write_bytes(gzip.compress(lines([1]).encode()))
    (bucket / "in-3.gz").touch()
    done = ended(client, start_import(client, bucket.name, InputCompressionType="GZIP"))
    assert (done["ImportStatus"], done["ErrorCount"]) == ("FAILED", 2)
    source = {"S3Bucket": bucket.name, "InputFormat": "DYNAMODB_JSON", "InputCompressionType": "GZIP"}
    request = {
        "InputS3Configuration": source,
        "OutputS3Configuration": {"S3Bucket": bucket.name, "OutputType": ["ERROR"]},
    }
    bulk = ended(client, client.start_bulk_put_items(TableName=(table := new_table(client)), **request))
    assert (bulk["BulkOperationStatus"], bulk["FailedItemCount"]) == ("COMPLETED_WITH_ERRORS", 2)
    assert items(client, done["TableArn"]) == items(client, table) == [{"pk": {"N": "1"}}]


def test_an_import_counts_its_decompressed_bytes(client, bucket):
    contents = [lines(range(start, start + count)).encode() for start, count in ((0, 1), (1, 700), (701, 50))]
    for number, content in enumerate(contents):
        (bucket / f"in-{number}").write_bytes(gzip.compress(content))
    started = start_import(client, bucket.name, InputCompressionType="GZIP")
    assert "ProcessedSizeBytes" not in started["ImportTableDescription"]
    assert ended(client, started)["ProcessedSizeBytes"] == sum(map(len, contents))
