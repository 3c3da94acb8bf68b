"""A check leaves the project's files as its first run has written them, and as the user has edited them."""

import errno
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.checked.running import check
from tests.support.programs import needs
from tests.support.sources import ROOT
from tests.support.suites.running import run_python
from trizone.testing.check import saved_files
from trizone.testing.check.command.node_hook import NodeHook
from trizone.testing.check.write_journal import COPY_BYTES_MAX, WriteJournal
from trizone.toolkit.local.aws_environment import dummy_environment

pytestmark = pytest.mark.timeout(600)

WRITING_TESTS = """
import subprocess, pathlib, pages, races
from shop_tests import NAMES, empty, filled, stored

LOG = open("open.log", "w")

def test_adding(filled, record_testsuite_property):
    races.add_atomically({"name": "a"})
    total = str(stored("n")[0])
    pathlib.Path("golden.txt").write_text(total)
    with open("appended.log", "a") as log:
        log.write(total)
    LOG.write(total)
    record_testsuite_property("total", total)
    subprocess.run(["sh", "-c", f"echo {total} > by_a_child.txt; echo edit >> by_the_user.txt"])
    assert total == "1"

def test_listing(filled):
    assert pages.list_one_page() == NAMES
"""
REPORTING_PLUGIN = """
import pathlib
calls = []

def pytest_runtest_makereport(call):
    calls.append(call.when)

def pytest_sessionfinish():
    pathlib.Path("results.txt").write_text(str(calls.count("call")))
"""


@pytest.mark.extended
def test_reruns_leave_no_results_and_a_partial_run_keeps_the_baseline(tmp_path):
    (tmp_path / "test_it.py").write_text(WRITING_TESTS)
    (tmp_path / "conftest.py").write_text(REPORTING_PLUGIN)
    first = check(tmp_path, "test_it.py", "--junitxml=junit.xml")
    assert {kind for _, _, kind in first.findings()} == {"lost-reply", "short-page"}, first.output
    for name in ("golden.txt", "appended.log", "open.log", "by_a_child.txt"):
        assert (name, (tmp_path / name).read_text().strip()) == (name, "1")
    assert (tmp_path / "by_the_user.txt").read_text().count("edit") > 2
    assert b"2" in saved_in(first.output)
    assert (tmp_path / "results.txt").read_text() == "2"
    assert (tmp_path / "junit.xml").read_text().count("<property ") == 1

    (tmp_path / "report.json").rename(known := tmp_path / "known.json")
    renewing = ("--trizone-baseline=known.json", "--trizone-report=known.json")
    partial = check(tmp_path, "test_it.py", "-k", "listing", *renewing, project=None)
    accepted = {(each["file"], each["line"], each["kind"]) for each in json.loads(known.read_text())["accepted"]}
    assert (partial.code, accepted) == (0, first.findings()), partial.output


WRITING_PROGRAM = """
import pathlib
from shop import client, key, table
from shop_tests import NAMES, create_table

create_table(client)
for name in NAMES:
    table.put_item(Item=key(name))
page = table.scan()
pathlib.Path("golden.txt").write_text(str(page["Count"]))
while "LastEvaluatedKey" in page:
    page = table.scan(ExclusiveStartKey=page["LastEvaluatedKey"])
"""


@pytest.mark.slow
def test_a_command_without_a_hook_ends_with_an_undisturbed_run(tmp_path):
    (tmp_path / "program.py").write_text(WRITING_PROGRAM)
    options = ("--only=short-page", "--", sys.executable, "program.py")
    checked = check(tmp_path, *options, command=("trizone", "run", "--check"))
    assert "checked 1 call site" in checked.output
    assert (tmp_path / "golden.txt").read_text() == "4", checked.output


def files_in(folder):
    """Everything below the folder, with each file's content and mode, and each link's target."""

    def state(path):
        if path.is_symlink():
            return os.readlink(path)
        return path.is_dir() or (path.read_text(), path.stat().st_mode)

    return {str(each.relative_to(folder)): state(each) for each in folder.rglob("*")}


def saved_in(summary):
    """The contents of the files in the folder that the summary names."""
    folder = Path(summary.partition("the files of its reruns to ")[2].splitlines()[0])
    return [each.read_bytes() for each in folder.rglob("*") if each.is_file()]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("tempfile.tempdir", None)
    folder = tmp_path / "project"
    for name in ("written", "appended", "removed", "replaced", "linked", "edited", "old/deep/file", "moved/file"):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)
    (folder / "old/empty").mkdir()
    (folder / "removed").chmod(0o755)
    (folder / "link").symlink_to("linked")
    return folder


PYTHON_CHANGES = """
import os, shutil, subprocess, sys
from pathlib import Path
from trizone.testing.check.plugin.file_guard import FileGuard
from trizone.testing.check.write_journal import WriteJournal

with FileGuard(WriteJournal(Path(sys.argv[1]), [Path.cwd()])).undoing():
    for text in "12":
        Path("written").write_text(text)
    open("appended", "a").write("more")
    Path("link").write_text("through the link")
    os.remove("link")
    os.remove("removed")
    os.makedirs("new/deep")
    shutil.copy("written", "new/deep/file")
    os.close(os.open("new/temporary", os.O_CREAT | os.O_WRONLY))
    os.replace("new/temporary", "replaced")
    os.symlink("written", "new/link")
    shutil.rmtree("old")
    os.rename("moved", "elsewhere")
    subprocess.run(["sh", "-c", "echo by the user > edited; echo > unseen"])
    os.remove("unseen")
    assert not Path("old").exists()
"""
NODE_CHANGES = """
import fs, { writeFileSync } from "node:fs";
import { appendFile, rm } from "node:fs/promises";
import { execSync } from "node:child_process";
import { once } from "node:events";

for (const text of "12") writeFileSync("written", text);
await appendFile(new URL(`file://${process.cwd()}/appended`), "more");
await once(fs.createWriteStream("link").end("through the link"), "close");
fs.unlinkSync("link");
await new Promise((resolve) => fs.unlink("removed", resolve));
fs.mkdirSync("new/deep", { recursive: true });
fs.copyFileSync("written", "new/deep/file");
fs.closeSync(fs.openSync("new/temporary", fs.constants.O_CREAT | fs.constants.O_WRONLY));
fs.renameSync("new/temporary", "replaced");
fs.symlinkSync("written", "new/link");
fs.cpSync("old", "copied", { recursive: true });
await rm("old", { recursive: true });
fs.renameSync("moved", "elsewhere");
execSync("echo by the user > edited");
"""


def with_the_users_edit(files):
    return files | {"edited": ("by the user\n", files["edited"][1])}


def test_every_change_by_python_is_undone_but_not_that_of_another_process(tmp_path, project):
    expected = with_the_users_edit(files_in(project))
    command = [sys.executable, "-c", PYTHON_CHANGES, tmp_path / "journal"]
    subprocess.run(command, cwd=project, env={**os.environ, "PYTHONPATH": str(ROOT)}, check=True)
    assert files_in(project) == expected


def hook_for(project):
    environment = dummy_environment({"PATH": os.environ["PATH"]}, "http://127.0.0.1:1", "us-east-1")
    return NodeHook(project.with_name("hook"), project, environment)


def run_with(hook, project, *command, **variables):
    hook.begin(None, is_rerun=True, hides_failures=False)
    subprocess.run(command, cwd=project, env=hook.environment | variables, check=True)


@needs("node")
def test_every_change_by_node_is_undone_but_not_that_of_another_process(project):
    expected = with_the_users_edit(files_in(project))
    hook = hook_for(project)
    run_with(hook, project, "node", "--input-type=module", "-e", NODE_CHANGES, NODE_V8_COVERAGE="coverage")
    assert list((project / "coverage").iterdir())
    hook.journal.undo()
    assert files_in(project) == expected


@needs("node")
@pytest.mark.parametrize(
    "writes",
    [
        'fs.writeFileSync("out/result", `${process.pid}`)',
        'for (const name of ["result", process.pid]) fs.writeFileSync(`out/${name}`, "one size")',
    ],
)
def test_the_first_runs_results_return_after_a_script_has_removed_them(project, writes):
    script = f"rm -rf out; mkdir out; node -e '{writes}'"
    hook = hook_for(project)
    run_with(hook, project, "sh", "-c", script)
    hook.journal.keep_first_run()
    expected = files_in(project)
    run_with(hook, project, "sh", "-c", script)
    hook.journal.undo()
    assert files_in(project) == expected


RISKY_CHANGES = """
from subprocess import run
run("sleep 0.05; chmod 600 removed; mv written aside; cp edited written; mv appended aside2", shell=True)
os.rename("removed", "backup")
os.rename("../outside", "moved-in")
Path("written").write_text("by the test")
Path("appended").write_text("by the test")
run("mv aside written; mv aside2 appended", shell=True)
os.remove("replaced")
os.link("linked", "replaced")
shutil.rmtree("old")
os.symlink("../shared", "old")
open("large", "a").write("more")
shutil.copyfile("edited", "edited.bak")
run("echo changed > edited; echo unseen > by-a-child", shell=True)
os.rename("moved/file", "file.bak")
os.rename("by-a-child", "moved/file")
Path("linked").touch()
Path("linked").write_text("by the test")
"""
RISKY_IN_NODE = """
const { execSync } = require("node:child_process");
execSync("sleep 0.05; chmod 600 removed; mv written aside; cp edited written; mv appended aside2");
fs.renameSync("removed", "backup");
fs.renameSync("../outside", "moved-in");
fs.writeFileSync("written", "by the test");
fs.writeFileSync("appended", "by the test");
execSync("mv aside written; mv aside2 appended");
fs.unlinkSync("replaced");
fs.linkSync("linked", "replaced");
fs.rmSync("old", { recursive: true });
fs.symlinkSync("../shared", "old");
fs.appendFileSync("large", "more");
fs.copyFileSync("edited", "edited.bak");
execSync("echo changed > edited; echo unseen > by-a-child");
fs.renameSync("moved/file", "file.bak");
fs.renameSync("by-a-child", "moved/file");
fs.utimesSync("linked", 1, 1);
fs.writeFileSync("linked", "by the test");
"""
GUARDED = """
import os, shutil, sys
from pathlib import Path
from trizone.testing.check.plugin.file_guard import FileGuard
from trizone.testing.check.write_journal import WriteJournal

journal = WriteJournal(Path(sys.argv[1]), [Path.cwd()])
with FileGuard(journal).undoing():
    exec(sys.argv[2])
print(*journal.summary())
"""


def guarded(project, changes, *, check=True):
    command = [sys.executable, "-c", GUARDED, project.with_name("journal"), changes]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(command, cwd=project, env=environment, check=check, capture_output=True, text=True)


@pytest.fixture(params=["python", pytest.param("node", marks=needs("node"))])
def undone(request, project):
    """Makes changes in one of the two languages, undoes them, and returns the summary."""
    for file in project.rglob("*"):
        os.utime(file, (1, 1))

    def run(in_python, in_node):
        if request.param == "python":
            return guarded(project, in_python).stdout.strip()
        hook = hook_for(project)
        hook.journal.list_existing()
        run_with(hook, project, "node", "-e", in_node)
        hook.journal.undo()
        return " ".join(hook.journal.summary())

    return run


def test_the_undo_destroys_no_only_copy_and_writes_through_no_link(undone, tmp_path, project):
    """The scripts pause for the coarse clock of files, so that the other program's changes come after the start."""
    (tmp_path / "outside").write_text("outside")
    os.utime(tmp_path / "outside", (1, 1))
    (tmp_path / "shared").mkdir()
    expected = {name: state[0] for name, state in files_in(project).items() if isinstance(state, tuple)}
    with (project / "large").open("w") as large:
        large.truncate(COPY_BYTES_MAX + 1)
    warnings = undone(RISKY_CHANGES, RISKY_IN_NODE)
    del expected["removed"]
    expected["edited"] = "changed\n"
    assert {b"removed", b"outside", b"edited", b"unseen\n", b"by the test"} <= set(saved_in(warnings))
    assert {name: (project / name).read_text() for name in expected} == expected
    assert not list((tmp_path / "shared").iterdir())
    assert "large, which cannot be put back: it has over 32 MB" in warnings
    assert not any((project / name).exists() for name in ("backup", "moved-in", "edited.bak", "file.bak"))


CLOCK_TICK = "touch ../then; until touch ../now && [ ../now -nt ../then ]; do :; done"
STEPS = {
    "shell": ("os.system({!r})", "child_process.execSync({!r})"),
    "copy": ("shutil.copyfile({!r}, {!r})", "fs.copyFileSync({!r}, {!r})"),
    "rewrite": ("Path({1!r}).write_bytes(Path({0!r}).read_bytes())", "fs.writeFileSync({1!r}, fs.readFileSync({0!r}))"),
    "link": ("os.link({!r}, {!r})", "fs.linkSync({!r}, {!r})"),
    "move": ("os.replace({!r}, {!r})", "fs.renameSync({!r}, {!r})"),
    "remove": ("os.remove({!r})", "fs.unlinkSync({!r})"),
}


def scripts(*steps):
    """The steps in Python and in JavaScript. They begin once the coarse clock of files has moved on."""
    steps = (("shell", CLOCK_TICK), *steps)
    return ["\n".join(STEPS[kind][language].format(*paths) for kind, *paths in steps) for language in range(2)]


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("size", "steps"),
    [
        (COPY_BYTES_MAX + 1, [("rewrite", "written", "kept"), ("remove", "written")]),
        (COPY_BYTES_MAX + 1, [("rewrite", "written", "kept"), ("rewrite", "edited", "written")]),
        (COPY_BYTES_MAX + 1, [("link", "written", "kept"), ("remove", "written")]),
        (7, [("shell", "chmod 600 written"), ("rewrite", "written", "kept"), ("remove", "written")]),
        (7, [("shell", "chmod 600 written"), ("rewrite", "written", "kept"), ("rewrite", "edited", "written")]),
        (7, [("copy", "written", "kept"), ("shell", "echo > written")]),
        (7, [("rewrite", "written", "kept"), ("shell", "echo > written")]),
        (7, [("rewrite", "written", "kept"), ("shell", "rm written")]),
        (7, [("copy", "written", "partial"), ("move", "partial", "kept"), ("shell", "echo > written")]),
        (7, [("shell", "chmod 600 written"), ("move", "written", "kept"), ("rewrite", "edited", "written")]),
        (7, [("shell", "mv written aside"), ("rewrite", "edited", "written"), ("shell", "mv aside written")]),
    ],
)
def test_the_only_copy_of_a_file_stays_however_it_was_made(undone, project, size, steps):
    os.truncate(project / "written", size)
    os.utime(project / "written", (1, 1))
    content = (project / "written").read_bytes()
    summary = undone(*scripts(*steps))
    written = project / "written"
    assert (written.exists() and written.read_bytes() == content) or content in saved_in(summary)


@needs("node")
@pytest.mark.parametrize("edit", ["WRITTEN", "an edit of another size"])
@pytest.mark.parametrize(
    ("is_moved", "steps"),
    [
        (True, [("rewrite", "written", "kept"), ("shell", "rm written")]),
        (False, [("shell", "mv written aside"), ("rewrite", "edited", "written"), ("shell", "mv aside written")]),
    ],
)
def test_the_only_copy_of_an_edit_after_the_first_run_stays(project, edit, is_moved, steps):
    hook = hook_for(project)
    run_with(hook, project, "node", "-e", "fs.chmodSync('written', 0o600)")
    hook.journal.keep_first_run()
    run_with(hook, project, "true")
    hook.journal.undo()
    (project / "written").write_text(edit)
    _, in_node = scripts(*steps)
    run_with(hook, project, "node", "-e", in_node)
    hook.journal.undo()
    contents = saved_in(*hook.journal.summary()) if is_moved else [(project / "written").read_bytes()]
    assert edit.encode() in contents


@needs("node")
def test_the_backup_of_a_first_runs_file_stays_if_a_script_overwrites_that_file(project):
    hook = hook_for(project)
    run_with(hook, project, "node", "-e", "fs.writeFileSync('result', 'of the first run')")
    hook.journal.keep_first_run()
    _, in_node = scripts(("rewrite", "result", "kept"), ("shell", "echo > result"))
    run_with(hook, project, "node", "-e", in_node)
    hook.journal.undo()
    assert saved_in(*hook.journal.summary()) == [b"of the first run"]


def test_a_removal_that_fails_for_a_full_folder_leaves_the_users_edits_in_it(undone, project):
    in_python = """
from contextlib import suppress
os.removedirs("old/empty")
with suppress(OSError):
    os.remove("old")
os.system("echo by the user > old/deep/file")
"""
    in_node = """
fs.rmdirSync("old/empty");
for (const remove of [fs.rmdirSync, fs.unlinkSync, fs.rmSync]) assert.throws(() => remove("old"));
child_process.execSync("echo by the user > old/deep/file");
"""
    undone(in_python, in_node)
    assert (project / "old/deep/file").read_text() == "by the user\n"
    assert (project / "old/empty").is_dir()


def test_another_programs_output_that_replaces_a_file_is_saved(undone, project):
    summary = undone(*scripts(("shell", "echo new > partial"), ("move", "partial", "written")))
    assert (saved_in(summary), (project / "written").read_text()) == ([b"new\n"], "written")


def changed_and_undone(project, **texts):
    """Write the files as a rerun would, undo that, and return the summary."""
    journal = WriteJournal(project.with_name("journal"), [project])
    journal.begin()
    for name, text in texts.items():
        journal.before_write(str(project / name))
        (project / name).write_text(text)
    journal.undo()
    return "\n".join(journal.summary())


def test_at_the_bound_a_reruns_files_stay_beside_the_users(project, monkeypatch):
    monkeypatch.setattr(saved_files, "BYTES_MAX", saved_files.BLOCK_BYTES + 10)
    summary = changed_and_undone(project, small="small", large="too large to save", written="changed")
    assert saved_in(summary) == [b"small"]
    assert [each.read_text() for each in sorted(project.glob("written*"))] == ["written", "changed"]
    assert (project / "large").read_text() == "too large to save"
    assert f"files of reruns stay in the project, such as {project / 'large'}" in summary


def earlier_checks(*checks):
    """Make the folders of checks, oldest first, each from its process and the size of its file."""
    folders = [saved_files.SavedFiles().top / f"check-{pid}-{number}" for number, (pid, _) in enumerate(checks)]
    for number, (folder, (_, size)) in enumerate(zip(folders, checks, strict=True)):
        folder.mkdir(parents=True)
        (folder / "file").write_bytes(bytes(size))
        os.utime(folder, (number, number))
    return folders


ENDED = 2**30  # no system gives a process this id


@pytest.mark.parametrize(
    ("checks", "kept"),
    [
        ([(ENDED, 1), (ENDED, 1), (ENDED, 1)], [False, True, True]),
        ([(os.getpid(), 1), (ENDED, 1), (ENDED, 1), (ENDED, 1)], [True, False, True, True]),
        ([(ENDED, 1), (ENDED, 10_000)], [False, True]),
    ],
    ids=["the oldest goes", "a running one stays", "the latest stays"],
)
def test_only_the_oldest_ended_checks_make_room(project, monkeypatch, checks, kept):
    monkeypatch.setattr(saved_files, "BYTES_MAX", 2 * (saved_files.BLOCK_BYTES + 1))
    folders = earlier_checks(*checks)
    assert saved_in(changed_and_undone(project, new="1")) == [b"1"]
    assert [each.exists() for each in folders] == kept


def test_a_check_keeps_its_files_while_others_run(project, monkeypatch):
    monkeypatch.setattr(saved_files, "BYTES_MAX", saved_files.BLOCK_BYTES + 1)
    summaries = [changed_and_undone(project, new=text) for text in "123"]
    assert list(map(saved_in, summaries)) == [[b"1"], [b"2"], [b"3"]]


def test_a_folder_that_another_check_removes_meanwhile_stops_no_saving(project):
    (top := saved_files.SavedFiles().top).mkdir()
    (top / f"check-{ENDED}-gone").symlink_to("nothing")  # it is listed, but cannot be read
    assert saved_in(changed_and_undone(project, new="new")) == [b"new"]


def test_a_file_that_is_saved_twice_in_one_run_keeps_both_contents(project):
    journal = WriteJournal(project.with_name("journal"), [project])
    for text in ("a log's added lines", "what has replaced the log"):
        (project / "log").write_text(text)
        journal.save(str(project / "log"))
    assert sorted(saved_in(*journal.summary())) == [b"a log's added lines", b"what has replaced the log"]


def test_files_move_between_file_systems_and_links_are_not_followed(project, tmp_path, monkeypatch):
    def rename(*_):
        raise OSError(errno.EXDEV, "Invalid cross-device link")

    expected = files_in(project)
    journal = WriteJournal(tmp_path / "journal", [project])
    journal.begin()
    for name in ("new", "to-a-folder"):
        journal.before_entry_change(str(project / name))
    (project / "new").write_text("new")
    (project / "to-a-folder").symlink_to(project / "old")
    monkeypatch.setattr(os, "rename", rename)
    journal.undo()
    assert files_in(project) == expected
    assert saved_in(*journal.summary()) == [b"new"]
    assert [each.readlink() for each in tmp_path.glob(".saved-by-trizone-*/**/to-a-folder")] == [project / "old"]


def test_a_link_in_place_of_the_saved_files_is_not_used(project, tmp_path):
    (elsewhere := tmp_path / "elsewhere").mkdir()
    saved_files.SavedFiles().top.symlink_to(elsewhere)
    assert saved_in(changed_and_undone(project, new="new")) == [b"new"]
    assert not list(elsewhere.iterdir())


@pytest.mark.slow
@needs("git")
def test_git_and_pytest_overlook_saved_files_in_the_project(project, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(project))
    subprocess.run(["git", "init", "-q"], cwd=project, check=True)
    assert saved_in(changed_and_undone(project, **{"test_new.py": "def test_it(): 0"})) == [b"def test_it(): 0"]
    assert "saved" not in subprocess.check_output(["git", "status", "--short"], cwd=project, text=True)
    assert run_python(project, "pytest", "--collect-only").returncode == pytest.ExitCode.NO_TESTS_COLLECTED


def test_a_file_that_is_moved_out_and_back_gives_no_warning(undone, project):
    expected = files_in(project)
    assert undone(*scripts(("move", "written", "../aside"), ("move", "../aside", "written"))) == ""
    assert files_in(project) == expected


def test_a_signal_waits_until_the_files_are_back(project):
    expected = files_in(project)
    changes = """
for name in ("appended", "written"):
    Path(name).write_text("changed")
copy = shutil.copyfile
shutil.copyfile = lambda *paths, **options: (os.kill(os.getpid(), 15), copy(*paths, **options))
"""
    assert guarded(project, changes, check=False).returncode == -15
    assert files_in(project) == expected


def saved_content(warning):
    return Path(warning.partition("earlier content is in ")[2].partition(". The check")[0]).read_text()


FULL_DISK = """
def copy_nothing(*paths):
    raise OSError(28, "No space left on device")
shutil.copyfile = copy_nothing
"""


@pytest.mark.parametrize("obstacle", ["os.makedirs('written/in the way')", FULL_DISK], ids=["folder", "full disk"])
def test_a_file_that_cannot_be_put_back_keeps_its_copy(project, obstacle):
    assert saved_content(guarded(project, f"os.remove('written')\n{obstacle}").stdout) == "written"


INTERRUPTED_TESTS = """
import os, pathlib, pytest, races, threading
from shop_tests import empty, filled

runs = []

@pytest.fixture
def own_settings():
    os.rename("settings", "settings.bak")
    pathlib.Path("settings").write_text("the test's")
    yield
    os.remove("settings")
    os.rename("settings.bak", "settings")
    if len(runs) > 1:
        LAST_STEP

def test_adding(own_settings, filled):
    runs.append(races.add_atomically({"name": "a"}))
    if len(runs) > 1:
        raise KeyboardInterrupt
"""


@pytest.mark.slow
@pytest.mark.parametrize("last_step", ["pass", "pytest.fail()", "threading.Event().wait()", "raise KeyboardInterrupt"])
def test_an_interrupted_rerun_is_torn_down_before_it_is_undone(tmp_path, last_step):
    (tmp_path / "test_it.py").write_text(INTERRUPTED_TESTS.replace("LAST_STEP", last_step))
    (tmp_path / "settings").write_text("the user's")
    ended = check(tmp_path, "test_it.py")
    assert ended.code == pytest.ExitCode.INTERRUPTED, ended.output
    assert (tmp_path / "report.json").exists()
    assert [each.read_text() for each in tmp_path.glob("settings*")] == ["the user's"]
