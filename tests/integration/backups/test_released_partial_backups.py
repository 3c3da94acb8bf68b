"""The commands and the auto-admin of release 94c48c3d never take a partial backup for a complete one."""

import json
import re
import subprocess
import time

import pytest

from tests.integration.backups.sites import LockingSite
from tests.support.launching import version_at

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


def test_the_release_neither_lists_restores_verifies_nor_counts_a_partial_backup(tmp_path, capsys):
    site, old = LockingSite(tmp_path, capsys), version_at("94c48c3d", tmp_path / "release")

    def released(*words, code=0):
        ended = subprocess.run([*old, *words, *site.target], capture_output=True, text=True, check=False)
        assert ended.returncode == code, ended
        return ended.stdout + ended.stderr

    def name_in(shown):
        return re.search(r"The backup (\S+) holds", shown)[1]

    def stored():
        names = {each["BackupName"] for each in client.list_backups()["BackupSummaries"]}
        assert {each.name for each in site.archive.glob("catalogs/*/*")} == names
        return names

    with site.cluster("old", command=(*old, "up")) as client:
        site.add_tables()
        complete = name_in(released("cluster", "backup", "--keep=2"))
        site.set_key(enabled=False)
        began = time.time()
        partial = name_in(site.command("cluster", "backup", "--keep=1", code=1))
        assert stored() == {complete, partial}
        elapsed_s = time.time() - began
        assert json.loads(released("status", "--json"))["scheduled_backup"]["age_seconds"] > elapsed_s
        site.set_key(enabled=True)

        listed = released("cluster", "backup", "--list")
        assert f"{partial}: skipped" in listed
        assert not re.search(f"(?m)^{partial}", listed)
        assert re.search(rf"(?m)^cluster backup .* {partial} .* no$", released("archive", "verify", code=1))
        assert "damaged" in released("cluster", "restore", partial, code=1)

        shown = released("cluster", "backup", "--keep=2", "--unless-within=1h")
        assert f"{partial} is damaged, and does not count" in shown
        assert stored() == {complete, partial, name_in(shown)}
        assert "partial" in site.command("cluster", "backup", "--list")
        last = name_in(released("cluster", "backup", "--keep=1"))
        assert stored() == {last}
