"""`trizone archive verify`, cluster restores from damaged or shared archives, and restores into another region."""

import json
import shutil

import pytest

from tests.integration.backups.calls import back_up, contents, put, refusal
from tests.integration.backups.sites import Site, client_at
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.support.launching import running
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.cluster.clients.commands import ReportDamage
from trizone.dynamo.errors import unavailable
from trizone.operator_tools.backup import restore
from trizone.toolkit.client import connect, router_client

pytestmark = pytest.mark.timeout(240)


def latest_time(client, table="orders"):
    shown = client.update_continuous_backups(**recovery_request(table))["ContinuousBackupsDescription"]
    return shown["PointInTimeRecoveryDescription"]["LatestRestorableDateTime"]


@pytest.fixture
def site(tmp_path, capsys):
    return Site(tmp_path, capsys)


@pytest.mark.slow
def test_verify_names_the_damage_and_a_restore_takes_the_last_intact_time(site):
    with site.cluster("old") as client:
        assert "no backups" in site.command("archive", "verify")
        client.create_table(**table_request("orders"))
        put(client, "orders", a=1)
        early = latest_time(client)
        put(client, "orders", b=2)
        site.command("cluster", "backup", "nightly")
        put(client, "orders", c=3)
        latest_time(client)
        before = set(site.archive.glob("clusters/*/data/*/*"))
        put(client, "orders", d=4)
        latest_time(client)
        assert "Everything can be restored" in site.command("archive", "verify", "--read-data")
        assert "nightly" in site.command("archive", "verify", site.endpoint, alone=True)
    (last,) = set(site.archive.glob("clusters/*/data/*/*")) - before
    last.write_bytes(b"?" + last.read_bytes()[1:])
    whole = {"backup": "yes", "window": "yes", "cluster backup": "yes", "latest state": "yes"}
    assert site.verdicts(code=0) == (whole, [])
    damage = [{"key": str(last.relative_to(site.archive)), "problem": "damaged"}]
    assert site.verdicts("--read-data", code=1) == (whole | {"window": "partly", "latest state": "partly"}, damage)
    assert "no archive of Trizone" in site.command("archive", "verify", "--archive", site.folder / "typo", code=1)
    assert ". Without a cluster" in site.command("archive", "verify", "--data", site.folder / "old", code=1)
    next(site.archive.glob("catalogs/latest-*")).unlink()

    with site.cluster("new") as client:
        now = f"{last.stat().st_mtime + 1:.3f}"
        assert last.name in site.command("cluster", "restore", "--time", now, code=1)
        assert "only its own time" in site.command("cluster", "restore", "nightly", "--time", now, code=2)
        assert "created after" in site.command("cluster", "restore", "--time", "2020-01-01", code=1)
        assert client.list_tables()["TableNames"] == []
        assert "its last intact time" in (first := site.command("cluster", "restore", code=1))
        assert site.command("cluster", "restore", code=1) == first
        assert contents(client, "orders") == {"a": 1, "b": 2, "c": 3}
        client.delete_table(TableName="orders")
        former = f"latest-{last.parents[2].name}"
        site.command("cluster", "restore", former, "--time", early.isoformat())
        assert contents(client, "orders") == {"a": 1}


@pytest.mark.slow
def test_verify_tells_auto_admin_of_damage_and_only_warns_if_it_cannot(site, monkeypatch):
    def verify(*target):
        return site.command("archive", "verify", "--read-data", *target, code=1, alone=bool(target))

    def is_known(path):
        return any(path.name in each for each in connect(site.folder / "only").status().archive.problems)

    with site.cluster("only") as client:
        client.create_table(**table_request("orders"))
        put(client, "orders", a=1)
        back_up(client, "orders")
        damaged = min(site.archive.glob("clusters/*/data/*/*"), key=lambda path: path.name)
        damaged.write_bytes(b"?" + damaged.read_bytes()[1:])
        assert "uto-admin" not in verify("--archive", site.archive)
        with monkeypatch.context() as patched:
            patched.setattr(router_client, "COMMANDS_PATH", "/trizone/commands/Unknown")  # as for an older router
            patched.setattr(ReportDamage, "run", refuse)
            for target in ((), (site.endpoint,)):
                assert "warning: auto-admin was not told" in verify(*target)
        assert not is_known(damaged)
        assert "Auto-admin checks" in verify(site.endpoint)
        eventually(lambda: is_known(damaged), "auto-admin has found the damage")
        assert "Auto-admin checks" in verify()


async def refuse(*_) -> int:
    raise unavailable("No auto-admin answers.")


@pytest.mark.slow
def test_a_repeated_restore_reports_the_time_of_the_job_that_it_finds_running(site, monkeypatch):
    async def start_and_stop(*arguments):
        await start(*arguments)
        raise restore.CommandError("Interrupted.", code=1)

    async def choose_earlier(past, *, read_data):
        source, _ = await choose(past, read_data=read_data)
        return restore.Choice(source.at(source.root, source.table, source.period.last - 1), "of later damage")

    with site.cluster("old") as client:
        client.create_table(**table_request("orders"))
        latest_time(client)
        put(client, "orders", a=1)
        latest_time(client)
    start, choose = restore._start_job, restore.TablePast.choose
    with site.cluster("new") as client:
        with monkeypatch.context() as patched:
            patched.setattr(restore, "_start_job", start_and_stop)
            site.command("cluster", "restore", code=1)
        monkeypatch.setattr(restore.TablePast, "choose", choose_earlier)
        assert "later damage" not in site.command("cluster", "restore")
        assert contents(client, "orders") == {"a": 1}


@pytest.mark.slow
def test_a_restore_warns_of_what_it_cannot_prove_and_the_former_cluster_can_be_deleted(site):
    with site.cluster("old") as client:
        assert site.archive.as_uri() in site.command("cluster", "restore", code=1)
        assert "reserved" in site.command("cluster", "backup", "latest-x", code=1)
        for name in ("plain", "gone", "orders"):
            created = client.create_table(**table_request(name))["TableDescription"]["CreationDateTime"]
        latest_time(client, "gone")
        client.delete_table(TableName="gone")
        eventually(lambda: "AVAILABLE" in str(client.list_backups(BackupType="SYSTEM")))
        latest_time(client)
        site.command("cluster", "backup", "nightly")
        put(client, "orders", a=1)
        latest_time(client)
    (former,) = site.archive.glob("clusters/*")
    assert "warning" not in site.command("archive", "verify", "--archive", site.archive)
    last = max(former.glob("data/*/*"), key=lambda path: path.name)
    unlisted = last.with_name("f" + last.name[1:])  # as if the manifest that named it were lost
    shutil.copy(last, unlisted)
    assert "1 object newer than the last manifest" in site.command("archive", "verify", "--archive", site.archive)

    with site.cluster("new", "--region", "eu-west-1"):
        client = client_at(site.endpoint, "eu-west-1")
        shown = site.command("cluster", "restore", "--time", f"{created.timestamp() + 0.002:.3f}", code=1)
        assert "plain: not restored, because the archive holds it only from" in shown
        for name in client.list_tables()["TableNames"]:
            client.delete_table(TableName=name)
        shown = site.command("cluster", "restore", "--key-file", site.folder / "typo.key")
        for warning in ("1 object newer", "was in us-east-1", "there is no key file"):
            assert warning in shown
        assert "second, empty cluster" in site.command("cluster", "restore", "nightly", code=1)

        site.command("cluster", "backup", "--delete", f"{former.name}/nightly")
        (system,) = client.list_backups(BackupType="ALL")["BackupSummaries"]
        client.delete_backup(BackupArn=system["BackupArn"])
        shutil.rmtree(former)
        (site.archive / f"catalogs/latest-{former.name}").unlink()
        assert former.name not in site.command("archive", "verify") + site.command("cluster", "backup", "--list")


def test_verify_explains_a_wrong_archive(site, capsys):
    for url in ("file://archive", "file:/archive", "s3:/bucket"):
        assert "--archive takes a folder" in site.command("archive", "verify", "--archive", url, code=2)
    site.archive.touch()
    assert "it is a file" in site.command("archive", "verify", "--archive", site.archive, code=1)
    with pytest.raises(SystemExit):
        main(["archive", "verify", "/mnt/backups"])
    assert "with --archive" in capsys.readouterr().err


@pytest.mark.slow
def test_names_of_cluster_backups_belong_to_their_cluster(site):
    for name in ("one", "two"):
        with site.cluster(name) as client:
            client.create_table(**table_request(name))
            if name == "two":
                assert "belongs to another cluster" in site.command("cluster", "backup", "--delete", "nightly", code=1)
                site.command("cluster", "backup", "nightly")
                site.command("cluster", "backup", "--delete", "nightly")
            site.command("cluster", "backup", "nightly")
            if name == "one":
                first = next(site.archive.glob("clusters/*")).name
    with site.cluster("new") as client:
        assert f"{first}/nightly" in site.command("cluster", "restore", "nightly", code=1)
        site.command("cluster", "restore", f"{first}/nightly")
        assert client.list_tables()["TableNames"] == ["one"]
        site.command("cluster", "backup", "--delete", f"{first}/nightly")
        assert client.list_backups()["BackupSummaries"] == []
        assert site.command("cluster", "backup", "--list").count("nightly") == 1


@pytest.mark.slow
def test_an_original_keeps_what_its_copy_deletes_and_then_needs_only_its_own_folder(site):
    with site.cluster("original") as client:
        client.create_table(**table_request("orders"))
        put(client, "orders", a=1)
        early = latest_time(client)
        site.command("cluster", "backup", "nightly")
    (shared,) = site.archive.glob("clusters/*")
    shutil.copytree(site.folder / "original", site.folder / "copy")
    with site.cluster("copy") as client:
        put(client, "orders", copy=1)
        site.command("cluster", "backup", "--delete", "nightly")
        client.delete_table(TableName="orders")
    with site.cluster("original") as client:
        eventually(lambda: "has forked" in (shown := site.command("status")) and "still need" not in shown)
        assert json.loads(site.command("status", "--json"))["archive"]["forked_from"] == shared.name
        assert "trizone cluster acknowledge rollback" in site.command("status", "--check", code=3)
        assert "no warning" in site.command("cluster", "acknowledge", "failed-job")
        assert "\ntrizone_autoadmin_archive_problems 1.0\n" in site.metrics("autoadmin")
        assert "Acknowledged: The cluster was rolled back" in site.command("cluster", "acknowledge", "rollback")
        site.command("status", "--check", "--wait", "30")
        assert "An operator has acknowledged this." in site.command("status")
        assert "\ntrizone_autoadmin_archive_problems 0.0\n" in site.metrics("autoadmin")
        site.verdicts("--read-data", code=0)
        shutil.rmtree(shared)
        (site.archive / f"catalogs/latest-{shared.name}").unlink()
        assert "cluster backup" in site.command("archive", "verify", "--read-data")
        client.restore_table_to_point_in_time(SourceTableName="orders", TargetTableName="then", RestoreDateTime=early)
        assert contents(client, "then") == {"a": 1}
    with site.cluster("new") as client:
        site.command("cluster", "restore", "nightly")
        assert contents(client, "orders") == {"a": 1}


@pytest.mark.slow
def test_a_strongly_consistent_table_comes_back_as_a_plain_one_and_a_witness_not_at_all(site):
    with site.cluster("old", "--regions", "us-east-1,us-east-2,us-west-2", "--routers", "1") as client:
        client.create_table(**table_request("orders"))
        client.update_table(
            TableName="orders",
            MultiRegionConsistency="STRONG",
            ReplicaUpdates=[{"Create": {"RegionName": "us-east-2"}}],
            GlobalTableWitnessUpdates=[{"Create": {"RegionName": "us-west-2"}}],
        )
        assert contents(client, "orders") == {}
        put(client, "orders", a=1)
        assert contents(client, "orders") == {"a": 1}
        for region, tables in (("us-east-1", "1 table "), ("us-west-2", "0 tables")):
            assert tables in site.command(
                "cluster", "backup", region, "--data", site.folder / "old" / region, alone=True
            )
    with site.cluster("new") as client:
        for name in ("us-west-2", "us-east-1"):
            site.command("cluster", "restore", name)
        put(client, "orders", b=2)
        assert (client.list_tables()["TableNames"], contents(client, "orders")) == (["orders"], {"a": 1, "b": 2})
        assert not {"Replicas", "MultiRegionConsistency"} & client.describe_table(TableName="orders")["Table"].keys()


@pytest.mark.slow
@pytest.mark.parametrize("is_shared", [False, True])
def test_a_table_is_restored_into_another_region(site, is_shared):
    shared = ("--set", f"archive={site.archive.as_uri()}") if is_shared else ()
    data = site.folder / "data"
    with running("--port", "0", "--data", str(data), "--regions", "us-east-1,eu-west-1", *shared) as up:
        up.endpoint()
        home, away = (
            client_at(json.loads((data / region / "run.json").read_text())["endpoint"], region)
            for region in ("us-east-1", "eu-west-1")
        )
        table = home.create_table(**table_request("orders"))["TableDescription"]["TableArn"]
        put(home, "orders", a=1)
        early, backup = latest_time(home), back_up(home, "orders")
        put(home, "orders", b=2)
        plain, restore = {"SSESpecificationOverride": {"Enabled": False}}, away.restore_table_to_point_in_time
        shown = away.restore_table_from_backup(BackupArn=backup, TargetTableName="backup", **plain)["TableDescription"]
        assert (shown["RestoreSummary"]["SourceTableArn"], "eu-west-1" in shown["TableArn"]) == (table, True)
        restore(SourceTableArn=table, TargetTableName="early", RestoreDateTime=early, **plain)
        restore(SourceTableArn=table, TargetTableName="latest", UseLatestRestorableTime=True, **plain)
        assert [contents(away, name) for name in ("backup", "early", "latest")] == [
            {"a": 1},
            {"a": 1},
            {"a": 1, "b": 2},
        ]
        assert "must be provided" in refusal(away.restore_table_from_backup, BackupArn=backup, TargetTableName="other")
        unknown = {"TargetTableName": "other", "UseLatestRestorableTime": True, **plain}
        assert "TableNotFound" in refusal(restore, SourceTableArn=table + "x", **unknown)
        assert "Invalid AWS region" in refusal(restore, SourceTableArn=table.replace("us-east", "us-west"), **unknown)
        assert "window" in site.command("archive", "verify", "--data", data)
