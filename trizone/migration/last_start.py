"""Finds the settings that a user chose at the last `trizone up` of a release that did not remember them.

That start wrote every setting of each process to `config/`. A value counts as chosen if the launcher would not have
written it by itself, and no release had it as its default.
"""

import json
import os
import tomllib
from collections.abc import Container
from pathlib import Path
from typing import Any, Final

import msgspec

from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.configuration import implied_by
from trizone.cluster.features import FLOOR_LEVEL
from trizone.cluster.settings import (
    PATH_SETTINGS,
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    StorageNodeSettings,
)

_KINDS: Final = (AutoAdminSettings, StorageNodeSettings, RouterSettings, ReplicatorSettings, CacheSettings)
_OF_THE_LAUNCHER: Final = frozenset(
    {
        *("cluster_id", "region", "name", "zone", "data", "data_slots", "ephemeral", "launch_id", "leaders", "faults"),
        *("listen", "own_listen", "metrics_listen", "advertise", "console_url", "router_endpoint"),
        *("auto_admins", "seeds", "peers", "regions", "replicators", "region_endpoints"),
        *("encryption_key_file", "fork", "fork_regions"),
    }
)
"""The launcher derives these at each start, or cluster.json has them. A fork stays a deliberate choice."""
_UNCHOSEN: Final[dict[str, Container[Any]]] = {
    "replace_after": (300,),
    "second_follower_delay": (0.02,),
    "forward_regions": ("off", "except-us-east-1"),
    "log_bytes_max": (8 << 30,),
    "snapshot_bytes_per_second": (64 << 20,),
    "export_needs_recovery": (False,),
    "feature_level_max": range(FLOOR_LEVEL),
}
"""The launcher's own values, the defaults of earlier releases that differ from today's, and what is now refused."""


def chosen_settings(folder: Path, cluster_id: str, auth: str) -> tuple[Path, dict[str, str]]:
    """Return where the cluster's folder was at its last start, and the chosen settings as `--set` takes them.

    `cluster_id` and `auth` are those of cluster.json.
    """
    files = {path.stem: _values_in(path) for path in sorted(folder.glob("config/*.toml"), key=os.path.getmtime)}
    if not (data := files.get("auto-admin", {}).get("data")):
        return folder, {}
    former = Path(data).parent
    # The files of routers and caches that the last start did not run are stale.
    current = [each for name, each in files.items() if name == "router-1" or not name.startswith(("router-", "cache"))]
    if (cache := files.get("cache")) and cache.get("router_endpoint"):
        current.append({name: value for name, value in cache.items() if name.startswith("dax_")})
    defaults = {field.name: field.default for kind in _KINDS for field in msgspec.structs.fields(kind)}
    defaults["auth"] = auth
    chosen = {}
    for values in current:
        for name, written in values.items():
            value = tuple(written) if isinstance(written, list) else written
            is_default = value == defaults.get(name, value) or value in _UNCHOSEN.get(name, ())
            if not (is_default or name in _OF_THE_LAUNCHER or _is_generated(name, value, folder, former, cluster_id)):
                chosen[name] = _as_text(value)
    for name, value in list(chosen.items()):  # a value that follows from another one must go on following it
        for implied, same in implied_by({name: value}).items():
            if chosen.get(implied) == _as_text(same):
                del chosen[implied]
    if _has_turned_forwarding_off(folder, files.get("router-1", {})):
        chosen["forward_regions"] = "off"
    return former, chosen


def _values_in(path: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(path.read_text(encoding="utf-8"))
    except OSError, ValueError:  # a start that met a full disk may have cut it off
        return {}


def _is_generated(name: str, value: Any, folder: Path, former: Path, cluster_id: str) -> bool:
    """Return whether the launcher has derived the value from the folder, or it names a file of users that is gone."""
    match name:
        case "archive":
            return bool(value == (former / "archive").as_uri())
        case "region_archives":
            return all(each.partition("=")[2].startswith(former.parent.as_uri()) for each in value)
        case "join_token" | "regions_token":
            files = (place / "join-token" for place in (folder, folder.parent))
            return any(path.is_file() and path.read_text() == value for path in files)
        case "key_file" if Path(value).match(f"trizone/{cluster_id}.key"):  # the default
            return True
        case "key_file" | "credentials_file":  # without these, fewer users get in
            return not os.path.exists(value)
        case _:
            return name in PATH_SETTINGS and Path(value).parent == former / "certs"


def _has_turned_forwarding_off(folder: Path, router: dict[str, Any]) -> bool:
    """Return whether this is the first region of a folder with one endpoint, which forwarded unless told not to."""
    if router.get("forward_regions") != "off" or router.get("regions", [])[:1] != [router.get("region")]:
        return False
    regions = folder.parent / "regions.json"
    return regions.is_file() and json.loads(regions.read_bytes()).get("one_endpoint") is True


def _as_text(value: Any) -> str:
    if isinstance(value, tuple):
        return ",".join(value)
    return str(value).lower() if isinstance(value, bool) else str(value)
