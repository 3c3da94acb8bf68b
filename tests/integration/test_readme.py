"""The examples of the README and of the getting-started page work as printed."""

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import boto3
import pytest

from tests.support.doc_commands import blocks, page
from tests.support.launching import isolated
from tests.support.programs import needs
from trizone import Cluster

PAGES = ("README.md", "docs/using/getting-started.md")
README = "".join((Path(__file__).parents[2] / page).read_text(encoding="utf-8") for page in PAGES)
ENDPOINT = "http://127.0.0.1:8000"


def snippet(language: str, about: str) -> str:
    """The one code block of a language that mentions something."""
    (found,) = [block for block in re.findall(rf"```{language}\n(.*?)```", README, re.DOTALL) if about in block]
    return str(found)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """A cluster on which the Python snippet has run."""
    with Cluster(lazy_partitions=False) as cluster:
        exec(snippet("python", "create_table").replace(ENDPOINT, cluster.endpoint), {})
        yield cluster


def test_python(cluster: Cluster) -> None:
    item = cluster.resource().Table("orders").get_item(Key={"PK": "USER#1", "SK": "PROFILE"}, ConsistentRead=True)
    assert item["Item"]["name"] == "Ada"


@needs("aws")
def test_aws_cli(cluster: Cluster) -> None:
    script = (snippet("sh", "export AWS") + snippet("sh", "aws dynamodb")).replace(ENDPOINT, cluster.endpoint)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    ended = subprocess.run(["sh", "-ec", script], env=environment, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    assert '"Ada"' in ended.stdout


@pytest.mark.parametrize("service", ["dynamodb", "dynamodbstreams"])
def test_the_variables_point_an_sdk_at_the_cluster(service: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in re.findall(r"(\w+)=(\S+)", snippet("sh", "export AWS")):
        monkeypatch.setenv(name, value)
    assert boto3.Session().client(service).meta.endpoint_url == ENDPOINT


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_shell_steps_work_in_their_order(tmp_path: Path) -> None:
    (tmp_path / "examples").symlink_to(Path(__file__).parents[2] / "examples")
    others = [block for block in re.findall(r"```sh\n(.*?)```", README, re.DOTALL) if "put_orders" not in block]
    lines = "".join(others).replace("make up", "trizone up --detach")
    steps = [line for line in lines.splitlines() if line.startswith(("trizone", "python", "export"))]
    (tmp_path / "orders.py").write_text(snippet("python", "create_table"))
    steps.insert(1, "python orders.py")
    ended = isolated("\n".join(['python() { "$PYTHON" "$@"; }', *steps]), tmp_path)
    assert ended.returncode == 0, ended.stderr
    assert ended.stdout.count("Trizone is ready") == 3


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("marker", ["fault add kill", "fault add throttle"])
def test_each_demonstration_shows_what_its_comment_says(marker: str, tmp_path: Path) -> None:
    (tmp_path / "examples").symlink_to(Path(__file__).parents[2] / "examples")
    (tmp_path / "orders.py").write_text(snippet("python", "create_table"))
    steps = [line.partition(" # ") for line in snippet("sh", marker).splitlines()]
    start = ['python() { "$PYTHON" "$@"; }', "trizone up --detach", "python orders.py"]
    ended = isolated("\n".join([*start, *(f"echo NEXT; {line}" for line, _, _ in steps), "trizone stop"]), tmp_path)
    assert ended.returncode == 0, ended.stderr
    for (line, _, shown), output in zip(steps, ended.stdout.split("NEXT\n")[1:], strict=True):
        assert shown in output, line


def test_the_example_for_pytest_passes(trizone_client, trizone_cluster) -> None:
    names = {}
    exec(blocks(page("docs/using/fixtures.md"), "python")[0], names)
    names["test_orders_survive_a_crash"](trizone_client, trizone_cluster)
    assert trizone_client.list_tables()["TableNames"] == ["orders"]


def test_a_cluster_in_a_test() -> None:
    names: dict[str, object] = {}
    exec(blocks(page("docs/using/fixtures.md", "Your own cluster"), "python")[0], names)
    assert "dynamodb" in names
