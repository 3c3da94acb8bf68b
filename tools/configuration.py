#!/usr/bin/env python3
"""Writes docs/running/configuration.md from the settings classes: each setting's default, range and docstring.

tools/configuration.py [FILE]      FILE: another output path
"""

import ast
import json
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

import msgspec  # noqa: E402
from msgspec import inspect  # noqa: E402

from trizone.cluster import cache_settings  # noqa: E402
from trizone.cluster import settings as module  # noqa: E402

TARGET = ROOT / "docs/running/configuration.md"
SERVICES = {
    "StorageNodeSettings": "storagenode",
    "RouterSettings": "router",
    "AutoAdminSettings": "autoadmin",
    "ReplicatorSettings": "replicator",
    "CacheSettings": "cache",
}
SIZES = ((1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"))

EXAMPLES: dict[str, object] = {
    "console_url": "http://127.0.0.1:8100",
    "cluster_id": "orders-test",
    "fork": "9f2c41d7",
    "fork_regions": ["us-east-1", "eu-west-1"],
    "launch_id": "5be01c6a",
    "join_token": "use-a-random-secret",
    "regions_token": "use-another-secret",
    "tls_certificate": "certs/node-1.pem",
    "tls_key": "certs/node-1-key.pem",
    "tls_authorities": "certs/ca.pem",
    "archive": "file:///mnt/archive",
    "region_archives": ["eu-west-1=file:///mnt/archive-eu"],
    "region_endpoints": ["eu-west-1=https://dynamodb-eu.internal:8000"],
    "region_authorities": "certs/ca-eu.pem",
    "s3_endpoint": "http://s3.internal:8333",
    "s3_access_key_id": "trizone",
    "s3_secret_access_key": "use-the-key-secret",
    "lambda_endpoint": "http://127.0.0.1:3001",
    "kinesis_endpoint": "http://127.0.0.1:4567",
    "encryption_key_file": "/etc/trizone/encryption.keys",
    "kms_endpoint": "https://kms.us-east-1.amazonaws.com",
    "kms_access_key_id": "trizone",
    "kms_secret_access_key": "use-the-key-secret",
    "trigger_access_key_id": "trizone",
    "trigger_secret_access_key": "use-the-key-secret",
    "cache_secret_access_key": "use-a-random-secret",
    "dax_access_key_id": "TRIZEXAMPLEEXAMPLE01",
    "dax_secret_access_key": "use-the-key-secret",
    "dax_advertise": "127.0.0.1:18111",
    "dax_certificate": "certs/https.pem",
    "dax_key": "certs/https-key.pem",
    "router_authorities": "certs/ca.pem",
    "name": "node-1",
    "zone": "zone-a",
    "data": "/var/lib/trizone/data",
    "advertise": "node-1:7000",
    "auto_admins": ["admin-1:7001", "admin-2:7001", "admin-3:7001"],
    "AutoAdminSettings.peers": ["admin-2:7001", "admin-3:7001"],
    "ReplicatorSettings.peers": ["eu-west-1=replicator-eu:7002"],
    "https_certificate": "certs/https.pem",
    "https_key": "certs/https-key.pem",
    "seeds": ["node-1:7000", "node-2:7000"],
    "key_file": "/etc/trizone/access-keys.key",
    "credentials_file": "/etc/trizone/admin.toml",
    "page_origins": ["https://app.example"],
    "regions": ["us-east-1", "eu-west-1"],
    "replicators": ["replicator-1:7002"],
}
"""A value for each setting whose default is no example."""
RANGES = {"log_segment_bytes": f"multiple of {module.LOG_BLOCK_BYTES}, ≥ {module.LOG_SEGMENT_BYTES_MIN}"}
"""Ranges that `check_settings` enforces instead of the type."""

HEAD = """\
# Configuration

To change a setting, pass it to `trizone up`, or put it in a process's settings file:

```sh
trizone up --set stream_retention=172800
trizone storagenode --config cluster.toml --config node.toml
```

- A data directory remembers its settings in `settings.json`, and each start prints them. `--unset NAME` removes one.
  A path inside the directory moves with it, so a copy never uses its original's archive.
- Files are TOML, and later ones override earlier ones. `trizone cluster init` writes the file that all processes
  share. [Servers by hand](by-hand.md) has examples of the others, as does `data/config/`.
- Environment variables override all files: `TRIZONE_LISTEN` sets `listen`. Separate list items with commas. A
  `TRIZONE_` variable that matches no service's setting is an error. `trizone up` ignores them and takes `--set`.
- An unknown or invalid setting stops the process with a message and exit code 2.
- Files are UTF-8, or UTF-16 with a byte order mark, with Unix or Windows line ends. So are policies and credentials.
- Addresses are `host:port`; port 0 picks a free one. Durations are in seconds, sizes in bytes.
- A changed setting needs a restart. Only certificate files are reloaded.

`make generated` writes this page from `trizone/cluster/settings.py`, using `tools/configuration.py`.
"""


def configuration() -> str:
    """The page's content."""
    classes = _classes()
    shared = list(module.Settings.__struct_fields__)
    described_in: dict[tuple[str, str], str] = {}
    content = HEAD + "\n## Every process\n\n" + _section(module.Settings, shared, classes["Settings"])
    for name, service in SERVICES.items():
        kind = getattr(module, name, None) or getattr(cache_settings, name)
        own = [field for field in kind.__struct_fields__ if field not in shared]
        about = (kind.__doc__ or "").strip().splitlines()[0]
        for field, text in classes[name].items():
            first = described_in.setdefault((field, text), service)
            if first != service:
                classes[name][field] = f"As for [{first}](#{first})."
        content += f"\n## {service}\n\n{about}\n\n{_section(kind, own, classes[name])}"
    return content


def _classes() -> dict[str, dict[str, str]]:
    """Each setting's docstring, by class and name."""
    tree = ast.parse("".join(Path(each.__file__).read_text(encoding="utf-8") for each in (module, cache_settings)))
    found: dict[str, dict[str, str]] = {}
    for node in tree.body:
        if isinstance(node, ast.ClassDef):
            texts = found.setdefault(node.name, {})
            for field, text in zip(node.body, node.body[1:], strict=False):
                if isinstance(field, ast.AnnAssign) and isinstance(field.target, ast.Name):
                    texts[field.target.id] = _text(text)
    return found


def _text(node: ast.stmt) -> str:
    match node:
        case ast.Expr(value=ast.Constant(value=str(text))):
            return " ".join(text.split())
    return ""


def _section(kind: type[msgspec.Struct], names: list[str], texts: dict[str, str]) -> str:
    fields = {field.name: field for field in msgspec.structs.fields(kind)}
    lines = ["| setting | default | range | meaning |", "| --- | --- | --- | --- |"]
    for name in names:
        if not texts.get(name):
            raise SystemExit(f"{kind.__name__}.{name} has no text below it in trizone/cluster/settings.py.")
        text = texts[name].replace("|", "\\|")
        field = fields[name]
        allowed = RANGES.get(name) or _range(inspect.type_info(field.type))
        lines.append(f"| `{name}` | {_default(field)} | {allowed} | {text}{_example(kind, field)} |")
    return "\n".join(lines) + "\n"


def _default(field: Any) -> str:
    if field.required:
        return "required"
    value = field.default
    if value in ("", ()) or value is msgspec.NODEFAULT:
        return "none"
    if isinstance(value, bool):
        return f"`{str(value).lower()}`"
    if isinstance(value, int) and value >= 1 << 10:
        for size, unit in SIZES:
            if value % size == 0:
                return f"`{value}` ({value // size} {unit})"
    return f"`{value:g}`" if isinstance(value, float) else f"`{value}`"


def _range(kind: inspect.Type) -> str:
    match kind:
        case inspect.LiteralType():
            return ", ".join(f"`{value}`" for value in kind.values)
        case inspect.BoolType():
            return "`true`, `false`"
        case inspect.VarTupleType():
            return f"list of {_range(kind.item_type)}"
        case inspect.StrType():
            return module.FORMS[kind.pattern] if kind.pattern else "text"
        case inspect.IntType() | inspect.FloatType():
            bounds = {">": kind.gt, "≥": kind.ge, "<": kind.lt, "≤": kind.le}
            limits = ", ".join(f"{sign} {bound}" for sign, bound in bounds.items() if bound is not None)
            return f"integer {limits}" if isinstance(kind, inspect.IntType) else limits
    raise SystemExit(f"tools/configuration.py cannot describe the range of {kind}.")


def _example(kind: type[msgspec.Struct], field: msgspec.structs.FieldInfo) -> str:
    if not field.required and field.default not in ("", ()):
        return ""
    value = EXAMPLES.get(f"{kind.__name__}.{field.name}", EXAMPLES.get(field.name))
    if value is None:
        raise SystemExit(f"{kind.__name__}.{field.name} has no default; add it to EXAMPLES in tools/configuration.py.")
    return f" Example: `{json.dumps(msgspec.convert(value, field.type))}`."


if __name__ == "__main__":
    Path(sys.argv[1] if len(sys.argv) > 1 else TARGET).write_text(configuration(), encoding="utf-8")
