"""The shell and the demo in a real terminal."""

import re
import signal
import stat
from pathlib import Path

import pytest

from tests.support.doc_commands import blocks, page
from tests.support.doc_output import assert_shown
from tests.support.launching import called, is_alive, pids_of, trizone_command
from tests.support.terminal import EDITING_BEGINS, EDITING_ENDS, in_terminal
from tests.support.waiting import eventually
from trizone.toolkit.local.discovery import find_directory

PROMPT = EDITING_BEGINS
ANY_ZONE = "(?<=us-east-1)[abc]"
UP = "\x1b[A"
CTRL_C = "\x03"
CTRL_D = "\x04"


def answer(terminal, line):
    """Type a line at the prompt, and return what is printed before the next prompt."""
    terminal.type(f"\x1b[200~{line}\x1b[201~\r")
    terminal.expect(EDITING_ENDS)
    return terminal.expect(PROMPT).removesuffix(PROMPT)


def test_a_session_with_completion_pages_interruptions_and_history(cluster, sql, tmp_path):
    sql("\\create events PK SK:N")
    with cluster.resource().Table("events").batch_writer() as batch:
        for number in range(50):
            batch.put_item({"PK": "p", "SK": number, "payload": f"\x1b]0;title\x07row{number}."})
    command = trizone_command("sql", cluster.endpoint)
    state = {"XDG_STATE_HOME": str(tmp_path)}
    with in_terminal(command, state) as terminal:
        terminal.expect(PROMPT)
        terminal.type("select * from eve\t")
        terminal.expect("nts")
        terminal.type(" where pay\t")
        terminal.expect("load")
        terminal.type(" <> ''\r")
        terminal.expect("End with ;")
        terminal.type(";\r")
        assert re.findall(r"row(\d+)", terminal.expect("Space shows more")) == list(map(str, range(20)))
        terminal.type(" ")
        assert "row20." in terminal.expect(r"row39\.")
        assert "row40." not in terminal.expect("Space shows more")
        terminal.type("q")
        assert "row40." not in terminal.expect(r"50 items in [\d.]+ m?s, 1 read unit, by a scan of table events\.")
        assert b"\x1b]0;title" not in terminal.raw

        terminal.expect(PROMPT)
        assert "There is no table absent" in answer(terminal, "select * from absent;")

        # Ctrl-C ends a statement that waits for its response, and the next one gets its own.
        slow = ("slow", "--table", "events", "--operation", "ExecuteStatement", "--delay", "30", "--next", "1")
        assert called("fault", "add", *slow, cluster.endpoint).returncode == 0
        terminal.type("select SK from events where PK = 'p' and SK = 7;\r")
        eventually(lambda: "slow" not in called("fault", "list", cluster.endpoint).stdout)
        terminal.expect("Waiting for the cluster")
        terminal.type(CTRL_C)
        terminal.expect(rf"Stopped\.\s+{PROMPT}")
        assert answer(terminal, "select SK from events where PK = 'p' and SK = 8;").split()[:3] == ["SK", "--", "8"]

        terminal.type(f"delete from events{CTRL_C}")
        terminal.expect(PROMPT)
        terminal.type(CTRL_D)
        assert terminal.wait() == 0

    assert stat.S_IMODE((tmp_path / "trizone" / "sql-history").stat().st_mode) == 0o600
    with in_terminal(command, state) as terminal:
        terminal.expect(PROMPT)
        terminal.type(UP)
        terminal.expect("SK = 8;")


def test_the_prompt_needs_no_history_and_a_command_ends_an_unfinished_statement(cluster, tmp_path):
    (tmp_path / "file").touch()
    with in_terminal(trizone_command("sql", cluster.endpoint), {"XDG_STATE_HOME": str(tmp_path / "file")}) as terminal:
        terminal.expect(PROMPT)
        assert "Reads are strongly consistent" in answer(terminal, "\\reads")
        terminal.type("delete from events\r")
        terminal.expect("End with ;")
        terminal.type("\\quit\r")
        terminal.expect("has no semicolon, so it is not run")
        assert terminal.wait() == 0


def started_demo(terminal):
    """Return the demo's greeting, its temporary folder and its processes."""
    greeting = terminal.expect(PROMPT)
    data = find_directory("127.0.0.1", int(re.search(r"127\.0\.0\.1:(\d+)", greeting)[1]))
    return greeting.removesuffix(PROMPT), data.parent, list(pids_of(data).values())


def test_the_demos_own_hints_lead_through_a_failover(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with in_terminal(trizone_command("demo"), {"HOME": str(tmp_path)}, columns=80) as terminal:
        greeting, folder, pids = started_demo(terminal)
        assert_shown(blocks(page("docs/using/sql.md", "Try it"), "text")[0], greeting, ANY_ZONE)
        query, locate, kill, again, status = re.findall(r"^   (\S.*)", greeting, re.MULTILINE)
        node = kill.split()[1]
        assert "Customer 1" in answer(terminal, query)
        assert re.search(rf"{node} +\S+ +leader", answer(terminal, locate))
        terminal.type(CTRL_C)  # which must not reach the cluster
        terminal.expect(PROMPT)
        answer(terminal, kill)
        assert sum(map(is_alive, pids)) == len(pids) - 1
        assert "Customer 1" in answer(terminal, again)
        shown = answer(terminal, status)
        assert f"missing on {node}" in shown
        assert max(map(len, shown.splitlines())) <= 80
        answer(terminal, "\\restart")
        eventually(lambda: "no answer" not in answer(terminal, locate))
        terminal.type("\\quit\r")
        assert terminal.wait() == 0
    assert not [pid for pid in pids if is_alive(pid)]
    assert not folder.exists()
    assert not list(Path().iterdir())


@pytest.mark.rotating
@pytest.mark.parametrize("end", ["hang up", "kill"])
def test_the_demo_leaves_nothing_however_it_ends(end):
    with in_terminal(trizone_command("demo")) as terminal:
        _, folder, pids = started_demo(terminal)
        if end == "kill":
            terminal.process.send_signal(signal.SIGKILL)
        else:
            terminal.close()
        eventually(lambda: not folder.exists() and not any(map(is_alive, pids)), timeout=60)


@pytest.mark.rotating
@pytest.mark.parametrize("path", ["README.md", "docs/using/sql.md"])
def test_the_pages_transcripts_are_real(path):
    sessions = [block for block in blocks(page(path), "text") if block.startswith("trizone> ")]
    transcript = "".join(block for block in sessions if "Type yes" not in block)  # test_warnings.py answers that one
    steps = re.findall(r"^trizone> (.*)\n((?:(?!trizone> ).*\n)*)", transcript, re.MULTILINE)
    assert steps
    with in_terminal(trizone_command("demo"), rows=50) as terminal:
        greeting, _, _ = started_demo(terminal)
        kill = re.search(r"\\kill \S+", greeting)[0]
        for line, shown in steps:
            actual = answer(terminal, kill if line.startswith("\\kill") else line)
            if line.startswith("\\locate"):  # any zone may lead, and positions count elections
                shown, actual = (re.sub(r"leader|follower|(?<= )\d+(?!\S)", "#", each) for each in (shown, actual))
            assert_shown(shown, actual, ANY_ZONE)
