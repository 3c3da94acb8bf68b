"""Reads a whole design file, and finds the line of a mistake."""

from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from trizone.cluster.runtime.text_files import TextError, parse_toml
from trizone.data_tools.design.costs import Prices
from trizone.data_tools.design.file.entities import entity_of
from trizone.data_tools.design.file.patterns import pattern_of
from trizone.data_tools.design.file.sections import dotted, section
from trizone.data_tools.design.file.tables import table_of
from trizone.data_tools.design.model import Design, DesignError
from trizone.data_tools.design.prediction import Prediction
from trizone.data_tools.design.sample import ENTITY_ITEMS_MAX, Sample

FILE_BYTES_MAX: Final = 4 << 20


class _DesignFile(msgspec.Struct):
    tables: Annotated[dict[str, Any], Meta(max_length=100)] = {}
    entities: Annotated[dict[str, Any], Meta(max_length=200)] = {}
    patterns: Annotated[dict[str, Any], Meta(max_length=500)] = {}
    prices: dict[str, Any] = {}
    utilization: Annotated[float, Meta(gt=0, le=1)] = 1.0


def design_of(document: dict[str, Any]) -> Design:
    """Validate and return the design in a parsed file. Raises DesignError."""
    given = section(document, _DesignFile, ())
    if not given.tables:
        raise DesignError("A design needs a table, such as [tables.orders] with a partition_key.")
    names = list(given.tables)
    entities = {name: entity_of(name, raw, names, ENTITY_ITEMS_MAX) for name, raw in given.entities.items()}
    tables = {
        name: table_of(name, raw, [each for each in entities.values() if each.table == name])
        for name, raw in given.tables.items()
    }
    patterns = tuple(pattern_of(name, raw, tables, entities) for name, raw in given.patterns.items())
    return Design(tables, entities, patterns, prices_of(given.prices), given.utilization)


def prices_of(raw: dict[str, Any]) -> Prices:
    """Parse the section [prices]. Prices without a date of their own are marked as changed. Raises DesignError."""
    prices = section(raw, Prices, ("prices",))
    return msgspec.structs.replace(prices, date=f"{prices.date}, changed") if raw and "date" not in raw else prices


def prediction_of(content: bytes) -> Prediction:
    """Parse a design file and predict its usage. Raises DesignError, whose message begins with the key."""
    with located():
        return Prediction(Sample(design_of(document_of(content))))


def document_of(content: bytes) -> dict[str, Any]:
    """Parse the TOML of a design file. Raises DesignError."""
    if len(content) > FILE_BYTES_MAX:
        raise DesignError(f"A design file may have {FILE_BYTES_MAX >> 20} MB; keep fewer sample items.")
    try:
        return parse_toml(content, Decimal)
    except TextError as error:
        raise DesignError(f"This is not valid TOML: {error}.") from None


@contextmanager
def located() -> Iterator[None]:
    """Begin the sentence of a DesignError with its key."""
    try:
        yield
    except DesignError as error:
        if error.path:
            raise DesignError(f"{dotted(error.path)}: {error}") from None
        raise
