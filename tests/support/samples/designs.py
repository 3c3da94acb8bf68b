"""Designs as parsed files, and their reports."""

import tomllib

from tests.support.sources import ROOT
from trizone.data_tools.design.file.reading import design_of
from trizone.data_tools.design.prediction import Prediction
from trizone.data_tools.design.report import report_of
from trizone.data_tools.design.sample import Sample

EXAMPLES = ROOT / "examples/designs"
PLACE = {"put": "order", "per_second": 1_500}


def example(name):
    return tomllib.loads((EXAMPLES / f"{name}.toml").read_text())


def shop(partition_key="customerId", sort_key="orderKey", *, indexes=None, attributes=None, count=1_500, **patterns):
    """The food shop with these patterns, or with only its puts."""
    design = example("food-shop")
    keys = {"partition_key": partition_key} | ({"sort_key": sort_key} if sort_key else {})
    design["tables"]["orders"] = keys | {"indexes": indexes or {}}
    design["entities"]["order"]["attributes"] |= attributes or {}
    design["entities"]["order"]["count"] = count
    return design | {"patterns": patterns or {"place": PLACE}}


def read(**members):
    return {"read": "order", **members}


def sized(size, patterns, projection="ALL", indexed="abc", **attributes):
    """One item of `size` bytes, in a table with a global index on each of the attributes a, b and c that it has."""
    item = {"id": "1", **dict.fromkeys(indexed, "1")}
    filler = {"bytes": size - sum(len(name) + 1 for name in item) - len("data")}
    indexes = {f"by_{name}": {"partition_key": name, "projection": projection} for name in "abc"}
    return {
        "tables": {"things": {"partition_key": "id", "types": dict.fromkeys("abc", "S"), "indexes": indexes}},
        "entities": {"thing": {"items": [item], "attributes": {"data": filler, **attributes}}},
        "patterns": patterns,
    }


def predicted(document):
    return Prediction(Sample(design_of(document)))


def report(document):
    prediction = predicted(document)
    return report_of(prediction.usage, prediction.sample.design.prices, prediction.sample.design.utilization)


def findings(document, kind):
    return [each for each in report(document).findings if each.kind == kind]
