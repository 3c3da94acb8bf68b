"""What the commands say about an absent archive, about other backups that are damaged, and after Ctrl-C."""

import re
import signal
from unittest.mock import patch

import pytest

from tests.integration.backups.calls import contents, put
from tests.integration.backups.sites import Site
from tests.simulation.checkers.restores import table_request
from tests.support.waiting import eventually
from trizone.cluster.clients.commands import AdminConnection
from trizone.dynamo.errors import unavailable
from trizone.operator_tools.backup import restore
from trizone.operator_tools.backup.table_backups import TableBackups

pytestmark = pytest.mark.extended


def interrupted_after(owner, name):
    """Press Ctrl-C when this coroutine function has returned."""
    function = getattr(owner, name)

    async def interrupt(*arguments):
        result = await function(*arguments)
        signal.raise_signal(signal.SIGINT)
        return result

    return patch.object(owner, name, interrupt)


@pytest.mark.timeout(240)
def test_the_commands_say_what_is_there_and_what_is_kept(tmp_path, capsys):
    site = Site(tmp_path, capsys)
    with site.cluster("old", "--routers=1") as client:
        assert "no cluster backups" in site.command("cluster", "backup", "--list")
        client.create_table(**table_request("orders"))
        put(client, "orders", a=1)
        site.command("cluster", "backup", "weekly")
        (weekly,) = site.archive.glob("clusters/*/backups/*/*")
        site.command("cluster", "backup", "nightly")

        with interrupted_after(TableBackups, "begin"):
            assert "Interrupted. An unfinished backup is discarded" in site.command("cluster", "backup", code=130)
        assert {each["BackupName"] for each in client.list_backups()["BackupSummaries"]} == {"weekly", "nightly"}

        site.command("fault", "add", "key-disabled", "--table", "orders")  # it acts only in routers
        assert "holds 1 table" in site.command("cluster", "backup", "faulty")

        moved = site.archive.rename(tmp_path / "moved")
        for words in ("backup", "backup --list", "backup --keep 1", "backup --delete weekly", "restore weekly"):
            shown = site.command("cluster", *words.split(), code=1)
            assert re.fullmatch(r"The archive \S+ cannot be used: it lacks .* backups cannot be read\. .*\n", shown)
        with patch.object(AdminConnection, "topology", side_effect=unavailable("No auto-admin answers")):
            shown = site.command("cluster", "backup", "--list", code=1)
        assert re.fullmatch(r"\S+ shows nothing of this cluster, .*\n", shown)
    weekly = moved / weekly.relative_to(site.archive)
    weekly.unlink()
    site.archive = moved

    with site.cluster("new", "--routers=1") as client:
        with interrupted_after(restore, "_start_job"):
            shown = site.command("cluster", "restore", "nightly", code=130)
        assert re.search(r"not listed, .* the backup weekly of .* UTC, which this restore does not need\.", shown)
        assert "Interrupted. What is restored stays" in shown
        eventually(lambda: "orders" in client.list_tables()["TableNames"])
        site.command("cluster", "restore", "nightly")
        assert contents(client, "orders") == {"a": 1}
