"""What all parts of the lab make of a design document: its report, its load, and the request for its table.

A *design document* is the parsed form of a design file, which describes tables, their items and their access patterns.
The console's design lab builds one from each state of a form.
"""

from typing import Final, Literal, NamedTuple

from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.cells import escape_invisible
from trizone.data_tools.design.file.reading import design_of
from trizone.data_tools.design.findings import hot_partition
from trizone.data_tools.design.prediction import Prediction
from trizone.data_tools.design.report import DesignReport, report_of
from trizone.data_tools.design.sample import Sample
from trizone.data_tools.design.table_request import table_request
from trizone.data_tools.design.usage import PartitionLoad, figure
from trizone.dynamo.definition.spec import TableSpec

CACHED: Final = 128
"""The size of each LRU cache of the lab's results. They hold no sample items, so each has a few kilobytes."""
type Tone = Literal["good", "warn", "bad"]


class LoadView(NamedTuple):
    """The writes of a table or global index, with a verdict of a word or two and its explanation."""

    load: PartitionLoad
    tone: Tone
    verdict: str
    text: str
    remedy: str = ""


def checked(document: Json) -> tuple[Prediction, DesignReport]:
    """Return the prediction and the report that `trizone design check` would make. Blocks; raises DesignError."""
    design = design_of(document)
    prediction = Prediction(Sample(design))
    return prediction, report_of(prediction.usage, design.prices, design.utilization)


def write_loads(report: DesignReport) -> list[LoadView]:
    """Return the judged write load of the table, followed by that of each global index."""
    loads = (each for each in report.loads if each.direction == "Write")
    return [load_view(each) for each in sorted(loads, key=lambda each: bool(each.index))]


def load_view(load: PartitionLoad) -> LoadView:
    """Judge the writes of a table or global index.

    `load.partitions` has each partition's units a second, and `load.limit` is what one can take. A load is *hot* if a
    single key exceeds that, or a partition does only because the keys spread unevenly.
    """
    if load.is_hot:
        finding = hot_partition(load)
        return LoadView(load, "bad", "hot", finding.text, finding.remedy)
    text = f"The busiest partition takes {figure(max(load.partitions))} of its {figure(load.limit)} write units."
    if max(load.partitions) > load.limit:
        remedy = "No single key is too busy, so more partitions can carry it. Raise the warm throughput beforehand."
        return LoadView(load, "warn", "needs more partitions", text, remedy)
    return LoadView(load, "good", "fine", text)


def key_value_label(key: str) -> str:
    """Return the value of a key such as `storeId = "S01"`, with its quotes only if they are needed to read it."""
    value = escape_invisible(key.partition(" = ")[2])
    bare = value.removeprefix('"').removesuffix('"')
    return bare if bare == bare.strip() and '"' not in bare else value


def create_action(document: Json) -> ApiAction:
    """Return the CreateTable request for the document's only table. Raises DesignError."""
    (table,) = design_of(document).tables.values()
    request = table_request(table)
    return ApiAction("CreateTable", request, TableSpec.from_request(request))
