"""A module outside the tests' folders is checked whatever its name, unless the user excludes it."""

import json
import os
import subprocess

import pytest

from tests.support.checked.running import check
from tests.support.programs import needs
from trizone.testing.check.command.node_hook import NodeHook
from trizone.toolkit.local.aws_environment import dummy_environment

READER = """
from shop import table

def names():
    return [item["sk"] for item in table.scan()["Items"]]
"""
TESTS = """
import {modules}
from shop_tests import NAMES, empty, filled

def test_names(filled):
    for module in [{modules}]:
        assert module.names() == NAMES
"""


def write_readers(folder, *modules, excluded=()):
    """Write modules that each drop a page, and one test that calls them all."""
    for name in modules:
        file = folder / f"{name.replace('.', '/')}.py"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("# trizone: test code" * (name in excluded) + READER)
    (folder / "test_it.py").write_text(TESTS.format(modules=", ".join(modules)))


@pytest.mark.extended
def test_python_modules_are_checked_or_named(tmp_path):
    write_readers(tmp_path, "dynamo_utils", "testutils.db", "seeding", "ab_test", "testing.db", excluded=["seeding"])
    checked = check(tmp_path, "test_it.py")
    assert {each["file"] for each in checked.report["sites"]} == {"dynamo_utils.py", "testutils/db.py"}, checked.output
    assert checked.findings() == {("dynamo_utils.py", 5, "short-page"), ("testutils/db.py", 5, "short-page")}
    assert checked.code == 1
    assert "their requests get no faults\n  ab_test.py, seeding.py, shop_tests.py\n" in checked.output


@needs("node")
def test_only_the_application_has_frames_in_javascript(tmp_path):
    project = tmp_path / "project"
    files = ["src/dynamoUtils.js", "src/testutils/db.js", "src/seeding.js", "test/db.js"]
    for name in files:
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        comment = "// trizone: test code\n" * (name == "src/seeding.js")
        (project / name).write_text(comment + "module.exports = (stacks) => stacks.currentStack().application;")
    modules = ", ".join(f"require('./{name}')" for name in files)
    (project / "shop.test.js").write_text(
        f"const stacks = require({json.dumps(str(tmp_path / 'hook/stacks.cjs'))});"
        f"const frames = [{modules}].flatMap((each) => each(stacks));"
        "console.log(frames.map((each) => each.file).join());"
    )
    hook = NodeHook(tmp_path / "hook", project, dummy_environment({}, "http://127.0.0.1:1", "us-east-1"))
    hook.begin(None, is_rerun=False, hides_failures=False)
    shown = subprocess.check_output(["node", "shop.test.js"], cwd=project, env={"PATH": os.environ["PATH"]}, text=True)
    assert shown.strip() == "src/dynamoUtils.js,src/testutils/db.js"
