"""`tools/test full` continues after an interruption, and forgets no failure."""

import shutil
import subprocess
from pathlib import Path

import pytest

STAGES = 10
STAGE = '#!/bin/sh\necho >>.venv/calls\nexit "$(sed -n "$(grep -c "" .venv/calls)p" .venv/statuses)"\n'
COMMIT = "git add . && git -c user.name=test -c user.email=test@example.com commit -qm change"

pytestmark = pytest.mark.skipif(not shutil.which("git"), reason="needs git")


@pytest.fixture
def checkout(tmp_path):
    for name, text in {".venv/bin/python": STAGE, "tools/test-compose": STAGE, "tools/seaweed": "exit 1"}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    shutil.copy(Path(__file__).parents[2] / "tools/test", tmp_path / "tools")
    subprocess.run(["sh", "-c", f"git init -q && echo .venv >.gitignore && {COMMIT}"], cwd=tmp_path, check=True)
    return tmp_path


def run(checkout, *statuses, arguments=("full",)):
    """The first stages end with `statuses`. Returns the exit status, how many stages ran, and the errors."""
    (checkout / ".venv/statuses").write_text("".join(f"{status}\n" for status in (*statuses, *[0] * STAGES)))
    (checkout / ".venv/calls").write_text("")
    ended = subprocess.run([checkout / "tools/test", *arguments], capture_output=True, text=True)
    return ended.returncode, len((checkout / ".venv/calls").read_text()), ended.stderr


def test_a_continued_run_keeps_its_failures_and_the_next_run_starts_again(checkout):
    assert run(checkout, 0, 0, 1, 2) == (2, 4, "")
    assert run(checkout) == (1, STAGES - 3, "== FAILED: simulation\n")
    assert run(checkout) == (0, STAGES, "")


@pytest.mark.parametrize(("change", "more"), [("touch new", []), (f"touch new && {COMMIT}", []), ("true", ["-x"])])
def test_other_code_or_arguments_start_again(checkout, change, more):
    run(checkout, 0, 0, 2)
    subprocess.run(["sh", "-c", change], cwd=checkout, check=True)
    assert run(checkout, arguments=("full", *more)) == (0, STAGES, "")


def test_stages_that_ran_on_edited_code_do_not_count(checkout):
    (checkout / ".venv/bin/python").write_text(STAGE.replace("echo", "touch edit; echo"))
    run(checkout, 0, 0, 2)
    (checkout / "edit").unlink()
    assert run(checkout, 1) == (1, STAGES, "== FAILED: unit and property\n")


def test_a_standard_run_ends_at_the_first_failure(checkout):
    assert run(checkout, 0, 1, arguments=("standard",)) == (1, 2, "")
