"""Projects that cannot install Trizone, old versions of pytest, and the tools that drop variables."""

import json
import subprocess
import sys

import pytest

from tests.clients.environments import HOME, Client, NotHereError, install, prepare
from tests.support.checked.running import check, marked
from tests.support.packaging import UV
from tests.support.programs import path_of
from tests.support.suites.running import run_python, run_suite

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]
RUN = ("trizone", "run", "--pytest")
WITHOUT_CHECKOUT = ("sh", "-c", 'PYTHONPATH="${PYTHONPATH#*:}" "$@"', "-")
IN_A_TEST_CASE = """
import shop, unittest
from moto import mock_aws
@mock_aws
class Test(unittest.TestCase):
    def test_it(self):
        shop.create()
        assert shop.charge() == 1
"""
# The second word is a size: `trizone run` hides the user's profiles behind an empty file.
SHOWS = 'echo "got $AWS_ENDPOINT_URL_DYNAMODB $(wc -c < $AWS_SHARED_CREDENTIALS_FILE) $MINE"'
TOX_SECTION = f"skip_install = true\nallowlist_externals = sh\ncommands = sh -c '{SHOWS}'"
TOX_TABLE = f'skip_install = true\nallowlist_externals = ["sh"]\ncommands = [["sh", "-c", {json.dumps(SHOWS)}]]'
TOX_FILES = {
    "testenv": ("tox.ini", f"[testenv]\n{TOX_SECTION}"),
    "env_run_base": ("tox.toml", f"[env_run_base]\n{TOX_TABLE}"),
    "tool.tox.env_run_base": ("pyproject.toml", f"[tool.tox.env_run_base]\n{TOX_TABLE}"),
    "testenv:py": ("tox.ini", f"[testenv]\n{TOX_SECTION}\n[testenv:py]\npassenv = OTHER"),
    "testenv:a-c": ("tox.ini", f"[tox]\nenv_list = a-c\n[testenv:a-{{b, c}}]\n{TOX_SECTION}\npassenv = OTHER"),
    "tool.tox.env.py": ("pyproject.toml", f'[tool.tox.env."py"]\n{TOX_TABLE}\npass_env = ["OTHER"]'),
}
WITH_SDK_V2 = """
require("dns").lookup = () => process.exit(9);
const AWS = require("aws-sdk"), DynamoDB = require("aws-sdk/clients/dynamodb");
const profile = new AWS.SharedIniFileCredentials();
profile.get(() => console.log("key", profile.accessKeyId));
new DynamoDB.DocumentClient().scan({ TableName: "absent" }, (error) => console.log(error.code));
new DynamoDB({ endpoint: "https://dynamodb.eu-west-2.amazonaws.com" }).listTables(() => {});
new AWS.DynamoDBStreams().listStreams(() => {});
console.log(new DynamoDB().endpoint.hostname, new DynamoDB({ endpoint: "http://localhost:1" }).endpoint.port);
"""


def installed(client):
    try:
        prepare(client, folder := HOME / client.name)
    except NotHereError as error:
        pytest.skip(str(error))
    return folder


def old_python(name, *packages):
    """Return a Python 3.10 with these packages and without Trizone."""
    base = installed(Client("python-3.10", "", conda=("python=3.10",))) / "conda/bin/python"
    python = HOME / name / "bin/python"
    if not python.exists():
        install([*UV, "venv", "-q", "--python", str(base), name], HOME)
    install([*UV, "pip", "install", "-q", "--python", str(python), *packages], HOME)
    return str(python)


@pytest.fixture(scope="module")
def python():
    return old_python("old-project", "pip", "pytest", "pytest-xdist", "boto3", "moto[dynamodb]", "protobuf<4")


def test_an_old_project_runs_its_suite_and_the_check_without_a_new_package(tmp_path, python):
    before = subprocess.check_output([python, "-m", "pip", "freeze"], text=True)
    assert "protobuf==3." in before
    command = ("env", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=", *WITHOUT_CHECKOUT, python)
    output = run_suite(
        tmp_path / "suite", *RUN, "--", *command, "-m", "pytest", "-q", "-n2", "on_moto.py", "-k", "not a_cluster"
    )
    assert "\n20 passed" in output, output
    tests = ("-m", "pytest", "shop_tests.py", "-k", "not mapping")
    checked = check(tmp_path / "checked", "--", *command, *tests, command=(*RUN, "--check"))
    expected = marked("batches.py", "pages.py", "writes.py", "reads.py", "handlers.py")
    assert (checked.findings(), checked.findings(confirmed=False), checked.code) == (expected, set(), 1), checked.output
    assert checked.report["findings"][0]["repeat"].startswith("trizone run --pytest -- pytest --trizone-check ")
    assert subprocess.check_output([python, "-m", "pip", "freeze"], text=True) == before


@pytest.mark.parametrize(("version", "text"), [("8.2.2", " 1 confirmed"), ("6.2.5", "needs pytest 7.0 or later")])
def test_a_version_of_pytest_works_or_is_named(tmp_path, version, text):
    python = old_python(f"pytest-{version}", f"pytest=={version}", "boto3", "moto[dynamodb]")
    (tmp_path / "test_it.py").write_text(IN_A_TEST_CASE)
    assert text in (output := run_suite(tmp_path, *RUN, "--check", "--", *WITHOUT_CHECKOUT, python, "-m", "pytest")), (
        output
    )


@pytest.mark.parametrize(("section", "below"), [*((each, "") for each in TOX_FILES), ("testenv:py", "tests")])
def test_tox_passes_the_variables_on_beside_the_users_own(tmp_path, section, below):
    tox = installed(Client("tox", "", python=("tox",))) / "bin/tox"
    name, text = TOX_FILES[section]
    (tmp_path / name).write_text(text)
    own = ("env", "MINE=mine", f"TOX_OVERRIDE={section}.pass_env+=MINE", "VIRTUALENV_NO_SEED=1")
    starts = f"import os; os.execvp('env', {[*own, sys.executable, '-m', 'trizone', 'run', '--port=0', str(tox)]})"
    (folder := tmp_path / below).mkdir(exist_ok=True)
    (folder / "starts.py").write_text(starts)
    shown = [each.split() for each in run_python(folder, "starts").stdout.splitlines() if each.startswith("got")]
    assert [(each[1][:16], *each[2:]) for each in shown] == [("http://127.0.0.1", "0", "mine")]


@pytest.fixture
def node_project(tmp_path):
    packages = installed(Client("sdk-v2-and-turbo", "", node=("--ignore-scripts", "aws-sdk@2", "turbo")))
    (tmp_path / "node_modules").symlink_to(packages / "node_modules")
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/credentials").write_text("[default]\naws_access_key_id = private\naws_secret_access_key = b\n")
    (tmp_path / "main.cjs").write_text(WITH_SDK_V2)
    return tmp_path


@pytest.mark.parametrize("through_turbo", [False, True])
def test_the_sdk_v2_gets_the_endpoint_and_no_profile(node_project, through_turbo):
    npm = subprocess.check_output([path_of("npm"), "--version"], text=True).strip()
    package = {"name": "shop", "packageManager": f"npm@{npm}", "scripts": {"test": "node main.cjs"}}
    (node_project / "package.json").write_text(json.dumps(package))
    (node_project / "turbo.json").write_text('{"tasks": {"test": {"cache": false}}}')
    quiet = ("env", "TURBO_TELEMETRY_DISABLED=1", "TURBO_NO_UPDATE_NOTIFIER=1", "npm_config_update_notifier=false")
    command = (*quiet, "node_modules/.bin/turbo", "run", "test") if through_turbo else ("node", "main.cjs")
    output = run_python(node_project, "trizone", "run", "--", *command).stdout
    for expected in ("key undefined", "ResourceNotFoundException", "127.0.0.1 1", "Trizone served 3 requests."):
        assert expected in output, output


@pytest.mark.parametrize("version", ["==4.23.2", ""])
@pytest.mark.parametrize("setting", ["passenv", "pass_env", "[testenv:py]\npassenv", "[testenv:py]\npass_env"])
def test_tox_keeps_the_variables_that_its_file_lists_in_either_spelling(tmp_path, setting, version):
    tox = installed(Client(f"tox{version.replace('==', '-')}", "", python=(f"tox{version}",))) / "bin/tox"
    (tmp_path / "tox.ini").write_text(f"[testenv]\n{TOX_SECTION}\n{setting} = MINE")
    output = run_python(tmp_path, "trizone", "run", "--", "env", "MINE=mine", "VIRTUALENV_NO_SEED=1", str(tox)).stdout
    shown = [each.split() for each in output.splitlines() if each.startswith("got")]
    assert [(each[1][:16], *each[2:]) for each in shown] == [("http://127.0.0.1", "0", "mine")], output
