"""Translates the ids and ARNs of a backed-up cluster to those of the restored one. Pure."""

import re
from dataclasses import dataclass, field
from typing import Final, NamedTuple

_ARN_START: Final = re.compile(r"(arn:aws:(?!kms:)[a-z0-9-]+):([a-z0-9-]+):([0-9]{12}):")
"""Matches an ARN's service, region and account. A table keeps its KMS key, so the ARNs of keys stay."""
_STREAM: Final = re.compile(r"(?<=:table/)([\w.-]+)/stream/([0-9]{4}-[0-9-]{5}T[0-9:]{8}\.[0-9]{3})")
_UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")


class Place(NamedTuple):
    """The part of an ARN that names a cluster."""

    region: str
    account_id: str


@dataclass
class Translation:
    """The identifiers that differ between the backed-up cluster (`former`) and the restored one (`present`).

    `labels` has the new streams' labels by table name and former label, and `ids` the new UUIDs by former ones.
    """

    former: Place
    present: Place
    labels: dict[tuple[str, str], str] = field(default_factory=dict)
    ids: dict[str, str] = field(default_factory=dict)

    def apply(self, text: str) -> str:
        """Return the text with every former id and ARN replaced. Those of other clusters stay."""
        text = _UUID.sub(lambda found: self.ids.get(found[0], found[0]), self.apply_to_streams(text))
        return _ARN_START.sub(self._moved, text)

    def apply_to_streams(self, text: str) -> str:
        """Return the text with only the labels of the former streams replaced."""
        return _STREAM.sub(self._relabelled, text)

    def _relabelled(self, found: re.Match[str]) -> str:
        """Return the replacement for a match of `_STREAM`."""
        table, label = found.groups()
        new_label = self.labels.get((table, label), label)
        return f"{table}/stream/{new_label}"

    def _moved(self, found: re.Match[str]) -> str:
        """Return the replacement for a match of `_ARN_START`."""
        prefix, region, account_id = found.groups()
        if (region, account_id) != self.former:
            return found[0]
        return ":".join((prefix, *self.present, ""))


def streams_in(text: str) -> list[tuple[str, str]]:
    """Return the table's name and the label of each stream ARN in the text."""
    return _STREAM.findall(text)


def place_of(arn: str) -> Place:
    """Return the region and the account of an ARN."""
    return Place(*arn.split(":")[3:5])
