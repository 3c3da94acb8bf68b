"""`make drill` in containers, beside another project."""

import json
import os

import pytest

from tests.compose.engine import Project, docker
from tests.support.drills import DrillCommand, fetch, printed_address
from tests.support.programs import needs
from tests.support.waiting import eventually
from tools.drill.containers import ContainerDeployment

pytestmark = [
    pytest.mark.skipif(
        "DOCKER_HOST" not in os.environ, reason="as root, run tools/system-packages full; make test-compose"
    ),
    needs("docker"),
    pytest.mark.slow,
    pytest.mark.timeout(1200),
]
NODE = "us-east-1a-1"


@pytest.fixture
def neighbour(tmp_path):
    """A project with the ordinary ports, whose names are as close to the drill's as they can be."""
    service = {
        "image": "python:3.14-slim-trixie",
        "command": ["sleep", "infinity"],
        "stop_signal": "SIGKILL",
        "ports": [f"127.0.0.1:{port}:{port}" for port in (3000, 8000, 8100, 9090)],
        "volumes": [f"{NODE}:/data"],
    }
    name = ContainerDeployment(tmp_path).name + "-neighbour"
    file = tmp_path / "compose.yaml"
    file.write_text(json.dumps({"name": name, "services": {NODE: service}, "volumes": {NODE: {}}}))
    variables = {"COMPOSE_PROJECT_NAME": name, "COMPOSE_FILE": str(file), "TRIZONE_IMAGE": "theirs"}
    (tmp_path / ".env").write_text("".join(f"{key}={value}\n" for key, value in variables.items()))
    project = Project(str(file))
    try:
        project("up", "--detach")
        project("exec", "-T", NODE, "touch", "/data/theirs")
        yield project, variables
    finally:
        project.end()


def everything():
    listings = ("container ls --all", "volume ls", "network ls")
    return {name for listing in listings for name in docker(*listing.split(), "--quiet").split()}


def test_a_drill_passes_after_interrupted_ones_and_spares_another_project(tmp_path, neighbour):
    project, variables = neighbour
    before, state = everything(), project.containers()[0]["State"]
    drill = DrillCommand(tmp_path, **variables)
    try:
        with drill.killed_after("Starting the Compose project"):
            eventually(lambda: everything() - before, timeout=60, step=0.2)
        with drill.killed_after("does not answer"):
            pass
        output = drill.pass_with_two_regions()
        assert "Grafana             does not run: " in output  # there is no stand-in for its image
        query = printed_address(output, "Prometheus") + "/api/v1/query?query=sum(up)by(job)"

        def scraped():
            return {each["metric"]["job"]: int(each["value"][1]) for each in json.loads(fetch(query))["data"]["result"]}

        eventually(
            lambda: scraped().items() >= {"storagenode": 9, "autoadmin": 4, "router": 2, "replicator": 2}.items(),
            timeout=60,
            step=0.2,
        )
        cached = "import os, importlib.util as u; print(os.path.exists(u.find_spec('asyncio').cached))"
        assert docker("exec", f"{ContainerDeployment(tmp_path).name}-{NODE}-1", "python3", "-c", cached) == "True\n"
    finally:
        drill.make("drill-stop")
    assert everything() == before
    assert project.containers()[0]["State"] == state
    assert project("exec", "-T", NODE, "ls", "/data") == "theirs\n"
