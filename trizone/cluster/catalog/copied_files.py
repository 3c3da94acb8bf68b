"""The catalog's records of a region whose files are copies, so that its global tables may have gone back.

A storage node reports that its files are copies. Auto-admin then records the finding as *judged*, and in the same
change lists the tables that it affects as *copied*. Such a table builds nothing on its items until another region has
checked its history, or an operator has accepted the loss.
"""

from typing import Final

from trizone.cluster.catalog.records import RecordKind, Records
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import Feature
from trizone.dynamo.link_states import refusal_advice

JUDGED_COPIES: Final = RecordKind("judged copy", str)
"""By node id, the name of that node's last finding."""
COPIED_TABLES: Final = RecordKind("copied table", bool)
"""By table id. Only the existence of a record counts."""


def awaits_judgement(topology: Topology, node: int, copy: str) -> bool:
    """Return whether auto-admin has yet to judge the finding that a node names `copy`."""
    if not copy or topology.required_level < Feature.RETURNING_REGIONS:
        return False
    return JUDGED_COPIES.get(topology.records, str(node)) != copy


def is_copied(records: Records, table: int) -> bool:
    """Return whether a table runs on copied files, and no other region has checked it since."""
    return str(table) in records.get(COPIED_TABLES.name, ())


def copy_explanation(region: str) -> str:
    """Say why a region's copied tables wait, and what they need."""
    advice = refusal_advice(region, "another region answers")
    return f"The files of {region} are a copy, so its global tables may have gone back. {advice}"
