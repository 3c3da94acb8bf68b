"""Tests get nodes, hosted replicas and request contexts from `tests/support/builders/`, and make no stand-ins."""

import re

import pytest

from tests.support.sources import ROOT, python_files

BUILDERS = ("tests/support/builders/", "tests/simulation/harness/cluster.py")
OF_OTHER_SERVICES = ("tests/simulation/archive/test_archive.py", "tests/simulation/regions/test_journal_owners.py")
"""These fake auto-admin's catalog and the replicator's context, which the signs cannot tell from a router's."""
EXEMPT = (*BUILDERS, *OF_OTHER_SERVICES, "tests/tidy/")
_LOOSE = r"\b(SimpleNamespace|\w*Mock|create_autospec)\("
_REAL = r"(HostedReplica|NodeParts|ReplicaContext|StorageNode|RequestContext|JobContext)\b"
SIGNS = {
    "is named like the real object": rf"\b(hosted|replica|parts|context|catalog)(: \w+)? ?= ?{_LOOSE}",
    "has the real object's fields": rf"{_LOOSE}[^)]*\b(partition_id|replicas?|owns_keys|catalog|settings)=",
    "poses as the real type": rf"(\bcast\(|{_LOOSE})(spec=)?\"?{_REAL}",
    "is a class that imitates it": r"class (Fake|Stub)?(Hosted|HostedReplica|Parts|Context):|self\.partition_id = ",
    "is put together by hand": rf"(?<![\w.]){_REAL}\(",
}
_HINTS = ("SimpleNamespace", "Mock", "autospec", "Hosted", "Parts", "Context", "StorageNode", "partition_id")


def _signs_in(text: str) -> list[str]:
    if not any(hint in text for hint in _HINTS):  # much faster than the patterns
        return []
    return [f"`{found[0]}` {sign}" for sign, pattern in SIGNS.items() if (found := re.search(pattern, text))]


def test_no_test_makes_a_stand_in_for_a_node_or_a_router() -> None:
    paths = [path for path in python_files("tests") if not path.startswith(EXEMPT)]
    found = {path: signs for path in paths if (signs := _signs_in((ROOT / path).read_text("utf-8")))}
    assert not found, "use LoneNode or request_context from tests/support/builders/"


@pytest.mark.parametrize(
    "code",
    [
        "parts = MagicMock()",
        "sweep(SimpleNamespace(dropped=False, partition_id=1))",
        "cast(HostedReplica, fake)",
        "class FakeHosted:",
        "RequestContext(catalog=None)",
    ],
)
def test_each_kind_of_stand_in_is_recognized(code: str) -> None:
    assert len(_signs_in(code)) == 1
