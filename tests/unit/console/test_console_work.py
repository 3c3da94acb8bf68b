"""The bounds of the console's long jobs and of its repeated reads."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from trizone.cluster.settings import RouterSettings
from trizone.console import cluster_backups
from trizone.console.long_jobs import JOBS_MAX, counted_as_long_job, run_long_job
from trizone.console.transfers import import_upload
from trizone.data_tools.loading.options import ImportOptions
from trizone.errors import AccessError


def test_long_jobs_leave_the_pages_their_threads_and_a_further_one_is_refused():
    async def scene():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        started, release, refused = threading.Barrier(JOBS_MAX + 1), threading.Event(), Mock()

        def job():
            started.wait(30)
            return release.wait(30)

        first, *others = (asyncio.ensure_future(run_long_job(job)) for _ in range(JOBS_MAX))
        await asyncio.sleep(0)
        await asyncio.to_thread(started.wait, 30)
        first.cancel()  # its thread still runs
        await asyncio.wait([first])
        with pytest.raises(ValueError, match="try again when one is done"):
            await run_long_job(refused)
        with pytest.raises(ValueError, match="try again when one is done"):
            await import_upload(Mock(variables={}), Path("items.csv"), ImportOptions())
        release.set()
        assert (all(await asyncio.gather(*others)), refused.called) == (True, False)
        for _ in range(JOBS_MAX + 1):  # a failure frees its place too
            with pytest.raises(ZeroDivisionError):
                await run_long_job(lambda: 1 / 0)
            with pytest.raises(KeyError), counted_as_long_job():
                raise KeyError

    asyncio.run(scene())


@pytest.mark.parametrize("has_folder", [True, False])
def test_an_archive_without_the_cluster_s_folder_is_not_shown_as_empty(monkeypatch, tmp_path, has_folder):
    if has_folder:
        (tmp_path / "clusters/own").mkdir(parents=True)
        (tmp_path / "clusters/own/marker").touch()
    session = Mock(**{"backups.return_value": []})
    session.monitor.picture().status.archive = SimpleNamespace(history="own", problems=("any",))
    client = SimpleNamespace(router_settings=RouterSettings(cluster_id="any", archive=tmp_path.as_uri()))
    monkeypatch.setattr(cluster_backups, "_local_client", lambda _: client)
    assert ("backups cannot be read" in cluster_backups.BackupReader(session, "").read().problem) != has_folder


@pytest.mark.parametrize(("backups", "lists"), [(3, 60), (1_000, 12), (100_000, 2)])
def test_a_long_list_of_backups_is_read_less_often_but_at_once_after_a_change(monkeypatch, backups, lists):
    session, now = Mock(), 0
    session.backups.return_value, session.monitor.picture.side_effect = [{}] * backups, AccessError("")
    monkeypatch.setattr(cluster_backups, "time", SimpleNamespace(monotonic=lambda: now))
    reader = cluster_backups.BackupReader(session, "")
    while now < 60:
        assert len(reader.read().listed) == backups
        now += 1
    assert session.backups.call_count == lists
    reader.read()
    session.backups.return_value = []
    reader.invalidate()
    assert reader.read().listed == []
