"""`trizone cluster fork` edits the settings of a stopped copy, or nothing."""

import fcntl
import os
import tomllib

import pytest

from tests.support.launching import called
from trizone.cluster.catalog.history import fork_problem

SETTINGS = '# staging, in Zürich\ncluster_id = "orders"\nregion = "eu-west-1"'


@pytest.mark.parametrize(("encoding", "newline"), [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")])
def test_data_may_follow_each_fork_but_never_go_back(tmp_path, encoding, newline):
    file, forks = tmp_path / "cluster.toml", [""]
    file.write_text(SETTINGS, encoding, newline=newline)
    file.chmod(0o600)
    for _ in range(2):
        assert called("cluster", "fork", str(file)).returncode == 0
        forks.append(tomllib.loads(file.read_text("utf-8"))["fork"])
    allowed = [[not fork_problem(stored, setting) for setting in forks] for stored in forks]
    assert allowed == [[True, True, True], [False, True, True], [False, False, True]]
    assert file.read_text("utf-8").startswith(SETTINGS)
    assert file.stat().st_mode & 0o777 == 0o600


def test_a_link_is_not_followed_and_the_owner_stays(tmp_path):
    file, link = tmp_path / "cluster.toml", tmp_path / "link.toml"
    file.write_text(SETTINGS, "utf-8")
    link.symlink_to(file)
    os.chown(file, owner := os.getuid() or 65534, -1)
    assert "may be the original's" in called("cluster", "fork", str(link)).stderr
    assert file.read_text("utf-8") == SETTINGS
    assert (called("cluster", "fork", str(file)).returncode, file.stat().st_uid) == (0, owner)


def test_regions_are_forked_together(tmp_path):
    files = [tmp_path / "west.toml", tmp_path / "east.toml"]
    files[0].write_text(SETTINGS, "utf-8")
    files[1].write_text('cluster_id = "east"')
    called("cluster", "fork", *map(str, files))
    west, east = (tomllib.loads(file.read_text("utf-8")) for file in files)
    assert west["fork"] == east["fork"]
    assert west["fork_regions"] == east["fork_regions"] == ["eu-west-1", "us-east-1"]


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ('cluster_id = "b"', "several clusters in one region"),
        ('name = "a"', "has no cluster_id"),
        ("cluster_id = ", "is not a TOML file"),
        ('cluster_id = "a"\nfork = 7', "fork"),
        ('cluster_id = "a"\nfork = "other"', "different forks"),
        ('cluster_id = "a"\n[section]', "has sections"),
        ('cluster_id = "a"\ndata = "FOLDER"', "Only a stopped copy"),
    ],
)
def test_one_bad_file_leaves_all_unchanged(tmp_path, content, cause):
    good, bad = tmp_path / "good.toml", tmp_path / "bad.toml"
    good.write_text(before := 'cluster_id = "a"\nfork = "one"')
    bad.write_text(content.replace("FOLDER", str(tmp_path)))
    with (tmp_path / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        result = called("cluster", "fork", str(good), str(bad))
    assert (result.returncode > 0, cause in result.stderr, good.read_text()) == (True, True, before), result.stderr
