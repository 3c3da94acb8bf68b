"""Composes a server's systemd units, and the script that installs its folder."""

import shlex
from importlib.resources import files
from pathlib import PurePosixPath
from typing import Final

from trizone.cluster.security.access import AUTO_ADMIN, ROUTER, STORAGE_NODE
from trizone.operator_tools.servers.layout import PlacedProcess, ServerLayout
from trizone.operator_tools.servers.servers_file import STATE_FOLDER, BackupPlan, ServersFile
from trizone.operator_tools.servers.settings_files import ETC, HEADER

UNITS: Final = "etc/systemd/system"
PROGRAM: Final = "/opt/trizone/bin/trizone"
TIMER: Final = "trizone-backup.timer"
TURN_MINUTES: Final = 20
"""One server of each zone has the backups' timer, each this much after the other. The first to succeed is enough."""


def shipped(name: str) -> str:
    """Return a file that comes with this package."""
    return (files("trizone.operator_tools.servers") / "static" / name).read_text(encoding="utf-8")


def unit_files(file: ServersFile, layout: ServerLayout) -> dict[str, dict[str, str]]:
    """Return each server's units and script, by their paths in its folder. Raises CommandError."""
    url = file.settings.get("archive", "")
    archive = file.checked_folder(url.removeprefix("file://"), "settings", "archive") if url.startswith("file:") else ""
    for each in layout.processes if archive else ():
        if f"{each.data}/".startswith(f"{archive}/") or (each.data and archive.startswith(f"{each.data}/")):
            problem = f"the archive is shared, so it cannot overlap with {each.data} on {each.host}"
            raise file.mistake(problem, "settings", "archive")
    backup_hosts, servers = _backup_hosts(layout), {}
    admins = "".join(f"{each.host}\n" for each in layout.of(AUTO_ADMIN))
    for host, processes in layout.by_host().items():
        units = {"trizone@.service": shipped("trizone@.service")}
        for each in processes:
            units[f"trizone@{each.instance}.service.d/10-generated.conf"] = _drop_in(each, archive)
        if file.backups and host in backup_hosts:
            units["trizone-backup.service"] = _backup_service(file.backups, archive)
            units[TIMER] = _backup_timer(file.backups, TURN_MINUTES * backup_hosts.index(host))
        servers[host] = {f"{UNITS}/{name}": text for name, text in units.items()}
        servers[host]["etc/trizone/auto-admins"] = admins  # by which the script sees how many have moved
        servers[host]["install.sh"] = _script(processes, archive, has_timer=TIMER in units)
    return servers


def _backup_hosts(layout: ServerLayout) -> list[str]:
    """Return a server with a router from each zone. That of auto-admin comes first, as it seldom changes."""
    admins = {each.host for each in layout.of(AUTO_ADMIN)}
    hosts: dict[str, str] = {}
    for router in sorted(layout.of(ROUTER), key=lambda each: (each.zone, each.host not in admins)):
        hosts.setdefault(router.zone, router.host)
    return list(hosts.values())


def _has_own_disk(process: PlacedProcess) -> bool:
    return bool(process.data) and str(PurePosixPath(process.data).parent) != STATE_FOLDER


def _drop_in(process: PlacedProcess, archive: str) -> str:
    lines = ["[Unit]", f"Description=Trizone {process.role} {process.name}"]
    writable = []
    if _has_own_disk(process):
        lines.append(f"RequiresMountsFor={process.data}")  # without its disk, it would start as an empty node
        writable.append(process.data)
    if archive and process.role != STORAGE_NODE:
        lines.append("After=remote-fs.target")
        writable.append(f"-{archive}")
    command = f"{PROGRAM} {process.role} --config {ETC}/cluster.toml --config {ETC}/{process.instance}.toml"
    lines += ["", "[Service]", "ExecStart=", f"ExecStart={command}", *(f"ReadWritePaths={each}" for each in writable)]
    return HEADER + "\n".join(lines) + "\n"


def _backup_service(plan: BackupPlan, archive: str) -> str:
    hours = plan.every_hours
    options = f"--keep {plan.keep} --max-age {hours * 90}m --unless-within {hours * 30}m"
    return f"""{HEADER}[Unit]
Description=Trizone cluster backup
After=network-online.target remote-fs.target trizone@router.service

[Service]
Type=oneshot
TimeoutStartSec=2d
User=trizone
Group=trizone
ExecStart={PROGRAM} cluster backup {options} --config {ETC}/cluster.toml --config {ETC}/router.toml
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
ReadWritePaths={archive and f"-{archive}"}
UMask=0077
"""


def _backup_timer(plan: BackupPlan, minute: int) -> str:
    hours = ",".join(f"{hour:02}" for hour in range(plan.hour % plan.every_hours, 24, plan.every_hours))
    return f"""{HEADER}[Unit]
Description=Trizone cluster backups

[Timer]
OnCalendar=*-*-* {hours}:{minute:02}:00 UTC
Persistent=true

[Install]
WantedBy=timers.target
"""


def _script(processes: list[PlacedProcess], archive: str, *, has_timer: bool) -> str:
    folders = [each.data for each in processes if _has_own_disk(each)]
    variables = {
        "HOST": processes[0].host,
        "INSTANCES": " ".join(each.instance for each in processes),
        "DISKS": " ".join(str(PurePosixPath(each).parent) for each in folders),
        "FOLDERS": " ".join(folders),
        "ARCHIVE": archive if any(each.role != STORAGE_NODE for each in processes) else "",
        "TIMER": TIMER if has_timer else "",
    }
    head = "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())
    return f"#!/bin/sh\n{HEADER}{head}\n{shipped('install.sh')}"
