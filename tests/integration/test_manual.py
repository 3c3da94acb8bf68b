"""Runs the manual's commands. Clusters get their own network namespace, so the printed ports are free."""

import re
import shutil
import subprocess
import sys

import pytest

from tests.support.doc_commands import blocks, documented, lines, page
from tests.support.launching import isolated
from tests.support.programs import needs
from tests.support.samples.stacks import table, template

pytestmark = pytest.mark.timeout(300)

CREDENTIALS = "export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any AWS_EC2_METADATA_DISABLED=true"
STARTS = sorted(
    {
        " ".join(("trizone", *words))
        for words, _ in documented("trizone")
        if words[0] == "up" and words[-1] not in ("--host", "--regions", "FILE") and "--detach" not in words
    }
)
"""Every complete `trizone up` that stays in the foreground. The detached ones run with their pages."""


def steps(name, heading):
    return [line for line, _ in lines(page(f"docs/{name}.md", heading))]


def run(folder, *script):
    """Run the lines in order. `--detach` takes the place of the reader's second terminal."""
    ended = isolated(re.sub(r"trizone up(?! --detach)", "trizone up --detach", "\n".join(script)), folder)
    for data in folder.glob("data*"):
        shutil.rmtree(data)  # the preallocated logs are large
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


def create_table(folder):
    """The command that runs the README's example."""
    (folder / "orders.py").write_text(blocks(page("README.md"), "python")[0])
    return '"$PYTHON" orders.py'


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "created"),
    [
        ("docs/running/security.md", "certs/https.pem"),
        ("docs/running/by-hand.md", "certs/admin-3.pem"),
        ("deploy/kubernetes/README.md", "certs/https.pem"),
    ],
)
def test_creating_secrets_and_certificates(path, created, tmp_path):
    script = [line for line, inline in lines(page(path)) if not inline and re.search("trizone (cluster|certs) ", line)]
    command = ["sh", "-ec", "\n".join(['trizone() { "$0" -m trizone "$@"; }', *script]), sys.executable]
    subprocess.run(command, cwd=tmp_path, check=True)
    assert (tmp_path / created).exists()


@pytest.mark.slow
@pytest.mark.parametrize("command", STARTS)
def test_starting_a_cluster(command, tmp_path):
    (tmp_path / "seed").mkdir()
    (tmp_path / "seed" / "orders.csv").write_text("id\na\n")
    (tmp_path / "seed" / "orders.csv.options").write_text("--key id")
    (tmp_path / "template.yaml").write_text(template(Orders=table()))
    has_data_folder = "--ephemeral" not in command and "--single-process" not in command
    stop = "trizone stop" if has_data_folder else "trizone stop --port 8000"
    assert "Trizone is ready" in run(tmp_path, command, stop)


@pytest.mark.slow
def test_following_logs(tmp_path):
    up, logs, stop = steps("using/commands", "Starting and stopping")[:3]
    output = run(tmp_path, up, f"({logs}\n) >log &", "until [ -s log ]; do sleep 0.1; done", stop, "wait $!", "cat log")
    assert "router" in output.splitlines()[-1]


@pytest.mark.slow
def test_users_and_policies(tmp_path):
    text = page("docs/running/security.md")
    (tmp_path / "policy.json").write_text(blocks(page("docs/running/policies.md"), "json")[0])
    session = next(line for line, _ in lines(text) if "user session" in line).replace("NAME", "app")
    assert "AWS_SESSION_TOKEN" in run(tmp_path, blocks(text, "sh")[0], session, "trizone stop")


@pytest.mark.slow
@needs("aws")
def test_global_tables(tmp_path):
    script = blocks(page("docs/using/global-tables.md"), "sh")
    assert '"RegionName": "eu-west-1"' in run(tmp_path, CREDENTIALS, *script, "trizone stop")


@pytest.mark.slow
def test_adding_and_removing_nodes(tmp_path):
    check = [*blocks(page("docs/running/status.md", "A healthy cluster"), "sh"), "trizone node list"]
    add = steps("running/operations", "Add storage nodes")
    decommission, *_ = steps("running/operations", "Remove a storage node")
    output = run(tmp_path, "trizone up", create_table(tmp_path), *check, *add, decommission, "trizone stop")
    assert "6 storage nodes" in output
    assert "us-east-1a-2 is removed" in output
