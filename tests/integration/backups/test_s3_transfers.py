"""Object stores, exports and imports on a real S3-compatible server."""

import time

import pytest

from tests.integration.backups.transfers import ended, items, lines, new_table, start_import
from tests.support.endpoint import LIVE_EXPORTS
from tests.support.object_stores import check_contract
from tests.support.programs import needs
from tests.support.seaweed import Seaweed
from trizone import Cluster
from trizone.cluster.objects.storage import ConfiguredStorage
from trizone.cluster.objects.store import AccessDeniedError, NoSuchBucketError
from trizone.cluster.settings import Settings

pytestmark = [
    pytest.mark.slow,
    needs("weed"),
]


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with Seaweed(tmp_path_factory.mktemp("seaweed")) as started:
        yield started


async def test_a_bucket_behaves_like_a_folder(server):
    server.client.create_bucket(Bucket="vault")
    storage = ConfiguredStorage(Settings(cluster_id="c", archive="s3://vault/one/", **server.settings))
    await check_contract(storage.archive)
    assert server.client.get_object(Bucket="vault", Key="one/a/b c%20+ü#?")["Body"].read() == b"0123"
    with pytest.raises(NoSuchBucketError):
        await anext(storage.bucket("missing").list())
    foreign = ConfiguredStorage(Settings(cluster_id="c", **server.settings | {"s3_secret_access_key": "wrong"}))
    with pytest.raises(AccessDeniedError):
        await anext(foreign.bucket("vault").list())


def test_an_export_continues_after_the_server_was_killed(server, monkeypatch):
    monkeypatch.setattr("trizone.formats.export_writer.FILE_BYTES", 1)
    monkeypatch.setattr("trizone.router.jobs.table_scan.PAGE_ROWS", 10)
    server.client.create_bucket(Bucket="data")
    server.client.put_object(Bucket="data", Key="in/")
    server.client.put_object(Bucket="data", Key="in/items", Body=lines(range(1_000)))
    with Cluster(settings=server.settings | LIVE_EXPORTS) as cluster:
        client = cluster.client()
        table = ended(client, start_import(client, "data", "in"))["TableArn"]
        started = client.export_table_to_point_in_time(TableArn=table, S3Bucket="data")
        while server.client.list_objects_v2(Bucket="data", Prefix="AWSDynamoDB/")["KeyCount"] < 6:
            time.sleep(0.01)
        server.kill()
        assert client.list_exports()["ExportSummaries"][0]["ExportStatus"] == "IN_PROGRESS"
        server.start()
        prefix = ended(client, started)["ExportManifest"].replace("manifest-summary.json", "data/")
        copy = ended(client, start_import(client, "data", prefix, InputCompressionType="GZIP"))
        assert copy["ImportedItemCount"] == 1_000
        assert items(client, copy["TableArn"]) == items(client, table)


def test_a_bucket_with_object_lock_takes_exports(server):
    server.client.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    with Cluster(settings=server.settings | LIVE_EXPORTS) as cluster:
        client = cluster.client()
        table = new_table(client, 3)
        done = ended(client, client.export_table_to_point_in_time(TableArn=table, S3Bucket="locked"))
        assert (done["ExportStatus"], done["ItemCount"]) == ("COMPLETED", 3)
