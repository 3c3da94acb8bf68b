"""docs/using/compatibility.md lists every operation, and the router serves them all."""

import re

from tests.support.operations import BUILT
from tests.support.sources import ROOT
from trizone.api.shapes.model import model

PAGE = (ROOT / "docs/using/compatibility.md").read_text(encoding="utf-8")
SECTIONS = re.findall(r"^### DynamoDB.*: (\d+)\n\n([^.]*)\.", PAGE, re.MULTILINE)
LISTED = [name.strip() for _, names in SECTIONS for name in names.split(",")]


def test_every_operation_is_listed_once() -> None:
    operations = [name for service in model()["services"].values() for name in sorted(service["operations"])]
    assert operations == LISTED


def test_the_listed_operations_are_those_of_the_registry() -> None:
    assert set(LISTED) == set(BUILT)


def test_the_counts_are_right() -> None:
    services = [len(service["operations"]) for service in model()["services"].values()]
    assert [int(count) for count, _ in SECTIONS] == services
