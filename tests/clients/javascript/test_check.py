"""`trizone run --check` names the lines and tests of a suite that uses the SDK v3."""

import json
import shutil
import subprocess

import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, RUN_SECONDS_MAX, Client, NotHereError, prepare
from tests.support.checked.running import HERE, check, marked
from tests.support.programs import path_of
from tests.support.sources import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + RUN_SECONDS_MAX)]

PROJECT = HERE / "javascript"
MAPPERS = HERE / "javascript_mappers"
MODULES = HERE / "javascript_modules"
HABITS = HERE / "javascript_habits"
RUNNERS = {
    "jest": (["node_modules/.bin/jest", "--rootDir=."], "shop.test.js > countByAdding"),
    "vitest": (["node_modules/.bin/vitest", "run", "--globals"], "shop.test.js > countByAdding"),
    "node": (["node", "--test", "shop.test.js"], "shop.test.js:"),
}


def link_packages(folder, runner):
    """Give the folder the SDK and this runner, or skip the test."""
    example = "vitest" if runner == "vitest" else "jest"
    packages = json.loads((ROOT / "examples/javascript" / example / "package.json").read_text())["devDependencies"]
    packages["@aws-sdk/lib-dynamodb"] = packages["@aws-sdk/client-dynamodb"]
    client = Client(f"check-{example}", "", node=("--ignore-scripts", *map("@".join, packages.items())))
    try:
        prepare(client, installed := HOME / client.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    (folder / "node_modules").symlink_to(installed / "node_modules")
    (folder / "package.json").write_text("{}")


@pytest.mark.parametrize("runner", RUNNERS)
def test_exactly_the_marked_lines_are_confirmed(tmp_path, runner):
    link_packages(tmp_path, runner)
    command, test = RUNNERS[runner]
    checked = check(tmp_path, "--", *command, project=PROJECT, command=("trizone", "run", "--check"))
    assert checked.findings() == marked("shop.js", project=PROJECT), checked.output
    assert next(each for each in checked.report["findings"] if each["kind"] == "lost-reply")["test"].startswith(test)


def test_a_module_with_a_helpers_name_is_checked_unless_it_is_excluded(tmp_path):
    link_packages(tmp_path, "node")
    shutil.copy(PROJECT / "shop.js", module := tmp_path / "dynamoUtils.js")
    (tmp_path / "shop.test.js").write_text((PROJECT / "shop.test.js").read_text().replace("shop.js", module.name))

    def checked():
        words = ("--", "node", "--test", "--test-name-pattern=listOnePage", "shop.test.js")
        return check(tmp_path, *words, project=None, command=("trizone", "run", "--check"))

    found = checked()
    assert (found.findings(), found.code) == ({(module.name, 22, "short-page")}, 1), found.output
    module.write_text("// trizone: test code\n" + module.read_text())
    found = checked()
    assert (found.findings(), found.code, f"get no faults\n  {module.name}\n" in found.output) == (set(), 0, True)


TOOLS = (
    "@aws-sdk/client-dynamodb@3.1200.0",
    "@aws-sdk/lib-dynamodb@3.1186.0",
    "cross-env@10.1.0",
    "dynamoose@4.2.0",
    "electrodb@3.9.3",
    "jest@30.5.2",
    "pnpm@12.31.0",
    "turbo@2.11.19",
    "vitest@5.1.2",
    "yarn@1.22.22",
)
OFFLINE = (
    "TURBO_TELEMETRY_DISABLED=1",
    "TURBO_NO_UPDATE_NOTIFIER=1",
    "TURBO_DAEMON=false",
    "npm_config_update_notifier=false",
    "pnpm_config_update_notifier=false",
    "pnpm_config_verify_deps_before_run=false",  # it would install the project anew
    "YARN_DISABLE_SELF_UPDATE_CHECK=true",
)
REPLACING = "NODE_OPTIONS=--experimental-vm-modules"


@pytest.fixture
def folder(tmp_path):
    """A project that has the `TOOLS`, and the library `later`."""
    client = Client("check-tools", "", node=("--ignore-scripts", *TOOLS))
    try:
        prepare(client, installed := HOME / client.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    (modules := tmp_path / "node_modules").mkdir()
    for package in (installed / "node_modules").iterdir():
        (modules / package.name).symlink_to(package)
    shutil.copy(MAPPERS / "later.js", modules)
    write_package(tmp_path, "jest")
    return tmp_path


def write_package(folder, script, **members):
    (folder / "package.json").write_text(json.dumps({"name": folder.name, "scripts": {"test": script}, **members}))


def check_command(folder, *command, project=None):
    return check(folder, "--", "env", *OFFLINE, *command, project=project, command=("trizone", "run", "--check"))


@pytest.mark.parametrize("runner", ["jest", "vitest"])
def test_bugs_behind_mappers_and_wrappers_are_confirmed_at_their_lines(folder, runner):
    checked = check_command(folder, *RUNNERS[runner][0], project=MAPPERS)
    assert checked.findings() == marked("jars.js", "tins.js", "cans.js", project=MAPPERS), checked.output
    assert not checked.findings(confirmed=False), checked.output
    assert "no known caller" not in checked.output
    assert "some are missing" in checked.output
    assert "[object Object]" not in checked.output


@pytest.mark.parametrize(
    ("command", "script"),
    [
        (["npm", "test"], f"{REPLACING} jest"),
        (["npm", "test"], f"cross-env {REPLACING} jest"),
        (["node_modules/.bin/yarn", "test"], f"{REPLACING} jest"),
        (["node_modules/.bin/pnpm", "test"], f"{REPLACING} jest"),
        (["sh", "-c", f"export {REPLACING}; node node_modules/.bin/jest"], ""),
    ],
    ids=["npm", "cross-env", "yarn", "pnpm", "shell"],
)
def test_a_script_may_replace_node_options(folder, command, script):
    write_package(folder, script)
    checked = check_command(folder, *command, project=MODULES)
    assert checked.findings() == marked("counter.mjs", project=MODULES), checked.output
    assert not checked.findings(confirmed=False)


@pytest.mark.parametrize(("options", "other_script"), [("", "true"), ("--env-mode=strict --cache=local:rw", "false")])
def test_turborepo_runs_every_package_in_every_rerun(folder, options, other_script):
    write_package(
        folder, f"turbo run test --concurrency=1 {options}", workspaces=["apps/*"], packageManager="npm@11.21.3"
    )
    (folder / "turbo.json").write_text(json.dumps({"tasks": {"test": {}}, "remoteCache": {"enabled": False}}))
    for name, script in {"another": other_script, "first": f"{REPLACING} jest", "second": f"{REPLACING} jest"}.items():
        write_package(shutil.copytree(MODULES, folder / "apps" / name), script)
    checked = check_command(folder, "npm", "test")
    expected = marked("apps/first/counter.mjs", "apps/second/counter.mjs", project=folder)
    assert checked.findings() == expected, checked.output
    assert not list(folder.glob(".turbo/cache/*.zst")), "a rerun that skips tests must not be cached"


def test_requests_without_the_hook_get_a_warning(folder):
    checked = check_command(folder, REPLACING, path_of("node"), "node_modules/.bin/jest", project=MODULES)
    assert "Warning: 3 requests have no known caller" in checked.output
    assert "replaces NODE_OPTIONS" in checked.output
    assert {kind for _, _, kind in checked.findings()} == {"lost-reply"}


def test_a_library_that_sends_on_its_own_gets_a_warning(folder):
    library = folder / "node_modules/library"
    write_package(shutil.copytree(MODULES, library), "")
    (library / "main.mjs").write_text(
        "globalThis.test = (name, run) => run();"
        "globalThis.expect = () => ({ toEqual() {} });"
        'await import("./counter.test.mjs");'
    )
    checked = check_command(folder, "node", library / "main.mjs")
    assert "Warning: 3 requests have no known caller" in checked.output
    assert "A library probably" in checked.output


@pytest.mark.parametrize("runner", ["jest", "vitest"])
def test_concurrent_tests_snapshots_and_mocks_of_the_file_system_are_safe(folder, runner):
    checked = check_command(folder, *RUNNERS[runner][0], "-u", project=HABITS)
    assert checked.findings() == marked("counter.js", project=HABITS), checked.output
    assert {each["test"] for each in checked.report["findings"]} == {"counter.test.js > concurrent tests"}
    assert all("The test failed" in each["evidence"] for each in checked.report["findings"])
    assert "1 call site is not checked (counter.js:" in checked.output
    assert '"plain"' in (folder / "__snapshots__/plain.test.js.snap").read_text()


REPORTING = {
    "jest": "--coverage --json --outputFile=results",
    "vitest": "--reporter=junit --outputFile=results",
}


@pytest.mark.parametrize("runner", REPORTING)
def test_reports_and_coverage_stay_as_the_first_run_wrote_them(folder, runner):
    command = " ".join((*RUNNERS[runner][0], "-u", REPORTING[runner]))
    listing = "find results coverage __snapshots__ -type f -exec cksum {} + 2>/dev/null | sort"
    checked = check_command(folder, "sh", "-c", f"{command}; [ -f first ] || {listing} > first", project=HABITS)
    assert checked.findings() == marked("counter.js", project=HABITS), checked.output
    first = (folder / "first").read_text()
    assert "results" in first
    assert subprocess.check_output(["sh", "-c", listing], cwd=folder, text=True) == first
