"""How the status and waiting commands show long work."""

from copy import replace

from trizone.cli.report import show
from trizone.cluster.catalog.jobs import Job, PartProgress
from trizone.cluster.wire import admin_pb2
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.client.work_status import WORK_NAMED, running_work
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressEvent, StatusLine

RESTORE = Job("restore", 1, "orders", 0, parts={"all": PartProgress(1, 4)})


def test_a_thousand_backups_take_a_few_lines_and_what_stands_still_comes_first(capsys):
    leader = admin_pb2.StatusReply()
    for number in range(1_000):
        leader.work.add(id=str(number), kind="backup", subject=f"t{number}", fraction=number / 1_000, remaining_s=9_000)
    leader.work.add(id="job", kind="restore", subject="orders", fraction=0.25, stalled_s=300, note="retrying")
    status = Status("", (), (), work=running_work({"job": RESTORE}, [admin_pb2.StatusReply(), leader]))
    show(status, as_json=False)
    lines = capsys.readouterr().out.partition("running:\n")[2].splitlines()
    assert lines[:2] == [
        "  restore of orders: 25%, no progress for 5 minutes (retrying)",
        "  backup of t999: 99%, about 2.5 hours to go",
    ]
    assert lines[WORK_NAMED:] == ["  trizone status --details lists all 1,001 that are running."]
    show(status, as_json=False, details=True)
    assert capsys.readouterr().out.count("backup of") == 1_000


def test_the_catalog_says_which_jobs_run_whatever_the_leader_has_seen():
    leader = admin_pb2.StatusReply(work=[admin_pb2.WorkProgress(id="ended", kind="restore")])
    (found,) = running_work({"ended": RESTORE.ended_as("COMPLETED", 1), "new": RESTORE}, [leader])
    assert (found.id, found.progress, found.outlook) == ("new", 0.25, "")
    subjects = ("orders", "orders/index", "orders, partition 2 (size)", "orders2")
    assert [replace(found, subject=each).is_of("orders") for each in subjects] == [True, True, True, False]


def test_a_status_line_has_the_remaining_time_of_its_own_work_only():
    line = StatusLine(iter([0, 10, 20, 200, 210]).__next__)
    texts = [line.text(ProgressEvent("status", "5 items", fraction)) for fraction in (0, 0.25, 0.5, 0.5)]
    assert [text.partition("% ")[2] for text in texts] == [
        "5 items",
        "5 items",
        "5 items, about 20 s to go",
        "5 items, no progress for 3 minutes",
    ]
    assert line.text(NO_STATUS) == ""
    assert line.text(ProgressEvent("status", "next", 0.5)).endswith("50% next")
