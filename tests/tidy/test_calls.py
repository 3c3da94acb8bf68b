"""The table in proto/README.md lists every call between processes, with the role that serves it."""

import re

from tests.support.sources import PACKAGES, ROOT, python_files
from trizone.cluster.security import access

SERVICES = "|".join(sorted({method.partition("/")[0] for method in access.SERVERS}))
QUOTED_CALL = re.compile(rf'"((?:{SERVICES})/[A-Z]\w*)"')
TABLE_ROW = re.compile(r"^\| `(\w+/\w+)` \| [^|]+ \| ([^|]+) \| [^|]+ \|$", re.MULTILINE)
ROLES = {"storage node": access.STORAGE_NODE, "auto-admin": access.AUTO_ADMIN, "replicator": access.REPLICATOR}


def calls_in(source):
    """Return the calls that a source text names, in full or with the prefix `REGIONS` in an f-string."""
    return set(QUOTED_CALL.findall(source.replace("{REGIONS}", access.REGIONS)))


def test_the_table_lists_every_call_with_its_server():
    source = "".join((ROOT / path).read_text(encoding="utf-8") for path in python_files(*PACKAGES))
    rows = TABLE_ROW.findall((ROOT / "proto/README.md").read_text(encoding="utf-8"))
    documented = {call: ROLES[server] for call, server in rows}
    assert documented == {call: access.server_role(call) for call in calls_in(source)}


def test_the_search_finds_new_calls_but_no_other_strings():
    source = '"Admin/New", f"{REGIONS}New", "Admin/", "KIND/ID"'
    assert calls_in(source) == {"Admin/New", "Regions/New"}
