"""Draws the Backups page, and a table's tab for backups and point-in-time recovery.

A *cluster backup* (or *group*) consists of one backup of each table. A grid's buttons call `on_pick` with a verb and
its subject: "Show NAME" or "Delete NAME" for a group, and "Restore ARN" or "Delete ARN" for a table's backup.
"""

from collections.abc import Callable

from trizone.console.cluster_backups import BackupReader
from trizone.console.model import cluster_forms, forms
from trizone.console.model.backup_view import BackupList
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import REFRESH_S, TableHeader
from trizone.console.pages.widgets import ActionButton, Redrawn, box, card, draw_facts, text


async def backups_page(frame: PageFrame) -> None:
    """Draw the cluster backups, and the backups of all tables, including deleted ones."""
    # The group whose backups the lower grid lists. With "", it lists those that belong to no group.
    chosen = ""

    def show(found: BackupList) -> None:
        groups.show(found.groups)
        problem.text, usable.visible = found.problem, not found.problem
        create.allow(not found.problem)
        choose(chosen if any(each.name == chosen for each in found.groups) else "")

    def choose(group: str) -> None:
        nonlocal chosen
        chosen, heading.text, back.visible = group, f"Tables in {group}" if group else "Backups of tables", bool(group)
        backups.grid.show(backups.found.members(group))

    def pick(action: str) -> None:
        verb, _, name = action.partition(" ")
        if verb == "Show":
            choose(name)
        else:
            # The time keeps a later backup of the same name from being deleted instead.
            written = next((each.time for each in backups.found.groups if each.name == name), 0.0)
            backups.open_form(cluster_forms.delete_cluster_backup(name, written))

    with box("line"):
        text("Backups", tag="h1")
        form = cluster_forms.create_cluster_backup()
        create = ActionButton(form.title, lambda: backups.open_form(form), "primary push")
    with card("Cluster backups"):
        problem = text(classes="empty")
        with box("stack wrapped-rows") as usable:
            groups = CellGrid(
                ("Name", "Created"),
                "No cluster backups.",
                figures=("Tables", "Stacks", "Size", "", ""),
                page_rows=10,
                row_of=lambda each: backups.found.group_row(each),
                on_pick=pick,
            )
    with box("card"):
        with box("line"):
            heading = text("Backups of tables", tag="h2")
            back = ActionButton("Show other backups", lambda: choose(""), "push")
        backups = _TableBackups(frame, "", "No backups. Create one on a table's Backups tab.")
    back.visible = False
    await backups.follow(show)


async def backups_tab(header: TableHeader) -> None:
    """Draw the recovery settings and the backups of one table."""
    with card("Point-in-time recovery"):
        facts = Redrawn("facts", draw_facts)
        with box("line"):
            header.form_button(forms.switch_recovery)
            restore = header.form_button(forms.restore_to_time)
    header.watch(lambda new: facts.show(new.recovery_facts()))
    header.watch(lambda new: restore.allow(new.definition.recovery))
    with card("Backups"):
        backups = _TableBackups(header.frame, header.table.name, "The table has no backups.")
        with box("line"):
            form = forms.create_backup(header.table)
            ActionButton(form.title, lambda: backups.open_form(form), "primary")
    await backups.follow(lambda found: backups.grid.show(found.listed))


class _TableBackups:
    """A grid for the backups of `table`, or of all tables for "". `empty` is its text while there are none."""

    def __init__(self, frame: PageFrame, table: str, empty: str) -> None:
        self.found = BackupList([])
        self._frame, self._reader = frame, BackupReader(frame.session, table)
        with box("stack wrapped-rows"):
            self.grid = CellGrid(
                ("Name", "Table", "State", "Created"),
                empty,
                figures=("Size", "", ""),
                row_of=lambda each: self.found.backup_row(each),
                on_pick=self._pick,
            )

    async def follow(self, show: Callable[[BackupList], None]) -> None:
        """Start to poll the backups, and pass each new list to `show`."""

        def keep(found: BackupList) -> None:
            self.found = found
            show(found)

        self._refresh = await self._frame.live(self._reader.read, keep, REFRESH_S)

    def open_form(self, form: forms.ActionForm) -> None:
        async def done() -> None:
            self._reader.invalidate()
            await self._refresh()

        FormDialog(self._frame.session, form, done)

    def _pick(self, action: str) -> None:
        label, _, arn = action.partition(" ")
        self.open_form(forms.restore_backup(arn) if label == "Restore" else forms.delete_backup(arn))
