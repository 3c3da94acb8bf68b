"""Cluster backups with large stacks, in listings and forks."""

import asyncio
import threading
from random import Random
from types import SimpleNamespace

import pytest

from trizone.autoadmin.archive import forks
from trizone.cluster.archive.catalog_copy import CatalogCopy, cluster_backup_key
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.stack_copy import StackCopy
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.settings import RouterSettings
from trizone.operator_tools.backup.copies import cluster_backups, find_entry, open_archive

STACKS = {"shop": StackCopy("shop", Random(1).randbytes(2_000))}


@pytest.fixture
def store(tmp_path):
    with open_archive(
        RouterSettings(cluster_id="any", auto_admins=("127.0.0.1:1",), archive=tmp_path.as_uri())
    ) as store:
        for root in ("parent", "unrelated"):
            copy = CatalogCopy(root, 0, (), (), {}, {"orders": "id"}, stacks=("shop",), stack_copies=STACKS)
            asyncio.run(store.put(cluster_backup_key(root, f"of-{root}"), encode_document(copy)))
        yield store


def test_only_a_backup_that_is_named_keeps_its_stacks_in_memory(store):
    assert [each.copy.stack_copies["shop"].body for each in asyncio.run(cluster_backups(store))] == [b"", b""]
    assert asyncio.run(find_entry(store, "of-parent", "")).copy.stack_copies == STACKS


def test_a_fork_copies_only_its_parents_backups_and_large_ones_in_a_thread(store, monkeypatch):
    def noted(function):
        return lambda *arguments: threads.append(threading.current_thread()) or function(*arguments)

    threads = []
    claim = SimpleNamespace(fork=SimpleNamespace(parents=("parent",)), root="fork", store=store, put=store.put)
    monkeypatch.setattr(forks, "BACKUPS", SimpleNamespace(all=lambda _: {"id": SimpleNamespace(foreign=False)}))
    monkeypatch.setattr(forks, "LARGE_BYTES", 1_000)
    for name in ("decode_document", "encode_document"):
        monkeypatch.setattr(forks, name, noted(getattr(forks, name)))
    asyncio.run(forks.inherit_cluster_backups(claim, Topology("any")))
    assert [each is threading.current_thread() for each in threads] == [False, False]
    assert asyncio.run(find_entry(store, "fork/of-parent", "")).copy.stack_copies == STACKS
