"""The key file, and `trizone key`."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from trizone.__main__ import main
from trizone.cluster.encryption.key_file import KeyFileError, KeyFileService, change_keys, new_key, read_keys
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.settings import Settings

CONTEXT = {"table": "orders"}


def key(path, *words):
    return main(["key", *words, "--file", str(path)])


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "folder" / "keys"
    assert (key(path, "create"), key(path, "create", "mine")) == (0, 0)
    return path


def service_of(path):
    return KeyFileService(Settings(cluster_id="any", encryption_key_file=str(path)), SystemRandom())


async def test_every_version_unwraps_and_an_outdated_copy_decides_nothing(path):
    service = service_of(path)
    master, outdated = await service.describe("arn:aws:kms:r:1:alias/mine"), path.read_bytes()
    old = await service.wrap(master, b"old", CONTEXT)
    key(path, "rotate", "mine")
    new = await service.wrap(master, b"new", CONTEXT)
    assert [await service.unwrap(master, each, CONTEXT) for each in (old, new)] == [b"old", b"new"]
    with pytest.raises(KeyUnreachableError):
        await service.unwrap(master, old, {"table": "others"})
    key(path, "disable", master)
    with pytest.raises(KeyRefusedError, match="is disabled"):
        await service.unwrap(master, old, CONTEXT)
    path.write_bytes(outdated)
    with pytest.raises(KeyUnreachableError, match="lacks a version"):
        await service.unwrap(master, new, CONTEXT)


def test_the_list_shows_no_secret(path, capsys):
    key(path, "rotate")
    capsys.readouterr()
    key(path, "list", "--json")
    shown = [(*each, each["name"], each["versions"]) for each in json.loads(capsys.readouterr().out)]
    assert shown == [("name", "state", "versions", "id", *each) for each in (("default", 2), ("mine", 1))]


@pytest.mark.parametrize(
    "words",
    [
        ("create",),
        ("create", "mine"),
        ("create", 'a"b'),
        ("create", "aws/x"),
        ("rotate", "none"),
        ("disable", "default"),
    ],
)
def test_a_refused_command_changes_nothing(path, words):
    before = path.read_bytes()
    assert key(path, *words) != 0
    assert (path.read_bytes(), os.listdir(path.parent)) == (before, ["keys"])


def test_only_the_plain_create_makes_a_file(tmp_path):
    assert all(key(tmp_path / "none", *words) for words in (("create", "mine"), ("rotate",), ("list",)))
    assert not os.listdir(tmp_path)


def test_a_truncated_file_never_passes_for_one_with_fewer_keys(path):
    whole = path.read_bytes().rstrip()
    for length in range(len(whole)):
        path.write_bytes(whole[:length])
        with pytest.raises(KeyFileError):
            read_keys(path)


def test_it_is_private_and_a_change_keeps_its_mode_and_link(path):
    assert path.stat().st_mode & 0o777 == 0o600
    path.chmod(0o640)
    (link := path.with_name("link")).symlink_to(path)
    key(link, "rotate")
    assert (link.is_symlink(), path.stat().st_mode & 0o777, len(read_keys(path)[0].versions)) == (True, 0o640, 2)
    path.chmod(0o644)
    with pytest.raises(KeyFileError, match="chmod 600"):
        read_keys(path)


def test_concurrent_changes_lose_no_key(path):
    def add(number):
        change_keys(path, lambda keys: (*keys, new_key(f"key-{number}", SystemRandom())))

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(add, range(12)))
    assert len(read_keys(path)) == 14


def test_a_failed_write_keeps_the_old_file(path, monkeypatch):
    def full(_descriptor):
        raise OSError(28, "No space left on device")

    before = path.read_bytes()
    monkeypatch.setattr("trizone.cluster.encryption.key_file.sync_file", full)
    assert key(path, "rotate") != 0
    assert (path.read_bytes(), os.listdir(path.parent)) == (before, ["keys"])
