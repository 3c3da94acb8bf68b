"""The recorded interfaces of all releases, and the rules for comparing this version with them."""

import json
import lzma
from importlib import import_module
from pathlib import Path

stored = import_module("tests.released.81e4d903.check_stored")
run_command = stored.base.run_command

LAST_RELEASE = "edc96e61"
RECORDED = {
    path.parent.name: json.loads(lzma.decompress(path.read_bytes()))
    for path in sorted(Path(__file__).parent.glob("*/interface.json.xz"))
}
LIVE_SECTIONS = {"JSON", "metrics", "paths", "routes", "health checks", "operations"}
"""These need a running cluster."""
NULL = "nothing"
"""The type of JSON's null, which may stand in for any other."""


def differences(expected, found, *path):
    """One line for each thing that is gone or changed. Additions are fine, unless they are required or out of order."""
    where, name = " > ".join(path), path[-1]
    if "JSON" in path and name == "list of" and isinstance(expected, dict):
        expected = expected.get("each", expected) or NULL  # as the first two releases recorded scalars, and no element
    if isinstance(expected, dict) and isinstance(found, dict):
        if name.startswith(".") and found and not expected:
            yield f"{where}: an attribute became a method"
        for key, value in expected.items():
            yield from differences(value, found[key], *path, key) if key in found else [f"{where} > {key}: gone"]
        return
    if name == "adds options":  # a first option of the pytest plugin is an addition
        is_kept = found or not expected
    elif not isinstance(expected, list) or not isinstance(found, list) or {"default", "defaults"} & {*path[-2:]}:
        is_kept = expected == found or ("JSON" in path and NULL in (expected, found))
    elif name == "order":
        is_kept = found[: len(expected)] == expected
    else:
        is_kept = {*found} <= {*expected} if name == "required" else {*found} >= {*expected}
    if not is_kept:
        yield f"{where}: {expected!r} became {found!r}"
