"""The output that the manual shows is real.

An *example* is a `sh` block that a `text` block follows at once. A page with examples has a *stage* of the same name in
`stages/`, which runs them with the functions of `steps.sh`, in a network of its own.
"""

import re
import shlex
import shutil
import textwrap
from pathlib import Path

import pytest

from tests.support import doc_output
from tests.support.launching import isolated
from tests.support.sources import ROOT

HERE = Path(__file__).parent
BLOCK = r"((?:(?! *```).*\n)*) *```\n"
EXAMPLE = re.compile(rf"(?m)^ *```sh\n{BLOCK}\n *```text\n{BLOCK}")
PAGES = {
    str(path.relative_to(ROOT / "docs").with_suffix("")): examples
    for path in sorted([*ROOT.glob("docs/using/*.md"), *ROOT.glob("docs/running/*.md")])
    if (examples := EXAMPLE.findall(path.read_text(encoding="utf-8")))
}
STAGES = sorted(str(path.relative_to(HERE / "stages").with_suffix("")) for path in HERE.glob("stages/*/*.sh"))
CHECKED_ELSEWHERE = {"using/sql": "tests/integration/shell/test_prompt.py"}
"""The pages whose examples need more than a shell script, each with its test."""
FOR_EVERY_COMMIT = {"using/getting-started", "using/existing-tests", "running/status"}


def test_every_page_with_examples_is_checked():
    assert set(PAGES) == {*STAGES, *CHECKED_ELSEWHERE}
    for name, test in CHECKED_ELSEWHERE.items():
        assert f"{name}.md" in (ROOT / test).read_text(encoding="utf-8")


@pytest.mark.rotating_repeats
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=pytest.mark.extended if name in FOR_EVERY_COMMIT else pytest.mark.slow)
        for name in STAGES
    ],
)
def test_a_page_shows_real_output(name, tmp_path):
    for number, (commands, output) in enumerate(PAGES[name], 1):
        (tmp_path / f"{number}.sh").write_text(textwrap.dedent(commands), encoding="utf-8")
        (tmp_path / f"{number}.text").write_text(textwrap.dedent(output), encoding="utf-8")
    folder = tmp_path / "project"
    folder.mkdir()
    (folder / "examples").symlink_to(ROOT / "examples")
    paths = {"EXAMPLES": tmp_path, "COMPARE": doc_output.__file__, "ROOT": ROOT, "HOME": tmp_path}
    script = [f"export {variable}={shlex.quote(str(path))}" for variable, path in paths.items()]
    script += [f". {shlex.quote(str(file))}" for file in (HERE / "steps.sh", HERE / "stages" / f"{name}.sh")]
    ended = isolated("\n".join([*script, 'echo "ran $example"']), folder)
    shutil.rmtree(folder)
    assert ended.returncode == 0, ended.stderr
    assert ended.stdout.endswith(f"ran {len(PAGES[name])}\n")


@pytest.mark.parametrize(
    ("shown", "is_same"),
    [
        ("a 1\nb took 2.5 ms\nc", True),
        ("...\nc", True),
        ("a 2\n...", False),
        ("a 1\nc", False),
        ("c\n...\na 1", False),
    ],
)
def test_only_alignment_durations_and_marked_lines_may_differ(shown, is_same):
    try:
        doc_output.assert_shown(shown, "a    1\n\nb took 1.20 s\nc\n")
    except AssertionError:
        assert not is_same
    else:
        assert is_same
