"""Set-ups written for DynamoDB Local's image work with ours. They are our own, modelled on kinds of public ones."""

import json
import os
import subprocess
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.compose.engine import ROOT, Project, docker
from tests.compose.ledger import TABLE, connect, create
from tests.support.doc_commands import blocks, page
from tests.support.programs import needs
from tests.support.waiting import eventually

pytestmark = [
    pytest.mark.skipif(
        "DOCKER_HOST" not in os.environ, reason="as root, run tools/system-packages full; make test-compose"
    ),
    needs("docker"),
    pytest.mark.timeout(400),
]
SETUPS = Path(__file__).parent / "migrated"
ENDPOINT = "http://127.0.0.1:8020"
LOCAL = "trizone:dynamodb-local"
ITEM = {"id": {"S": "a"}}
STATUS = "$(curl -s -o /dev/null -w '%{http_code}' "


@pytest.fixture(scope="module", autouse=True)
def images():
    docker("build", "-f", "deploy/Dockerfile", "-t", "trizone", ".")
    docker("build", "-f", "deploy/Dockerfile", "--target", "dynamodb-local", "-t", LOCAL, ".")


def logs(container):
    return subprocess.run(["docker", "logs", container], stdout=-1, stderr=subprocess.STDOUT, text=True).stdout


@contextmanager
def running(name, folder, image="trizone"):
    file = folder / "compose.yaml"
    file.write_text((SETUPS / f"{name}.yaml").read_text().replace("image: amazon/dynamodb-local", f"image: {image}"))
    project = Project(str(file))
    try:
        project("up", "--detach", "--wait", "dynamodb")
        yield project
    finally:
        print(project("logs"))
        project.end()


KEEPS_DATA = {
    **dict.fromkeys(("no-command", "in-memory", "java-entrypoint", "unwritable-bind-mount"), False),
    **dict.fromkeys(("root-bind-mount", "chown-first", "shell-as-its-user", "named-volume", "data-volume"), True),
}


@pytest.mark.parametrize("name", KEEPS_DATA)
@pytest.mark.parametrize("image", [LOCAL, "trizone"])
def test_a_set_up_becomes_healthy_and_serves_a_table(name, image, tmp_path):
    is_unwritable = name == "unwritable-bind-mount" or (name, image) == ("chown-first", "trizone")
    with running(name, tmp_path, image) as project:
        client = connect(ENDPOINT, ("any", "any"), attempts=0)
        create(client)
        client.put_item(TableName=TABLE, Item=ITEM)
        if KEEPS_DATA[name] and not is_unwritable:
            project.remove_containers()
            project("up", "--detach", "--wait", "dynamodb")
            client = connect(ENDPOINT, ("any", "any"))
        assert client.get_item(TableName=TABLE, Key=ITEM, ConsistentRead=True)["Item"] == ITEM
        container = project.container("dynamodb")
        assert TABLE in docker("exec", container, "trizone", "tables")
        assert ("TABLES ARE LOST" in logs(container)) == is_unwritable
        assert ("--target dynamodb-local" in logs(container)) == (is_unwritable and image == "trizone")
        eventually(
            lambda: "\nInitializing DynamoDB Local with the following configuration:\n" in logs(container),
            timeout=60,
            step=0.2,
        )


def test_its_files_stay_and_a_second_key_is_mentioned_once(tmp_path):
    theirs = tmp_path / "state" / "key_us-east-1.db"
    theirs.parent.mkdir()
    theirs.write_bytes(b"not ours")
    with running("root-bind-mount", tmp_path) as project:
        for key in ("one", "two", "three"):
            connect(ENDPOINT, (key, "any")).list_tables()
        container = project.container("dynamodb")
        eventually(lambda: "second access key" in logs(container), timeout=60, step=0.2)
        assert logs(container).count("second access key") == 1
        assert "trizone table copy --from" in logs(container)
        assert "ignored -optimizeDbBeforeStartup.\n" in logs(container)
    assert theirs.read_bytes() == b"not ours"


@contextmanager
def container(*arguments):
    name = docker("run", "--detach", "-p", "127.0.0.1:8020:8000", "-p", "127.0.0.1:8120:8100", *arguments).strip()
    try:
        eventually(lambda: "CorsParams" in logs(name), timeout=60, step=0.2)
        assert any(line.startswith("Trizone is ready") for line in logs(name).splitlines())
        yield name
    finally:
        print(logs(name))
        docker("rm", "--force", "--volumes", name)


def test_the_target_needs_no_command_and_no_user_for_docker_exec():
    with container(LOCAL) as name:
        with pytest.raises(urllib.error.HTTPError, match="400"):
            urllib.request.urlopen(ENDPOINT)
        assert docker("exec", name, "sh", "-c", "id -u; pwd").split() == ["1000", "/home/dynamodblocal"]
        for command in ("logs", "user create app", "cluster backup nightly"):
            docker("exec", name, "trizone", *command.split())


def test_an_image_built_on_the_target_makes_its_own_folders(tmp_path):
    (tmp_path / "Dockerfile").write_text(
        f"FROM {LOCAL}\nRUN mkdir ./db && chown -R 1000 ./db\nRUN mkdir data\n"
        'CMD ["-jar", "DynamoDBLocal.jar", "-dbPath", "./db"]\n'
    )
    docker("build", "-t", "trizone:derived", str(tmp_path))
    with container("-v", "/home/dynamodblocal/db", "trizone:derived") as name:
        assert docker("exec", name, "ls", "db").split() == ["trizone"]


def test_the_image_adds_no_set_user_id_program():
    find = ("find", "/", "-xdev", "-type", "f", "-perm", "/6000")
    ours, base = (
        set(docker("run", "--rm", "--user", "0", "--entrypoint", "env", image, *find).split())
        for image in ("trizone", "python:3.14-slim-trixie")
    )
    assert ours <= base


def test_an_unwritable_volume_below_data_ends_the_start():
    command = ["docker", "run", "--rm", "--user", "1234", "-v", "/data/data", "-e", "TRIZONE_AUTH=off", "trizone"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 2
    assert "data" in done.stderr


def test_health_checks_of_every_kind_pass():
    checks = [
        f'[ "{STATUS} -I localhost:8000)" == 400 ]',
        f'[ "{STATUS} localhost:8000)" == 400 ]',
        f'[[ "{STATUS} localhost:8000/shell/)" == 400 ]]',
        f'[ "{STATUS} -X POST localhost:8000)" = 400 ]',
        "curl -s localhost:8000 | grep -q MissingAuthenticationToken",
        "curl -sI localhost:8000 | grep -q '400 Bad Request'",
        "curl -f http://localhost:8000",
        "curl -sfI http://localhost:8000/",
        "curl --fail http://localhost:8000/shell",
        "curl -fsS -H 'X-Amz-Target: DynamoDB_20120810.ListTables' -d '{}' localhost:8000",
        "wget -q --spider http://localhost:8000",
        "wget -S -O /dev/null http://localhost:8000 2>&1 | grep -q ' 400 '",
        "nc -z localhost 8000",
        "timeout 1 bash -c '</dev/tcp/localhost/8000'",
    ]
    with container("trizone", "-jar", "DynamoDBLocal.jar", "-inMemory") as name:
        for check in checks:
            docker("exec", name, "/bin/sh", "-c", check)


@pytest.mark.parametrize("command", ["", "-jar DynamoDBLocal.jar -inMemory -sharedDb"])
def test_the_container_has_a_seed_the_console_and_faults(command, tmp_path):
    keys = {
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    }
    (tmp_path / "orders").mkdir()
    (tmp_path / "orders" / "table.json").write_text(json.dumps(keys))
    (tmp_path / "orders" / "rows.csv").write_text("id\na\nb\nc\n")
    tmp_path.chmod(0o755)
    switches = ["-e", "TRIZONE_CONSOLE=on", "-e", "TRIZONE_FAULTS=on", "-e", "TRIZONE_SEED=/seed"]
    with container(*switches, "-v", f"{tmp_path}:/seed:ro", "trizone", *command.split()) as name:
        client = connect(ENDPOINT, ("any", "any"), attempts=0)
        assert client.scan(TableName="orders")["Count"] == 3
        assert b"Trizone" in urllib.request.urlopen("http://127.0.0.1:8120", timeout=60).read()
        if not command:
            assert urllib.request.urlopen(ENDPOINT).read().startswith(b"healthy")
        (example,) = [each for each in (ROOT / "docs/using/container.md").read_text().split("```") if "-X PUT" in each]
        put, *others = example.strip().splitlines()[1:]
        docker("exec", name, "sh", "-c", put)
        with pytest.raises(ClientError, match="Throttling"):
            client.get_item(TableName="orders", Key=ITEM)
        assert '"hits":1' in docker("exec", name, "sh", "-ec", "\n".join(others))
        docker("exec", name, "trizone", "cluster", "backup", "nightly")


@pytest.mark.parametrize("command", ["", "-jar DynamoDBLocal.jar -inMemory -sharedDb"])
def test_the_container_deploys_a_stack_before_its_seed(command, tmp_path):
    table = {"Type": "AWS::Serverless::SimpleTable", "Properties": {"TableName": "orders"}}
    template = {"Transform": "AWS::Serverless-2016-10-31", "Resources": {"Orders": table}}
    (tmp_path / "shop.json").write_text(json.dumps(template))
    (tmp_path / "orders.csv").write_text("id\na\nb\nc\n")
    tmp_path.chmod(0o755)
    switches = ["-e", "TRIZONE_STACK=/shop/shop.json", "-e", "TRIZONE_SEED=/shop/orders.csv"]
    with container(*switches, "-v", f"{tmp_path}:/shop:ro", "trizone", *command.split()) as name:
        assert connect(ENDPOINT, ("any", "any"), attempts=0).scan(TableName="orders")["Count"] == 3
        (stack,) = json.loads(docker("exec", name, "trizone", "stack", "list", "--json"))
        assert (stack["name"], stack["status"]) == ("shop", "CREATE_COMPLETE")


@pytest.mark.parametrize(("command", "faults"), [("", "on"), ("-jar DynamoDBLocal.jar -inMemory", "")])
def test_the_container_runs_the_test_server(command, faults):
    switches = [
        "-e",
        "TRIZONE_SINGLE_PROCESS=on",
        "-e",
        "TRIZONE_ISOLATE=on",
        *["-e", "TRIZONE_FAULTS=on"] * bool(faults),
    ]
    with container(*switches, "trizone", *command.split()) as name:
        one, two = (connect(ENDPOINT, (key, "any"), attempts=0) for key in ("one", "two"))
        create(one)
        assert two.list_tables()["TableNames"] == []
        said = docker("exec", name, "sh", "-c", f"trizone reset 2>&1; echo {STATUS}http://127.0.0.1:8000)")
        assert ("allows no faults" in said, said.split()[-1]) == (not faults, "400" if command else "200")
        assert one.list_tables()["TableNames"] == ([] if faults else [TABLE])


@pytest.mark.parametrize("path", ["README.md", "docs/using/getting-started.md"])
def test_the_readmes_steps_work_with_docker_exec(path):
    readme = page("README.md")
    (steps,) = [block for block in blocks(page(path), "sh") if "put_orders" in block]
    with container("-e", "TRIZONE_FAULTS=on", "trizone") as name:
        docker("exec", name, "python", "-c", blocks(readme, "python")[0])
        for line in steps.replace("examples/", "/opt/trizone/examples/").splitlines():
            assert line.partition(" # ")[2] in docker("exec", name, "bash", "-c", line), line


def test_a_scenario_runs_with_docker_exec():
    with container("trizone") as name:
        line = "trizone scenario run lost-replies -- python3 /opt/trizone/examples/order_writer.py"
        assert "The report is in" in docker("exec", name, *line.split())
