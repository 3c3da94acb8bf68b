"""Requests that could miss Trizone, the options for CI, and the summary of invalid requests."""

import json
import sys

import pytest

from tests.support.programs import needs
from tests.support.suites.running import PYTEST, run_python, run_suite

KEEPS_ITS_KEY = """
import boto3, subprocess, unittest
class Test(unittest.TestCase):
    def test_it(self):
        print("own key", boto3.Session().get_credentials().access_key)
        print("given", subprocess.check_output("/usr/bin/env", env={}))
"""
REFUSED = """
import contextlib, shop, unittest
def prepare():
    for _ in range(2):
        with contextlib.suppress(Exception):
            shop.create(ProvisionedThroughput={"ReadCapacityUnits": 1, "WriteCapacityUnits": 1})
class Test(unittest.TestCase):
    def setUp(self): prepare()
    def test_passes(self): pass
    def test_fails(self): shop.charge()
if __name__ == "__main__":
    prepare()
    shop.charge()
"""
BUNDLED = """
require("dns").lookup = () => process.exit(9);
const headers = { "x-amz-target": "DynamoDB_20120810.ListTables", "content-type": "application/x-amz-json-1.0" };
headers.host = "dynamodb.eu-west-2.amazonaws.com";
const options = { host: headers.host, port: 443, method: "POST", headers, agent: new (require("https").Agent)() };
require("https").request(options, (reply) => reply.pipe(process.stdout)).end("{}");
"""
BY_URL = """
require("dns").lookup = () => process.exit(9);
const http = require("http"), https = require("https"), url = "https://dynamodb.eu-west-2.amazonaws.com/";
const headers = { "x-amz-target": "DynamoDB_20120810.ListTables", "content-type": "application/x-amz-json-1.0" };
const post = { method: "POST", headers }, show = (reply) => reply.on("data", (data) => console.log(`${data}`));
https.request(url, post, show).end("{}");
https.request(new URL(url), post, show).end("{}");
http.request(url.replace("https", "http"), post, show).end("{}");
https.request({ ...post, host: "vpce-1a-2b.dynamodb.eu-west-2.vpce.amazonaws.com" }, show).end("{}");
fetch(url, { ...post, body: "{}" }).then((reply) => reply.text()).then(console.log);
fetch(new Request(url, { ...post, body: "{}" })).then((reply) => reply.text()).then(console.log);
https.request(url, { ...post, signal: AbortSignal.abort() }).on("error", (error) => console.log(error.name)).end("{}");
fetch("data:,other").then((reply) => reply.text()).then(console.log);
"""


@pytest.fixture
def home(tmp_path):
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/credentials").write_text("[default]\naws_access_key_id = private\naws_secret_access_key = b\n")
    return tmp_path


@pytest.mark.extended
def test_children_are_redirected_however_they_start(home):
    output = run_suite(home, *PYTEST, "--trizone", "children.py")
    warning = (
        "Warning: a child process got Trizone's endpoint instead of 127.0.0.1:1; TRIZONE_KEEP_ENDPOINT=1 keeps that."
    )
    assert f"Trizone served 2 requests.\n{warning}\n15 passed" in output, output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "key", "code"),
    [
        ((*PYTEST, "-s", "--trizone"), "any", 0),
        ((*PYTEST, "-s", "--trizone", "--trizone-keep-credentials"), "private", 0),
        (("trizone.unittest",), "any", 0),
        (("trizone.unittest", "--trizone-keep-credentials"), "private", 0),
        ((*PYTEST, "-s", "--trizone-ci"), "any", 1),
        ((*PYTEST, "-rP", "--trizone-ci", "-p", "xdist", "-n2"), "any", 1),
        (("trizone.unittest", "--trizone-ci"), "any", 1),
    ],
)
def test_a_run_hides_keys_and_one_for_ci_needs_a_request(home, words, key, code):
    (home / "test_it.py").write_text(KEEPS_ITS_KEY)
    done = run_python(home, *words)
    assert (done.returncode, f"own key {key}" in done.stdout) == (code, True), done.stdout
    assert ("AWS_ACCESS_KEY_ID" in done.stdout) == (key == "any")
    assert ("Error: no request reached Trizone." in done.stdout) == bool(code)


@pytest.mark.extended
@pytest.mark.parametrize(("options", "key"), [((), "any"), (("--keep-credentials",), "private")])
def test_a_command_keeps_the_users_key_only_on_request(home, options, key):
    shows = "import boto3; print('key', boto3.Session().get_credentials().access_key)"
    assert f"key {key}" in run_python(home, "trizone", "run", *options, "--", sys.executable, "-c", shows).stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "code"), [(("--ci", "true"), 1), (("--ci", "--check", "true"), 1), (("--ci", "sh", "-c", "exit 5"), 5)]
)
def test_a_command_for_ci_needs_a_request(tmp_path, words, code):
    done = run_python(tmp_path, "trizone", "run", *words)
    assert (done.returncode, "Error: no request reached Trizone." in done.stdout) == (code, True)


@needs("node")
def test_a_node_request_for_aws_arrives_at_trizone(tmp_path):
    done = run_python(tmp_path, "trizone", "run", "--ci", "--", "node", "-e", BUNDLED)
    assert done.returncode == 0, done.stdout
    assert json.JSONDecoder().raw_decode(done.stdout)[0] == {"TableNames": []}


@pytest.mark.rotating
@needs("node")
def test_node_is_redirected_however_it_names_aws(tmp_path):
    output = run_python(tmp_path, "trizone", "run", "--", "node", "-e", BY_URL).stdout
    expected = ["AbortError", "Trizone served 6 requests.", "other", *['{"TableNames":[]}'] * 6]
    assert sorted(output.splitlines()) == expected


@pytest.mark.parametrize(
    ("words", "count"),
    [
        (("trizone", "run", "--", sys.executable, "test_it.py"), 1),
        pytest.param(("trizone", "run", "--check", "--", sys.executable, "test_it.py"), 1, marks=pytest.mark.slow),
        pytest.param((*PYTEST, "--trizone"), 1, marks=pytest.mark.slow),
        pytest.param((*PYTEST, "--trizone-check"), 1, marks=pytest.mark.slow),
        pytest.param((*PYTEST, "--trizone", "-p", "xdist", "-n2"), 1, marks=pytest.mark.slow),
        pytest.param((*PYTEST, "--trizone", "-k", "passes"), 0, marks=pytest.mark.slow),
        pytest.param(("trizone.unittest",), 1, marks=pytest.mark.slow),
    ],
)
def test_a_failed_run_lists_each_invalid_request_once(tmp_path, words, count):
    (tmp_path / "test_it.py").write_text(REFUSED)
    output = run_suite(tmp_path, *words)
    assert output.count("\n  CreateTable on orders: One or more parameter values") == count, output
    assert "\n  UpdateItem" not in output
