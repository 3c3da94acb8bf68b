"""Derives the drill's Compose file and Prometheus's settings from those in deploy/.

Unlike there, faults are on, nothing restarts by itself, and the engine chooses the published ports. Each storage node
is a service with a volume of its own. A region's router is in no zone, so the endpoint outlives each of them.
"""

import secrets
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import yaml

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
ZONES = "abc"
ROUTER_PORT, PROMETHEUS_PORT, GRAFANA_PORT, METRICS_PORT = 8000, 9090, 3000, 9090
FIRST_CONSOLE_PORT = 8190
"""A console's cookie is named after its port, so this differs from other consoles' even inside a container."""
ROLES = ("router", "storagenode", "autoadmin", "replicator")
"""Each is a command of trizone, and a job of Prometheus."""

type Document = dict[str, Any]


def auto_admin_of(zone: str) -> str:
    """The name of its service."""
    return f"{zone}-auto-admin"


class DrillProject:
    """The files of one run. The image has the project's name."""

    def __init__(self, name: str, regions: Sequence[str]) -> None:
        self._name, self._regions = name, regions
        self._ordinary = _read("compose.yaml")["services"]
        self._regions_token = secrets.token_hex(16)
        self.console_token = secrets.token_hex(16)
        self.services = {name: service for region in regions for name, service in self._region(region)}

    def console_port(self, region: str) -> int:
        """The port inside the container."""
        return FIRST_CONSOLE_PORT + self._regions.index(region)

    def compose_file(self, prometheus_file: Path) -> Document:
        """The regions' services, and the monitoring."""
        prometheus = self._monitor("prometheus", PROMETHEUS_PORT)
        prometheus["volumes"].append(_bind(prometheus_file, "/etc/drill.yml"))
        options = [each for each in prometheus["command"] if not each.startswith("--config.file")]
        prometheus["command"] = ["--config.file=/etc/drill.yml", *options]
        services = self.services | {"prometheus": prometheus, "grafana": self._monitor("grafana", GRAFANA_PORT)}
        mounts = (each for service in services.values() for each in service["volumes"] if isinstance(each, str))
        volumes: Document = {each.partition(":")[0]: {} for each in mounts}
        return {"name": self._name, "services": services, "networks": {"cluster": {}}, "volumes": volumes}

    def prometheus_file(self) -> Document:
        """The ordinary rules for the drill's services. Alerts go to nobody."""
        settings = _read("prometheus/prometheus.yml")
        del settings["alerting"]
        settings["rule_files"] = [f"/etc/prometheus/{pattern}" for pattern in settings["rule_files"]]
        jobs = {job["job_name"]: job for job in settings["scrape_configs"]}
        for role in ROLES:
            if names := [name for name, service in self.services.items() if service["command"][0] == role]:
                discovery = {"names": names, "type": "A", "port": METRICS_PORT, "refresh_interval": "5s"}
                jobs.setdefault(role, {"job_name": role})["dns_sd_configs"] = [discovery]
        return settings | {"scrape_configs": list(jobs.values())}

    def _region(self, region: str) -> Iterator[tuple[str, Document]]:
        """Nothing is killed in a further region, so it is as small as a cluster can be."""
        zones = [region + letter for letter in ZONES]
        admin_zones, numbers = (zones, (1, 2)) if region == self._regions[0] else (zones[:1], (1,))
        admins = {name: f"{name}:7000" for name in map(auto_admin_of, admin_zones)}
        member = {"auto_admins": ",".join(admins.values())}
        yield f"{region}-init", self._init(region)
        for name, address in admins.items():
            peers = ",".join(each for each in admins.values() if each != address)
            settings = {"listen": address, "peers": peers, "data": "/data/auto-admin", "archive": "none"}
            yield name, self._process(region, "autoadmin", settings, disk=name) | {"hostname": name}
        for zone in zones:
            for name in (f"{zone}-{number}" for number in numbers):
                settings = member | {"listen": "0.0.0.0:7000", "name": name, "zone": zone, "data": "/data"}
                yield name, self._process(region, "storagenode", settings, disk=name)
        yield f"{region}-router", self._router(region, member)
        yield f"{region}-console", self._console(region)
        if peers := ",".join(f"{each}={each}-replicator:7100" for each in self._regions if each != region):
            settings = member | {"listen": "0.0.0.0:7100", "peers": peers, "regions_token": self._regions_token}
            yield f"{region}-replicator", self._process(region, "replicator", settings)

    def _init(self, region: str) -> Document:
        service = {key: value for key, value in self._ordinary["init"].items() if key != "build"}
        command = ["cluster", "init", "--keep", "--admin", "--file", "/cluster/cluster.toml", "--region", region]
        return service | {"image": self._name, "command": command, "volumes": [f"{region}-cluster:/cluster"]}

    def _router(self, region: str, member: dict[str, str]) -> Document:
        settings = member | {
            "listen": f"0.0.0.0:{ROUTER_PORT}",
            "name": f"{region}-router",
            "auth": "enforce",
            "credentials_file": "/cluster/admin.toml",
            "key_file": "/cluster/access-keys.key",
        }
        if len(self._regions) > 1:
            settings |= {"regions": ",".join(self._regions), "replicators": f"{region}-replicator:7100"}
        return self._process(region, "router", settings) | _published(ROUTER_PORT)

    def _console(self, region: str) -> Document:
        port = self.console_port(region)
        return {
            **self._process(region, "console", {}),
            **_published(port),
            "entrypoint": ["python3", "/opt/trizone/console.py"],
            "command": [f"http://{region}-router:{ROUTER_PORT}", region, str(port)],
            "environment": {"CONSOLE_TOKEN": self.console_token},
            "tmpfs": ["/tmp"],
        }

    def _process(self, region: str, role: str, settings: dict[str, str], disk: str = "") -> Document:
        service = {key: value for key, value in self._ordinary["router"].items() if key != "deploy"}
        return service | {
            "image": self._name,
            "restart": "no",
            "healthcheck": {"disable": True},  # the drill runs it only at the start, which leaves the CPU to the load
            "command": [role, "--config", "/cluster/cluster.toml"],
            "environment": {f"TRIZONE_{name.upper()}": value for name, value in (settings | {"faults": "on"}).items()},
            "depends_on": {f"{region}-init": {"condition": "service_completed_successfully"}},
            "volumes": [f"{region}-cluster:/cluster:ro", *([f"{disk}:/data"] if disk else [])],
        }

    def _monitor(self, name: str, port: int) -> Document:
        service = {key: value for key, value in self._ordinary[name].items() if key != "profiles"}
        return service | _published(port) | {"restart": "no", "volumes": list(map(_absolute, service["volumes"]))}


def _read(name: str) -> Document:
    return dict(yaml.safe_load((DEPLOY / name).read_text(encoding="utf-8")))


def _published(port: int) -> Document:
    return {"ports": [f"127.0.0.1::{port}"]}


def _absolute(mount: str) -> str | Document:
    source, target, *_ = mount.split(":")
    return _bind(DEPLOY / source, target) if source.startswith(".") else mount


def _bind(source: Path, target: str) -> Document:
    return {"type": "bind", "source": str(source).replace("$", "$$"), "target": target, "read_only": True}
