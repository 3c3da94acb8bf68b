"""Builds the rows of the Backups page.

A *cluster backup* (or *group*) consists of one backup of each table, which cannot be deleted singly here. A cell with
an `action` is a button, and the page receives that string when it is clicked.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from trizone.console.model.actions import Json
from trizone.console.model.cells import Cells, GridCell, badge, count_text, size_or_unknown, table_link, time_text


class ClusterBackup(NamedTuple):
    """A cluster backup.

    `ids` has the part after ":table/" of the ARN of each of its tables' backups. `stacks` counts its CloudFormation
    stacks, and `lacks` the tables that it could not save.
    """

    name: str
    time: float
    ids: frozenset[str]
    stacks: int = 0
    lacks: int = 0


@dataclass(frozen=True)
class BackupList:
    """The summaries from ListBackups (`listed`) and the cluster backups, or the `problem` with reading those."""

    listed: Sequence[Json]
    groups: Sequence[ClusterBackup] = ()
    problem: str = ""

    @cached_property
    def _owners(self) -> dict[str, str]:
        return {id_: group.name for group in self.groups for id_ in group.ids}

    def _owner(self, backup: Json) -> str:
        """Return the name of the cluster backup that includes this backup, or ""."""
        return self._owners.get(backup["BackupArn"].partition(":table/")[2], "")

    @cached_property
    def _members(self) -> dict[str, list[Json]]:
        found: dict[str, list[Json]] = {}
        for each in self.listed:
            found.setdefault(self._owner(each), []).append(each)
        return found

    def members(self, group: str) -> list[Json]:
        """Return the backups in this cluster backup, or for "" those that belong to none."""
        return self._members.get(group, [])

    def backup_row(self, backup: Json) -> Cells:
        """Name, table, state, time, size, and buttons whose actions are their label and the ARN."""
        restore, delete = (GridCell(label, action=f"{label} {backup['BackupArn']}") for label in ("Restore", "Delete"))
        return [
            *(backup["BackupName"], table_link(backup["TableName"]), badge(backup["BackupStatus"])),
            *(time_text(backup["BackupCreationDateTime"]), size_or_unknown(backup.get("BackupSizeBytes"))),
            *(restore, GridCell("in a group", "muted") if self._owner(backup) else delete),
        ]

    def group_row(self, group: ClusterBackup) -> Cells:
        """Name, time, tables, stacks, size, and buttons whose actions are their first word and the name."""
        members = self.members(group.name)
        tables = len(group.ids) + group.lacks
        missing = f"{len(members):,} of " if len(members) < tables else ""
        return [
            *(group.name, time_text(group.time), missing + count_text(tables), count_text(group.stacks)),
            size_or_unknown(sum(each.get("BackupSizeBytes", 0) for each in members)),
            *(GridCell(label, action=f"{label.split()[0]} {group.name}") for label in ("Show tables", "Delete")),
        ]
