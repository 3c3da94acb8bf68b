"""`trizone run --check` names the lines and tests of a suite that uses the SDK v3."""

import json

import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, RUN_SECONDS_MAX, Client, NotHereError, prepare
from tests.support.checked.running import HERE, check, marked
from tests.support.sources import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + RUN_SECONDS_MAX)]

PROJECT = HERE / "javascript"
RUNNERS = {
    "jest": (["node_modules/.bin/jest", "--rootDir=."], "shop.test.js > countByAdding"),
    "vitest": (["node_modules/.bin/vitest", "run", "--globals"], "shop.test.js > countByAdding"),
    "node": (["node", "--test", "shop.test.js"], "shop.test.js:"),
}


@pytest.mark.parametrize("runner", RUNNERS)
def test_exactly_the_marked_lines_are_confirmed(tmp_path, runner):
    example = "vitest" if runner == "vitest" else "jest"
    packages = json.loads((ROOT / "examples/javascript" / example / "package.json").read_text())["devDependencies"]
    packages["@aws-sdk/lib-dynamodb"] = packages["@aws-sdk/client-dynamodb"]
    client = Client(f"check-{example}", "", node=("--ignore-scripts", *map("@".join, packages.items())))
    try:
        prepare(client, installed := HOME / client.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    (tmp_path / "node_modules").symlink_to(installed / "node_modules")
    (tmp_path / "package.json").write_text("{}")
    command, test = RUNNERS[runner]
    checked = check(tmp_path, "--", *command, project=PROJECT, command=("trizone", "run", "--check"))
    assert checked.findings() == marked("shop.js", project=PROJECT), checked.output
    assert next(each for each in checked.report["findings"] if each["kind"] == "lost-reply")["test"].startswith(test)
