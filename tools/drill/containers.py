"""Runs the drill's cluster as a Compose project, and kills its containers from the host."""

import hashlib
import http.client
import os
import shutil
import sys
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from subprocess import CompletedProcess

import yaml

from tools.drill.commands import COMMAND_TIMEOUT_S, comes_true, run, try_lock
from tools.drill.deployment import DrillRegion
from tools.drill.project import DEPLOY, GRAFANA_PORT, PROMETHEUS_PORT, ROLES, ROUTER_PORT, DrillProject, auto_admin_of
from trizone.errors import CommandError
from trizone.scenario.lease import FaultLease
from trizone.toolkit.client.target import parse_endpoint

PROBE_TIMEOUT_S = 20.0
START_TIMEOUT_S = 180.0
DASHBOARD_TIMEOUT_S = 90.0
LABEL = "label=com.docker.compose"


def docker_problem() -> str:
    """Why Docker cannot be used, or nothing."""
    if shutil.which("docker") is None:
        return "Docker is not installed"
    for probe, problem in (("compose version", "Docker has no Compose plugin"), ("ps", "No Docker engine answers")):
        try:
            run(["docker", *probe.split()], os.environ, timeout_s=PROBE_TIMEOUT_S)
        except CommandError:
            return problem
    return ""


class ContainerDeployment:
    """A `DrillDeployment`. The project is named after its folder, and its parts are found only by their labels."""

    def __init__(self, folder: Path, *, pulls: bool = True) -> None:
        self._folder = folder.resolve()
        self.name = f"trizone-drill-{hashlib.sha256(bytes(self._folder)).hexdigest()[:8]}"
        self.file = self._folder / "drill-compose.yaml"
        self._pull_policy = "missing" if pulls else "never"

    def remove(self) -> None:
        """Remove the project's containers, volumes and network."""
        if containers := self._own("container", "--all"):
            self._docker("rm", "--force", "--volumes", *containers)
        for kind in ("volume", "network"):
            if found := self._own(kind):
                self._docker(kind, "rm", *found)

    def forget(self) -> None:
        """Remove the image and the Compose file too."""
        if self._docker("image", "ls", "--quiet", self.name).stdout:
            self._docker("image", "rm", "--no-prune", self.name)
        self.file.unlink(missing_ok=True)

    def start(self, regions: Sequence[str]) -> list[DrillRegion]:
        """Build the image, and start the regions' containers."""
        project = DrillProject(self.name, regions)
        self._write(project)
        print("Building the image, which takes a few minutes the first time.")
        self._docker(
            "build",
            "--force-rm",
            "--target=drill",
            f"--tag={self.name}",
            f"--file={DEPLOY}/Dockerfile",
            str(DEPLOY.parent),
        )
        print(f"Starting the Compose project {self.name}.")
        self._compose("up", "--pull=never", "--detach", *project.services)
        for name, service in project.services.items():
            if service["command"][0] in ROLES:
                self._await_start(name, partial(self._is_ready, name))
        return [self._region(name, project) for name in regions]

    def start_dashboards(self) -> Mapping[str, str]:
        """The verdict needs neither of them, so the drill goes on if one fails."""
        print("Starting Prometheus and Grafana.")
        return {
            "Prometheus": self._start_dashboard("prometheus", PROMETHEUS_PORT, "/-/ready", ""),
            "Grafana": self._start_dashboard(
                "grafana", GRAFANA_PORT, "/api/health", "/d/trizone-overview?from=now-5m&to=now"
            ),
        }

    def auto_admins_in(self, zone: str) -> list[str]:
        """Each zone has one."""
        return [auto_admin_of(zone)]

    @contextmanager
    def killed(self, names: Sequence[str], lease: FaultLease) -> Iterator[None]:  # noqa: ARG002
        """Kill their containers, without telling the cluster."""
        containers = [self._container(name) for name in names]
        try:
            self._docker("kill", *containers)
            yield
        finally:
            self._docker("start", *containers)

    def empty_disk(self, node: str) -> None:
        """A container does it, because the engine's volumes may be in a virtual machine."""
        self._compose("run", "--rm", "--no-deps", "-T", "--entrypoint=find", node, "/data", "-mindepth", "1", "-delete")

    def log_of(self, node: str) -> str:
        """The container's log."""
        return self._docker("logs", self._container(node)).stderr

    def _write(self, project: DrillProject) -> None:
        prometheus_file = self._folder / "drill-prometheus.yml"
        prometheus_file.write_text(yaml.safe_dump(project.prometheus_file()))
        prometheus_file.chmod(0o644)  # Prometheus runs as another user
        self.file.touch(0o600)  # it holds tokens
        self.file.write_text(yaml.safe_dump(project.compose_file(prometheus_file), sort_keys=False))

    def _region(self, name: str, project: DrillProject) -> DrillRegion:
        users = self._docker("exec", self._container(f"{name}-router"), "cat", "/cluster/admin.toml").stdout
        ((key, secret),) = tomllib.loads(users)["users"]["admin"]["keys"].items()
        endpoint = parse_endpoint(f"http://{self._address(f'{name}-router', ROUTER_PORT)}")
        console = self._address(f"{name}-console", project.console_port(name))
        self._await_start(f"{name}-console", partial(_answers, console, "/enter"))
        return DrillRegion(name, endpoint, f"http://{console}/enter?token={project.console_token}", key, secret)

    def _await_start(self, service: str, is_ready: Callable[[], bool]) -> None:
        if not comes_true(is_ready, START_TIMEOUT_S):
            raise CommandError(f"{service} did not start; see docker logs {self.name}-{service}-1")

    def _is_ready(self, service: str) -> bool:
        try:
            self._docker("exec", self._container(service), "python3", "-I", "-S", "/opt/trizone/healthcheck.py")
        except CommandError:
            return False
        return True

    def _start_dashboard(self, service: str, port: int, health_path: str, page: str) -> str:
        try:
            self._compose("up", f"--pull={self._pull_policy}", "--detach", service)
        except CommandError as error:
            return f"does not run: {str(error).splitlines()[-1].strip()}"
        with suppress(CommandError):  # a container that has ended has no address
            if comes_true(lambda: _answers(self._address(service, port), health_path), DASHBOARD_TIMEOUT_S):
                return f"http://{self._address(service, port)}{page}"
        return f"did not start; see docker logs {self.name}-{service}-1"

    def _address(self, service: str, port: int) -> str:
        return self._docker("port", self._container(service), str(port)).stdout.strip()

    def _container(self, service: str) -> str:
        found = self._own("container", "--all", f"--filter={LABEL}.service={service}", f"--filter={LABEL}.oneoff=False")
        if not found:
            raise CommandError(f"The container of {service} is gone; run the drill again.")
        return found[0]

    def _own(self, kind: str, *options: str) -> list[str]:
        return self._docker(kind, "ls", "--quiet", f"--filter={LABEL}.project={self.name}", *options).stdout.split()

    def _compose(self, *arguments: str) -> None:
        self._docker(
            "compose", f"--project-name={self.name}", f"--file={self.file}", f"--env-file={os.devnull}", *arguments
        )

    def _docker(self, *arguments: str) -> CompletedProcess[str]:
        """A command outlives a killed drill, and may still create containers. So each inherits a lock."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("COMPOSE_")}
        path = self._folder / "drill-docker.lock"
        with path.open("a") as lock:
            if not try_lock(lock):
                print("Waiting for the last Docker command of an interrupted drill.")
                if not comes_true(lambda: try_lock(lock), COMMAND_TIMEOUT_S):
                    raise CommandError(f"End the process that has {path} open, and run the drill again.")
            try:
                return run(["docker", *arguments], environment, descriptors=[lock.fileno()])
            finally:
                if not isinstance(sys.exception(), KeyboardInterrupt):  # then Compose may still run
                    path.unlink()  # a daemon that the command has started, such as gpg-agent, would keep the lock


def _answers(address: str, path: str) -> bool:
    try:
        with closing(http.client.HTTPConnection(address, timeout=2)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status < http.client.BAD_REQUEST
    except OSError, http.client.HTTPException:
        return False
