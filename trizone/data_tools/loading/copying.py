"""Copies tables, with their schemas, from another DynamoDB endpoint, and resumes such a copy.

All tables are checked before the first is written. Each then passes the stages "items", "schema" (which adds indexes
and the time to live) and "done". A checkpoint file records the stages, and the *identities* of the source and the
destination, which tell a table from another one of the same name.
"""

from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import Any, Final, NamedTuple

from trizone.data_tools.loading.copy_checkpoint import SavedCopy, TableProgress
from trizone.data_tools.loading.copy_destination import CopyDestination, unfinished_tag
from trizone.data_tools.loading.copy_items import ItemCopy
from trizone.data_tools.loading.copy_source import CopySource, settled
from trizone.data_tools.loading.loading import HasItemsError, check_key_types, existing_schema, has_items
from trizone.data_tools.loading.schema import identity_of, schema_of, warn_of_omitted
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.toolkit.client.dynamo_client import OUTAGE_FAILURES_MAX, shown_endpoint
from trizone.toolkit.client.endpoint_client import EndpointError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import counted

_UNREADABLE: Final = ("DELETING", "ARCHIVING", "ARCHIVED", "INACCESSIBLE_ENCRYPTION_CREDENTIALS")


class CopyOptions(NamedTuple):
    """The options of `trizone table copy`.

    `tables` has names or ARNs, and is empty for all tables. `name` renames the copy of a single table. An unwritable
    `checkpoint` is an error only with `needs_checkpoint`. `restart` ignores the saved position.
    """

    checkpoint: Path
    tables: Sequence[str] = ()
    name: str | None = None
    append: bool = False
    restart: bool = False
    needs_checkpoint: bool = False


class _TablePlan(NamedTuple):
    """One table to copy. `original` is its name or ARN at the source, and `source_id` its identity there."""

    original: str
    source_id: str
    destination: CopyDestination
    expected_items: int


def copy_tables(source: CopySource, client: RouterClient, options: CopyOptions, on_progress: ProgressCallback) -> bool:
    """Check all tables, copy them, and return whether nothing was left out. Raises CommandError and ApiError.

    After an error or a kill, the same call resumes from the checkpoint.
    """
    if options.name and len(options.tables) != 1:
        raise CommandError("--name needs exactly one TABLE.")
    client.failures_max = OUTAGE_FAILURES_MAX
    subject = [options.name or "", *sorted(set(options.tables))]
    saved = SavedCopy(options.checkpoint, subject, on_progress, is_optional=not options.needs_checkpoint)
    with closing(saved):
        saved.load(restart=options.restart)
        try:
            return _Copy(source, client, options, saved, on_progress).run()
        finally:
            on_progress(NO_STATUS)


class _Copy:
    """One run of `copy_tables`. `client` talks to the destination."""

    def __init__(
        self,
        source: CopySource,
        client: RouterClient,
        options: CopyOptions,
        saved: SavedCopy,
        on_progress: ProgressCallback,
    ) -> None:
        self._source = source
        self._client = client
        self._options = options
        self._saved = saved
        self._on_progress = on_progress
        self._is_complete = True

    def run(self) -> bool:
        """Copy all tables, and return whether nothing was left out."""
        plans = self._plans()
        saved = self._saved
        if saved.can_resume and saved.tables:
            self._warn(f"Resuming from {saved.path}; --restart starts from the first item.")
        if self._source.read_units:
            rate = counted(self._source.read_units, "read unit")
            self._warn(f"The copy takes up to {rate} a second; --read-units changes that.")
        for done, plan in enumerate(plans):
            name = plan.destination.name
            try:
                progress = self._copy_table(plan)
            except BaseException:
                stopped = f"The copy stopped at {name}, after {done} of {counted(len(plans), 'table')}."
                advice = f"the same command resumes from {saved.path}"
                if not saved.can_resume:
                    advice = "without a checkpoint, delete an unfinished table before you repeat the command"
                self._warn(f"{stopped} The source is unchanged; {advice}.")
                raise
            items = counted(progress.counts.copied + progress.counts.kept, "item")
            self._on_progress(ProgressEvent("step", f"Copied {items} into {name} ({done + 1} of {len(plans)})."))
            self._report(name, progress)
        saved.finish()
        return self._is_complete and not self._source.has_withheld

    def _plans(self) -> list[_TablePlan]:
        """Read the schemas from the source, and check that each copy may be written."""
        originals = list(dict.fromkeys(self._options.tables)) or self._source.names()
        if not originals:
            raise CommandError(f"{self._source.endpoint} has no tables{self._whose()}", code=1)
        plans: dict[str, _TablePlan] = {}
        for number, original in enumerate(originals, 1):
            self._on_progress(ProgressEvent("status", f"Checking table {number} of {len(originals)}"))
            if plan := self._plan(original):
                first = plans.setdefault(plan.destination.name, plan)
                if first.source_id != plan.source_id:
                    raise CommandError(f"{first.original} and {original} have one name; copy one with --name.")
        return list(plans.values())

    def _plan(self, original: str) -> _TablePlan | None:
        """Check one table, and warn of settings that its copy will lack. Return None if it is skipped."""
        if (described := self._describe(original)) is None:
            return None
        table = described["Table"]
        own_name = original.rpartition("/")[2]
        try:
            schema = schema_of(settled(described))
        except (ApiError, ValueError, LookupError, TypeError, AttributeError) as error:
            raise CommandError(f"The schema of {original} at {self._source.endpoint} is not valid: {error}.") from None
        if schema.defect:
            raise CommandError(f"The schema of {original} at {self._source.endpoint} is not valid: {schema.defect}.")
        # Refuse to copy a server onto itself. It may have many addresses, so see whether the destination has this very
        # table.
        own = CopyDestination(self._client, own_name, schema).describe()
        if own and all(own.get(each) == table.get(each) for each in ("TableId", "TableArn", "CreationDateTime")):
            raise CommandError("--from names the cluster that the copy would write to; name another with --endpoint.")
        destination = CopyDestination(self._client, self._options.name or own_name, schema)
        plan = _TablePlan(original, identity_of(table), destination, table.get("ItemCount") or 0)
        existing, progress = self._check(plan)
        was_created_by_copy = progress is not None and progress.created
        if existing and not (was_created_by_copy or destination.is_unfinished_copy(plan.source_id)):
            warning = f"The table {destination.name} exists, and"
            if lacking := ", ".join(sorted(schema.indexes.keys() - existing.indexes.keys())):
                self._warn(f"{warning} does not get these indexes of its source: {lacking}.")
            if schema.ttl_attribute and schema.ttl_attribute != destination.ttl_attribute():
                self._warn(f"{warning} keeps its own time to live, not {schema.ttl_attribute}.")
        else:
            warn_of_omitted(destination.name, schema, self._on_progress)
        return plan

    def _describe(self, original: str) -> dict[str, Any] | None:
        """Return a source table's description. An unreadable one gives None, or an error if the user named it."""
        endpoint = self._source.endpoint
        try:
            described = self._source.describe(original)
        except EndpointError as error:
            if error.kind != "ResourceNotFoundException":
                raise
            status = "DELETING"
            problem = f"{endpoint} has no table {original}{self._whose()}"
        else:
            status = described["Table"].get("TableStatus")
            if status not in _UNREADABLE:
                return described
            problem = f"The table {original} at {endpoint} cannot be read, because its status is {status}."
        if self._options.tables:
            raise CommandError(problem, code=1)
        self._warn(f"The table {original} is skipped, because its status is {status}.")
        if status != "DELETING":
            self._is_complete = False
        return None

    def _whose(self) -> str:
        """Return the end of a message about missing tables, which names the access key and the region."""
        variables = self._source.identity()
        return (
            f" for the access key {variables['AWS_ACCESS_KEY_ID']} in {variables['AWS_REGION']}. Emulators keep tables "
            "by key and region; name your application's with --from-key and --from-region."
        )

    def _check(self, plan: _TablePlan) -> tuple[TableSpec | None, TableProgress | None]:
        """Return the destination's schema and saved progress, if any. Raises CommandError if it may not be filled."""
        name = plan.destination.name
        schema = plan.destination.schema
        progress = self._saved_progress(plan)
        is_resumed = bool(progress and progress.source_id)  # --restart clears the `source_id`
        try:
            existing = existing_schema(self._client, name, schema, append=self._options.append or is_resumed)
        except HasItemsError:
            problem = f"The table {name} already has items at {shown_endpoint(self._client)}, so it was not copied"
            raise CommandError(f"{problem}; {self._advice(plan)}.") from None
        if existing:
            check_key_types(name, existing, schema)
        return existing, progress

    def _advice(self, plan: _TablePlan) -> str:
        """Say what to do about a destination that has items."""
        identity = identity_of(plan.destination.describe() or {})
        if swapped := self._swap_advice(plan, identity):
            return swapped
        for path, each in self._saved.nearby():
            if (each.source_id, each.destination_id) == (plan.source_id, identity):
                return (
                    f"{path} is the checkpoint of an unfinished copy into it. Repeat that copy's command to resume, "
                    "or add --append to start from the first item"
                )
        if plan.destination.is_unfinished_copy(plan.source_id):
            return "it is an unfinished copy. Repeat that copy's command in its folder, or add --append to complete it"
        return "if that is the right destination, add --append"

    def _swap_advice(self, plan: _TablePlan, identity: str) -> str:
        """Return a hint if the source is an unfinished copy of the destination, which has this identity, or ""."""
        swapped = "the source is an unfinished copy of it, so --from and --endpoint seem to be swapped"
        for path, each in self._saved.nearby():
            if (each.source_id, each.destination_id) == (identity, plan.source_id):
                return f"{path} shows that {swapped}"
        return swapped if unfinished_tag(identity) in plan.destination.schema.request.get("Tags", ()) else ""

    def _saved_progress(self, plan: _TablePlan) -> TableProgress | None:
        """Return the saved progress if it belongs to the current source and destination.

        Stale progress is dropped, or raises CommandError if the copy could mix the items of two tables. After a
        restart, the progress has no `source_id`.
        """
        name = plan.destination.name
        path = self._saved.path
        if (progress := self._saved.tables.get(name)) is None:
            return None
        if (table := plan.destination.describe()) is not None:
            self._client.wait_until_created(name)
            if progress.destination_id == identity_of(table):
                if progress.source_id in ("", plan.source_id):
                    return progress
                raise CommandError(
                    f"The source {plan.original} is not the table that {path} was saved for, and {name} has items of "
                    f"the earlier one; delete {name} at {shown_endpoint(self._client)}, or pass --restart --append."
                )
            if not has_items(self._client, name):
                if not progress.destination_id:  # the run ended before it could save the new table's id
                    progress.source_id = plan.source_id
                    progress.destination_id = identity_of(table)
                    return progress
            elif progress.source_id:
                advice = self._swap_advice(plan, identity_of(table)) or "to write over them, pass --restart --append"
                raise CommandError(
                    f"The table {name} at {shown_endpoint(self._client)} is not the one that {path} was saved for, "
                    f"and has items; {advice}."
                )
        if progress.destination_id:
            self._warn(f"The earlier copy of {name} is gone, so it starts from the first item.")
        del self._saved.tables[name]
        return None

    def _copy_table(self, plan: _TablePlan) -> TableProgress:
        """Take the table through the stages that it has not finished."""
        destination = plan.destination
        name = destination.name
        existing, progress = self._check(plan)  # again, because earlier tables may have taken hours
        # Since the earlier run, an application may have written newer items.
        keeps_items = progress is not None and not self._options.append and has_items(self._client, name)
        if progress is None:
            progress = self._begin(plan, exists=existing is not None)
        progress.source_id = plan.source_id

        def on_page() -> None:
            self._saved.save()
            count = progress.counts.copied + progress.counts.kept
            self._on_progress(ProgressEvent("status", f"{count:,} items", count / max(1, plan.expected_items)))

        if progress.stage == "items":
            self._saved.save()
            actual = schema_of(destination.check_identity(progress.destination_id))
            pages = self._source.item_pages(plan.original, plan.source_id, progress.after)
            ItemCopy(destination, actual, progress, self._on_progress, keeps_items=keeps_items).run(pages, on_page)
        if progress.stage == "schema":
            if progress.created:
                progress.lacking = destination.complete(progress.destination_id, self._on_progress)
                if not progress.lacking:
                    destination.remove_tag(plan.source_id, self._on_progress)
            progress.stage = "done"  # saved with the next table's progress; after the last, the file is deleted
        return progress

    def _begin(self, plan: _TablePlan, *, exists: bool) -> TableProgress:
        """Create the table unless it exists, and return its first progress."""
        name = plan.destination.name
        created = not exists or plan.destination.is_unfinished_copy(plan.source_id)
        progress = self._saved.tables[name] = TableProgress(plan.source_id, "", created)
        if not exists:
            self._saved.save()  # first, so that a run after a kill knows the new table as its own
            try:
                plan.destination.create(plan.source_id)
            except ApiError as error:
                if error.status < 500:  # someone else may have been quicker
                    del self._saved.tables[name]
                    self._saved.save()
                raise
        self._client.wait_until_created(name)
        progress.destination_id = identity_of(self._client.call("DescribeTable", TableName=name)["Table"])
        return progress

    def _report(self, name: str, progress: TableProgress) -> None:
        """Report how the finished copy differs from its source."""
        counts = progress.counts
        for count, what in (
            (counts.kept, "that it had when the copy resumed, which were not replaced"),
            (counts.expired, "that have expired, which its time to live will delete"),
            (counts.unindexed, "that do not fit the key of an index, which leaves them out as in the source"),
            (counts.refused, "that it could not take, which are missing"),
        ):
            if count:
                self._warn(f"Items of {name} {what}: {count:,}.")
        for part in progress.lacking:
            self._warn(f"The table {name} lacks {part}")
        if counts.refused or progress.lacking:
            self._is_complete = False

    def _warn(self, text: str) -> None:
        self._on_progress(ProgressEvent("warning", text))
