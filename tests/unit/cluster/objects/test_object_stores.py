"""Folders, memory and S3 as object stores. The S3 server here is a stand-in that records its requests."""

import os
import threading
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest

from tests.support.object_stores import check_contract
from tests.support.simulated.objects import MemoryObjectStore
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.objects import s3
from trizone.cluster.objects.folder import FolderStore
from trizone.cluster.objects.storage import ConfiguredStorage
from trizone.cluster.objects.store import AccessDeniedError, NoSuchBucketError, ObjectStoreError
from trizone.cluster.settings import Settings


async def test_folders_and_memory_behave_alike(tmp_path):
    await check_contract(MemoryObjectStore())
    await check_contract(FolderStore(tmp_path / "new", create=True))
    assert os.listdir(tmp_path) == ["new"]


async def test_names_and_links_cannot_leave_a_bucket(tmp_path):
    storage = ConfiguredStorage(Settings(cluster_id="c", archive=tmp_path.as_uri()))
    await storage.archive.put("private", b"x")
    (tmp_path / "buckets/mine").mkdir(parents=True)
    (tmp_path / "buckets/mine/link").symlink_to(tmp_path)
    bucket = storage.bucket("mine")
    for call in (bucket.get("link/private"), bucket.put("link/new", b""), anext(bucket.list())):
        with pytest.raises(AccessDeniedError):
            await call
    for name in ("..", "mine/link", "missing"):
        with pytest.raises(NoSuchBucketError):
            await storage.bucket(name).get("private")


@pytest.fixture
def server(monkeypatch):
    """It also stands in for the metadata service and for the endpoint in the environment."""

    class Handler(BaseHTTPRequestHandler):
        def refuse(self):
            served.requests.append((self.path, self.headers))
            self.send_error(403)

        do_GET = do_PUT = refuse  # noqa: N815

    with HTTPServer(("127.0.0.1", 0), Handler) as served:
        served.requests, served.url = [], f"http://127.0.0.1:{served.server_port}"
        for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
            monkeypatch.delenv(name)
        monkeypatch.setattr(s3, "S3Store", partial(s3.S3Store, metadata_endpoint=f"{served.url}/metadata"))
        for name in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"):
            monkeypatch.setenv(name, f"{served.url}/wrong")
        threading.Thread(target=served.serve_forever, args=(0.01,)).start()
        yield served
        served.shutdown()


async def requests_with(server, **settings):
    with pytest.raises(ObjectStoreError):
        await ConfiguredStorage(Settings(cluster_id="c", s3_endpoint=server.url, **settings)).bucket("b").get("key")
    return server.requests


async def test_without_a_key_requests_are_unsigned_and_no_credentials_are_sought(server):
    assert [(path, headers["authorization"]) for path, headers in await requests_with(server)] == [("/b/key", None)]


async def test_the_configured_key_is_used_whatever_the_environment_has(server, monkeypatch):
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"):
        monkeypatch.setenv(name, "ambient")
    ((_, headers),) = await requests_with(server, s3_access_key_id="mine", s3_secret_access_key="secret")
    assert "Credential=mine/" in headers["authorization"]
    assert "ambient" not in str(headers)


async def test_the_environment_can_rule_out_the_metadata_service(server, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "True")
    storage = ConfiguredStorage(Settings(cluster_id="c", s3_endpoint=server.url, s3_ambient_credentials=True))
    for call in (
        storage.bucket("b").get("key"),
        storage.bucket("b").put("key", b""),
        anext(storage.bucket("b").list()),
    ):
        with pytest.raises(AccessDeniedError, match="AWS_EC2_METADATA_DISABLED"):
            await call
    assert server.requests == []
    for variable in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(variable, "ambient")
    ((path, headers),) = await requests_with(server, s3_ambient_credentials=True)
    assert (path, "Credential=ambient/" in headers["authorization"]) == ("/b/key", True)


async def test_the_operator_can_ask_for_the_metadata_service(server):
    assert (await requests_with(server, s3_ambient_credentials=True))[0][0].startswith("/metadata/")


async def test_a_profile_gets_a_warning_and_leaves_the_role_in_use(server, monkeypatch, caplog):
    monkeypatch.setenv("AWS_PROFILE", "work")
    assert (await requests_with(server, s3_ambient_credentials=True))[0][0].startswith("/metadata/")
    assert "does not read AWS_PROFILE" in caplog.text


def test_users_cannot_name_the_bucket_of_the_archive(server):
    with pytest.raises(AccessDeniedError):
        ConfiguredStorage(Settings(cluster_id="c", archive="s3://vault/a", s3_endpoint=server.url)).bucket("vault")


async def test_items_and_exports_leave_the_disks_reserve_and_manifests_may_use_it(tmp_path):
    storage = ConfiguredStorage(Settings(cluster_id="c", archive=tmp_path.as_uri(), archive_reserve_bytes=1 << 60))
    (tmp_path / "buckets/mine").mkdir(parents=True)
    folder = TableFolder(storage.archive, "root", 7)
    for store, key in (
        (storage.archive, folder.data + "run"),
        (storage.bucket("mine"), "export"),
        (storage.archive, "imports/1/errors/0.json"),
    ):
        with pytest.raises(ObjectStoreError, match="archive_reserve_bytes"):
            await store.put(key, b"x")
    await storage.archive.put(folder.manifests + "next", b"x")
    assert [each.key async for each in storage.archive.list()] == [folder.manifests + "next"]


async def test_a_link_takes_no_space_and_outlives_its_source(tmp_path):
    store = FolderStore(tmp_path)
    await store.put("old/run", b"items")
    assert [await store.link(source, "new/run") for source in ("old/none", "old/run", "old/run")] == [False, True, True]
    assert (tmp_path / "new/run").samefile(tmp_path / "old/run")
    await store.delete("old/run")
    assert await store.get("new/run") == b"items"


@pytest.mark.parametrize(("total", "reserve", "most"), [(1000, 0, 400), (1000, 100, 100)])
async def test_ample_room_is_a_tenth_of_the_disk_and_four_reserves(tmp_path, monkeypatch, total, reserve, most):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(total=total, free=500))
    store = FolderStore(tmp_path, reserve=lambda _: reserve)
    assert [await store.has_ample_room("run", size) for size in (most, most + 1)] == [True, False]
