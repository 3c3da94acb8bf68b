"""`trizone cluster generate` writes folders that fit together, keeps what a cluster relies on, and names mistakes."""

import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path
from textwrap import dedent

import pytest

from tests.support.doc_commands import blocks, page
from tests.support.launching import isolated
from tests.support.programs import needs, require
from trizone.cli.cluster_generate import generate
from trizone.cluster.configuration import read_settings
from trizone.cluster.security.https import HttpsContext
from trizone.cluster.settings import AutoAdminSettings, RouterSettings, StorageNodeSettings
from trizone.cluster.system import files as system_files
from trizone.errors import CommandError

MANUAL = page("docs/running/servers.md")
SMALL, _, SECTION = map(dedent, blocks(MANUAL, "toml"))
LARGE = SMALL + SECTION
KINDS = {"storagenode": StorageNodeSettings, "autoadmin": AutoAdminSettings, "router": RouterSettings}
ROOT = Path("servers")


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def contents():
    return {str(path.relative_to(ROOT)): path.read_bytes() for path in ROOT.rglob("*") if path.is_file()}


def generated(text, *decommissioned):
    Path("servers.toml").write_text(text)
    generate(Path("servers.toml"), None, decommissioned)
    return contents()


def settings_of(host, instance):
    etc = ROOT / f"hosts/{host}.example.com/etc/trizone"
    return read_settings(KINDS[instance.split("-")[0]], [f"{etc}/cluster.toml", f"{etc}/{instance}.toml"], {})


def test_the_manual_shows_a_short_file_and_its_real_output(capsys):
    generated(SMALL)
    assert len(SMALL.splitlines()) <= 20
    assert capsys.readouterr().out.strip() == dedent(blocks(MANUAL, "text")[0]).strip()


@pytest.mark.parametrize("is_declared", [False, True])
def test_a_key_file_brings_a_hint_unless_the_volumes_are_declared_encrypted(capsys, is_declared):
    settings = f'[settings]\nencryption_key_file = "/etc/keys"\nvolume_is_encrypted = {str(is_declared).lower()}'
    generated(SMALL.replace("[settings]", settings))
    assert ("Encryption begins only" in capsys.readouterr().out) != is_declared
    assert {settings_of("a1", each).volume_is_encrypted for each in ("autoadmin", "storagenode")} == {is_declared}


def test_the_processes_of_a_large_server_fit_together():
    files = generated(LARGE)
    processes = [
        settings_of("a1", each) for each in ("autoadmin", "storagenode", "storagenode-2", "router", "router-2")
    ]
    admin, first, second, router, _ = processes
    assert len({port for each in processes for port in (each.listen, each.metrics_listen)}) == 10
    assert (first.data, second.data) == ("/mnt/disk1/storagenode", "/mnt/disk2/storagenode")
    assert set(router.auto_admins) == {"a1.example.com:7001", *admin.others}
    assert (router.auth, router.archive, first.archive) == ("enforce", "file:///mnt/archive", "")
    for path in (*(each.tls_key for each in processes), router.https_key, router.key_file, router.credentials_file):
        assert f"hosts/a1.example.com{path}" in files
    assert b"a1.example.com:8001 port 7701" in files["haproxy/haproxy.cfg"]


@pytest.mark.parametrize("is_generated", [True, False])
def test_haproxy_starts_although_names_do_not_resolve(tmp_path, is_generated):
    require("haproxy")
    (by_hand,) = blocks(page("docs/running/by-hand.md"), "haproxy")
    settings = generated(SMALL)["haproxy/haproxy.cfg"].decode() if is_generated else dedent(by_hand)
    (tmp_path / "haproxy.cfg").write_text(settings.replace(" haproxy\n", " root\n"))  # only a package adds that user
    checked = isolated("haproxy -c -f haproxy.cfg", tmp_path)  # its network has no name server
    assert checked.returncode == 0, checked.stderr
    assert checked.stderr.count("could not resolve") == 3


def test_no_key_is_on_two_servers_and_none_has_the_authoritys():
    files = generated(LARGE + '[servers."b1.example.com"]\nrouters = 0')
    keys = Counter(data for path, data in files.items() if path.startswith("hosts/") and b"PRIVATE KEY" in data)
    assert set(keys.values()) == {1}
    assert files["certs/ca-key.pem"] not in keys
    assert not [path for path in files if re.match(r"hosts/b1.*/(admin.toml|access-keys|operator)", path)]
    assert not [path for path in files if re.search("-key|toml", path) and (ROOT / path).stat().st_mode & 0o077]


def test_a_new_first_server_and_reordered_disks_change_no_other_folder():
    before = generated(LARGE)
    text = LARGE.replace('["a1', '["a0.example.com", "a1').replace('1", "/mnt/disk2', '2", "/mnt/disk1')
    after = generated(text)
    changed = {path for path in before if after[path] != before[path]}
    assert changed == {"secrets/layout.json", "haproxy/haproxy.cfg", "prometheus/prometheus.yml"}
    assert generated(text) == after


def test_a_node_keeps_its_name_when_the_one_before_it_goes():
    generated(LARGE)
    files = generated(LARGE.replace('"/mnt/disk1", ', ""), "a1.example.com-1")
    assert settings_of("a1", "storagenode-2").name == "a1.example.com-2"
    assert "hosts/a1.example.com/etc/trizone/storagenode-key.pem" not in files


def test_only_the_decommissioned_node_can_be_dropped():
    before = generated(SMALL + '[servers."a1.example.com"]\nnodes = 2')
    with pytest.raises(CommandError, match=r"still has a1\.example\.com-1"):
        generated(SMALL, "a1.example.com-1")
    with pytest.raises(CommandError, match=r"decommission b1\.example\.com-1`"):
        generated(SMALL.replace("b1", "b2"), "a1.example.com-2")
    assert contents() == before


def test_a_replaced_server_loses_its_folder_and_passes_on_auto_admin():
    generated(SMALL)
    generated(SMALL.replace("b1", "b2"), "b1.example.com-1")
    assert not (ROOT / "hosts/b1.example.com").exists()
    assert "b2.example.com:7001" in settings_of("a1", "autoadmin").peers


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        (
            '"c1.example.com"',
            '\n"c1.example.com",\n"A1.example.com"',
            "toml, zones.zone-c: a1.example.com is already in zone-a",
        ),
        ('"c1.example.com"', '"c1.example.com:7000"', "toml, zones.zone-c: .* without a port"),
        ('"c1.example.com"', '"c1; reboot"', "toml, zones.zone-c: .* host name"),
        ('"c1.example.com"', '"10.0.0.256"', "toml, zones.zone-c: .* IPv4"),
        ('"c1.example.com"', "", "toml, zones.zone-c: zone-c needs a server"),
        ("zone-c", "# zone-c", "toml, zones: .* three zones"),
        ("endpoint =", "# endpoint =", "name the load balancer"),
        ("https://", "http://", "toml, endpoint: endpoint must be https://"),
        ("db.example.com", "db.example.com:99999", "toml, endpoint: .* port up to 65535"),
        ('"c1.example.com"', '"localhost"', "toml, zones.zone-c: .* that others can reach"),
        ('faults = "on"', 'encryption_key_file = "keys"', "toml, settings.\\w+: .* absolute path"),
        ("/mnt/disk2", "/mnt/archive", "toml, settings.archive: .* overlap with /mnt/archive/storagenode"),
        ("file:///mnt/archive", "file:///mnt/disk1/storagenode/archive", "toml, settings.archive: .* overlap"),
        ("faults =", "fault =", "toml, settings.\\w+: 'fault' is not a setting.*faults"),
        ('"on"', "true", "toml, settings.\\w+: faults has a wrong value"),
        ('faults = "on"', 'auth = "off"', "toml, settings.\\w+: auth cannot"),
        ("file:///mnt/archive", "s3://bucket", "toml, settings.archive: .* needs s3_endpoint"),
        ("file:///mnt/archive", "file:///home/me", "toml, settings.archive: .* /home"),
        ("archive =", "# archive =", "toml, backups: backups need a place"),
        ("keep = 7", "keep = 0", "toml, backups.keep: keep has a wrong value"),
        ('servers."a1.example.com"', "servers.a1.example.com", "toml, servers.*: .* in quotes"),
        ('servers."a1', 'servers."a9', "toml, servers.*: .* in no zone"),
        ("/mnt/disk2", "/mnt/%h $(id)", "toml, servers..a1.example.com..disks: .* absolute path"),
        ("/mnt/disk2", "/mnt/disk1/storagenode", "toml, servers..a1.example.com..disks: .* data directory of another"),
        ("routers", "router", "toml, servers..a1.example.com..router: 'router' is unknown"),
    ],
)
def test_a_mistake_is_named_by_its_key_and_writes_nothing(old, new, message):
    with pytest.raises(CommandError, match=message):
        generated(LARGE.replace(old, new))
    assert not ROOT.exists()


def test_a_moved_archive_and_a_missing_key_of_the_authority_get_warnings(capsys):
    generated(SMALL)
    generated(SMALL)
    assert capsys.readouterr().err == ""
    (ROOT / "certs/ca-key.pem").unlink()
    generated(SMALL.replace("/mnt/archive", "/mnt/other"))
    moved, missing = capsys.readouterr().err.splitlines()
    assert "stay behind in file:///mnt/archive" in moved
    assert "ca-key.pem is missing" in missing


def test_harmful_changes_are_refused():
    before = generated(SMALL)
    for text, message in {
        SMALL.replace("us-east-1", "eu-west-1"): "toml, region: .* keeps its region",
        SMALL.replace("zone-a", "zone-x"): "toml, zones.zone-x: .* holds data of zone-a",
        SMALL.replace("b1", "b2").replace("c1", "c2"): "two auto-admins",
        SMALL.replace("b1", "b2"): "decommission b1.example.com-1",
        LARGE: "in /var/lib/trizone/storagenode on a1",
    }.items():
        with pytest.raises(CommandError, match=message):
            generated(text)
    assert contents() == before


def test_a_lost_secret_is_never_replaced():
    files = generated(SMALL)
    for path in ("certs/ca.pem", *(each for each in files if each.startswith("secrets/"))):
        (ROOT / path).unlink()
        with pytest.raises(CommandError, match="Restore it"):
            generated(SMALL)
        (ROOT / path).write_bytes(files[path])
    assert contents() == files


def test_a_damaged_authority_reaches_no_server():
    authority = generated(SMALL)["certs/ca.pem"]
    (ROOT / "certs/ca.pem").write_bytes(authority[:200])
    with pytest.raises(CommandError, match=r"ca\.pem is missing or damaged"):
        generated(SMALL)
    assert contents()["hosts/a1.example.com/etc/trizone/ca.pem"] == authority


def test_a_server_that_takes_a_former_name_gets_none_of_its_keys():
    larger = SMALL.replace('"a1.example.com"', '"a1.example.com", "a2.example.com"')
    before = generated(larger)
    (ROOT / "certs/a2.example.com-replicator.pem").write_text("issued by hand")
    left = [path for path in generated(SMALL, "a2.example.com-1") if "a2" in path]
    assert left == ["certs/a2.example.com-replicator.pem"]
    after = generated(larger)
    keys = [path for path in before if re.fullmatch(r"hosts/.*-key\.pem", path)]
    assert [path for path in keys if after[path] != before[path]] == [path for path in keys if "a2" in path]


def test_a_key_that_an_interrupted_run_left_without_its_certificate_is_replaced():
    before = generated(SMALL)
    generated(SMALL.replace("db.example", "new.example"))
    (ROOT / "certs/a1.example.com-https.pem").write_bytes(before["certs/a1.example.com-https.pem"])
    generated(SMALL)
    etc = ROOT / "hosts/a1.example.com/etc/trizone"
    assert HttpsContext(f"{etc}/https.pem", f"{etc}/https-key.pem").lifetimes


def test_all_secrets_are_on_the_disk_before_a_server_can_have_them(monkeypatch):
    synced = set()

    def note(descriptor):
        if not (ROOT / "hosts").exists():
            synced.add(os.fstat(descriptor).st_ino)

    monkeypatch.setattr(system_files, "_FULL_SYNC", None)
    monkeypatch.setattr(os, "fsync", note)
    generated(SMALL)
    paths = [ROOT, *(path for name in ("certs", "secrets") for path in (ROOT / name, *(ROOT / name).iterdir()))]
    assert [path for path in paths if path.stat().st_ino not in synced] == []


def test_a_folder_with_other_files_is_left_alone():
    (ROOT / "hosts").mkdir(parents=True)
    with pytest.raises(CommandError, match="other files"):
        generated(SMALL)


@pytest.mark.extended
@needs("systemd-analyze")
def test_systemd_accepts_the_units():
    generated(LARGE)
    folder = (ROOT / "hosts/a1.example.com/etc/systemd/system").absolute()
    for path in filter(Path.is_file, folder.rglob("*")):  # it checks that the program exists
        path.write_text(path.read_text().replace("/opt/trizone/bin/trizone", sys.executable))
        path.chmod(0o644)
    units = [str(path).removesuffix(".d") for path in folder.iterdir() if path.name != "trizone@.service"]
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", *units], capture_output=True, text=True)
    assert len(units) == 7
    assert (done.returncode, [line for line in done.stderr.splitlines() if "trizone" in line]) == (0, [])


@pytest.mark.extended
@needs("promtool")
def test_prometheus_accepts_its_files():
    generated(LARGE)
    said = subprocess.check_output(["promtool", "check", "config", ROOT / "prometheus/prometheus.yml"], text=True)
    assert "1 rule files found" in said


def test_only_a_new_cluster_needs_an_archive_or_none():
    without = SMALL.partition("[settings]")[0]
    with pytest.raises(CommandError, match=r"settings\.archive: a new cluster needs"):
        generated(without)
    assert not ROOT.exists()
    generated(f'{without}[settings]\narchive = "none"')
    assert settings_of("a1", "autoadmin").archive == "none"
    generated(without)
    assert settings_of("a1", "autoadmin").archive == ""
