"""What the commands say about a partial backup, and how its missing table comes back."""

import json
import re
import shlex

import pytest

from tests.integration.backups.calls import contents, put
from tests.integration.backups.sites import LockingSite
from trizone.cluster.clients.records import RecordClient
from trizone.dynamo.errors import limit_exceeded

pytestmark = pytest.mark.extended

LAST_GOOD = "Its last good copy is in the backup weekly of"


@pytest.mark.timeout(240)
def test_each_command_names_the_missing_table_and_its_last_good_copy(tmp_path, capsys, monkeypatch):
    site = LockingSite(tmp_path, capsys)
    with site.cluster("old") as client:
        site.add_tables()
        site.command("cluster", "backup", "weekly")
        put(client, "orders", b=2)
        site.set_key(enabled=False)
        shown = site.command("cluster", "backup", "nightly", code=1)
        assert "The backup nightly holds 1 table" in shown
        assert re.search(f"nightly is partial: it lacks carts.*{LAST_GOOD}", shown)
        site.set_key(enabled=True)
        listed = site.command("cluster", "backup", "--list")
        assert re.search(r"(?m)^nightly .* 1 of 2 ", listed)
        assert re.search(f"nightly is partial. It lacks:\n  carts: .*{LAST_GOOD}", listed)
        assert re.search(f"nightly lacks the table carts: .*{LAST_GOOD}", site.command("archive", "verify", code=1))
        report = json.loads(site.command("archive", "verify", "--json", code=1))
        assert [(each["table"], each["last_good"]["name"]) for each in report["lacking"]] == [("carts", "weekly")]
        assert [each["name"] for each in report["entries"] if each["restorable"] != "yes"] == ["nightly"]

    async def without_room(client, kind, *arguments):
        if kind.name == "backup":
            raise limit_exceeded("Backups have used up their quota")
        return await change(client, kind, *arguments)

    with site.cluster("new") as client:
        change = RecordClient.change
        with monkeypatch.context() as full:
            full.setattr(RecordClient, "change", without_room)
            assert "not listed: Backups have used up" in site.command("cluster", "restore", "nightly", code=1)
        assert contents(client, "orders") == {"a": 1, "b": 2}
        (entry,) = json.loads(site.command("cluster", "restore", "nightly", "--json", code=1))["entries"]
        assert (entry["name"], entry["state"], LAST_GOOD in entry["detail"]) == ("carts", "failed", True)
        words = shlex.split(entry["command"])
        client.restore_table_from_backup(BackupArn=words[words.index("--backup-arn") + 1], TargetTableName="carts")
        assert contents(client, "carts") == {"a": 1}
        site.command("cluster", "restore", "nightly")
