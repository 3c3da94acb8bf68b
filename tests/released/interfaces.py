"""The interface that the last release's user docs show, and the rules for comparing this version with it."""

import json
import lzma
from importlib import import_module
from pathlib import Path

stored = import_module("tests.released.81e4d903.check_stored")
run_command = stored.base.run_command

LAST_RELEASE = "edc96e61"
RELEASE = Path(__file__).with_name(LAST_RELEASE)
RECORDED = json.loads(lzma.decompress((RELEASE / "interface.json.xz").read_bytes()))
LIVE_SECTIONS = {"JSON", "metrics", "health checks", "operations"}
"""These need a running cluster."""
NULL = "nothing"
"""The type of JSON's null, which may stand in for any other."""


def differences(expected, found, *path):
    """One line for each thing that is gone or changed. Additions are fine, unless they are required or out of order."""
    where, name = " > ".join(path), path[-1]
    if isinstance(expected, dict) and isinstance(found, dict):
        if name.startswith(".") and found and not expected:
            yield f"{where}: an attribute became a method"
        for key, value in expected.items():
            yield from differences(value, found[key], *path, key) if key in found else [f"{where} > {key}: gone"]
        return
    if not isinstance(expected, list) or not isinstance(found, list) or {"default", "defaults"} & {*path[-2:]}:
        is_kept = expected == found or ("JSON" in path and NULL in (expected, found))
    elif name == "order":
        is_kept = found[: len(expected)] == expected
    elif name == "required":
        is_kept = {*found} <= {*expected}
    else:
        yield from (f"{where} > {each}: gone" for each in expected if each not in found)
        return
    if not is_kept:
        yield f"{where}: {expected!r} became {found!r}"
