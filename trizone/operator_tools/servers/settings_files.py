"""Composes the settings file of each process, from the layout and the user's section [settings]. Pure."""

import re
from typing import Any, Final

import msgspec

from trizone.cluster.configuration import problem_text
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.cluster.security.access import AUTO_ADMIN, ROUTER, STORAGE_NODE
from trizone.cluster.settings import (
    AutoAdminSettings,
    RouterSettings,
    Settings,
    SettingsError,
    StorageNodeSettings,
    check_settings,
    format_values,
)
from trizone.errors import CommandError
from trizone.migration.retired_settings import without_retired
from trizone.operator_tools.servers.layout import PlacedProcess, ServerLayout
from trizone.operator_tools.servers.servers_file import ServersFile, is_address

ETC: Final = "/etc/trizone"
HEADER: Final = "# Written by `trizone cluster generate`. Change its file and run it again, instead of editing this.\n"
_KINDS: Final[dict[str, type[Settings]]] = {
    STORAGE_NODE: StorageNodeSettings,
    AUTO_ADMIN: AutoAdminSettings,
    ROUTER: RouterSettings,
}
_RESERVED: Final = (
    "cluster_id",
    "join_token",
    "region",
    "fork",
    "fork_regions",
    "ephemeral",
    "data_slots",
    "own_listen",
    "log_format",
)
_REPLACEABLE: Final = ("https_certificate", "https_key")
_FILES: Final = (*_REPLACEABLE, "encryption_key_file", "region_authorities")
_NOT_FOR_NODES: Final = re.compile(r"archive|s3_\w+")
"""Storage nodes accept these and never use them, so their servers need not know the archive's secret."""


def settings_files(file: ServersFile, layout: ServerLayout) -> dict[PlacedProcess, bytes]:
    """Return the settings that each process reads after cluster.toml. Raises CommandError."""
    known = {name for kind in _KINDS.values() for name in kind.__struct_fields__}
    for name in without_retired(file.settings):
        if name not in known:
            error = file.mistake(f"{name!r} is not a setting", "settings", name)
            raise CommandError(f"{error}{suggestion(closest(name, known))}")
    if len(named := [name for name in _REPLACEABLE if name in file.settings]) == 1:
        raise file.mistake("https_certificate and https_key go together", "settings", *named)
    for name in _FILES:
        if isinstance(path := file.settings.get(name), str) and path and not path.startswith("/"):
            raise file.mistake(f"{name} must be an absolute path on the servers", "settings", name)
    admins, seeds = [each.address for each in layout.of(AUTO_ADMIN)], [each.address for each in layout.seeds]
    return {
        each: HEADER.encode() + format_values(_with_given(file, each.role, _generated(each, admins, seeds)))
        for each in layout.processes
    }


def _generated(process: PlacedProcess, admins: list[str], seeds: list[str]) -> dict[str, Any]:
    # On Debian and Ubuntu, a server's own name often resolves to loopback.
    interface = process.host if is_address(process.host) else "0.0.0.0"
    values: dict[str, Any] = {
        "listen": f"{interface}:{process.port}",
        "metrics_listen": f"{interface}:{process.metrics_port}",
        "tls_certificate": f"{ETC}/{process.instance}.pem",
        "tls_key": f"{ETC}/{process.instance}-key.pem",
        "tls_authorities": f"{ETC}/ca.pem",
    }
    if process.role == AUTO_ADMIN:
        return {"data": process.data, "peers": [each for each in admins if each != process.address], **values}
    values = {"name": process.name, "zone": process.zone, "auto_admins": admins, "advertise": process.address, **values}
    if process.role == STORAGE_NODE:
        return {**values, "data": process.data}
    return values | {
        "seeds": seeds,
        "auth": "enforce",
        "credentials_file": f"{ETC}/admin.toml",
        "key_file": f"{ETC}/access-keys.key",
        "https_certificate": f"{ETC}/https.pem",
        "https_key": f"{ETC}/https-key.pem",
    }


def _with_given(file: ServersFile, role: str, generated: dict[str, Any]) -> dict[str, Any]:
    """Add the user's settings that this role has, and check the result as the process will at its start."""
    kind, values = _KINDS[role], dict(generated)
    for name, value in file.settings.items():
        if name in _RESERVED or (name in generated and name not in _REPLACEABLE):
            raise file.mistake(f"{name} cannot stand under [settings], as this command decides it", "settings", name)
        if name in kind.__struct_fields__ and not (role == STORAGE_NODE and _NOT_FOR_NODES.fullmatch(name)):
            values[name] = value
    try:
        check_settings(msgspec.convert({"cluster_id": "any", **values}, kind))
    except msgspec.ValidationError as error:
        problem, _, place = str(error).partition(" - at `$.")
        name = re.split(r"\W", place)[0]
        raise file.mistake(f"{name} has a wrong value: {problem_text(problem)}", "settings", name) from None
    except SettingsError as error:
        named = [word for word in re.findall(r"\w+", str(error)) if word in file.settings]
        raise file.mistake(str(error).rstrip("."), "settings", *named[:1]) from None
    return values
