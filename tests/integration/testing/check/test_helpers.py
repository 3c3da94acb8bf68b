"""The requests of a test's helpers get no faults, although these lie among the application's files."""

import json
import os
import subprocess

import pytest

from tests.support.checked.running import check
from tests.support.handlers import needs_node
from trizone.testing.check.command.node_hook import NodeHook
from trizone.toolkit.local.aws_environment import dummy_environment

READER = """
from shop import table

def names():
    return [item["sk"] for item in table.scan()["Items"]]
"""
TESTS = """
import catalog, db_helpers, testutils
from shop_tests import NAMES, empty, filled

def test_names(filled):
    assert catalog.names() == db_helpers.names() == testutils.names() == NAMES
"""


@pytest.mark.extended
def test_only_the_application_has_sites_in_python(tmp_path):
    for name in ("catalog", "db_helpers", "testutils"):
        (tmp_path / f"{name}.py").write_text(READER)
    (tmp_path / "test_it.py").write_text(TESTS)
    checked = check(tmp_path, "test_it.py")
    assert {each["file"] for each in checked.report["sites"]} == {"catalog.py"}, checked.output
    assert checked.findings() == {("catalog.py", 5, "short-page")}


@needs_node
def test_only_the_application_has_frames_in_javascript(tmp_path):
    project = tmp_path / "project"
    files = ["src/catalog.js", "src/testutils/db.js", "src/helpers/db.js"]
    for name in files:
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text("module.exports = (stacks) => stacks.currentStack().application;")
    modules = ", ".join(f"require('./{name}')" for name in files)
    (project / "shop.test.js").write_text(
        f"const stacks = require({json.dumps(str(tmp_path / 'hook/stacks.cjs'))});"
        f"const frames = [{modules}].flatMap((each) => each(stacks));"
        "console.log(frames.map((each) => each.file).join());"
    )
    hook = NodeHook(tmp_path / "hook", project, dummy_environment({}, "http://127.0.0.1:1", "us-east-1"))
    hook.begin(None, is_rerun=False, hides_failures=False)
    shown = subprocess.check_output(["node", "shop.test.js"], cwd=project, env={"PATH": os.environ["PATH"]}, text=True)
    assert shown.strip() == "src/catalog.js"
