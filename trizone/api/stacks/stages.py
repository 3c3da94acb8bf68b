"""Orders the steps of a CloudFormation deployment into stages, and describes those that no rollback can undo. Pure.

All resources pass a stage before any enters the next. The stages from `IRREVERSIBLE` on cannot be undone. Among them,
those that only use up a limit come first, and those that destroy data come last.

A `TableState` has a table as it is (`live`), its properties in the template (`wanted`), and those that it is being
updated from (`resource.earlier`). So `any(requests.step(state))` asks whether that step has anything to change.
"""

from collections.abc import Callable, Iterator
from enum import IntEnum
from typing import Final

from trizone.api.stacks import table_requests as requests
from trizone.api.stacks.model import Definition
from trizone.api.stacks.table_definition import recovery_days, stream_view, ttl_attribute
from trizone.api.stacks.table_requests import Requests, TableState


class Stage(IntEnum):
    """The stages in their order. The numbers are not stored."""

    SETTINGS = 0
    REPLICA_SETTINGS = 1
    WARM_THROUGHPUT = 2
    TABLE_CLASS = 3
    STREAMS = 4
    MAPPINGS = 5
    KINESIS = 6
    OLD_REPLICAS = 7
    OLD_INDEXES = 8
    RECOVERY = 9
    TIME_TO_LIVE = 10


IRREVERSIBLE: Final = Stage.WARM_THROUGHPUT
"""The first stage that cannot be undone."""

TABLE_STEPS: Final[dict[Stage, tuple[Callable[[TableState], Requests], ...]]] = {
    Stage.SETTINGS: (
        requests.billing,
        requests.ceilings,
        requests.first_stream,
        requests.encryption,
        requests.new_indexes,
        requests.protection,
        requests.longer_recovery,
        requests.attachments,
        requests.stream_attachments,
        requests.insights,
        requests.new_replicas,
    ),
    Stage.REPLICA_SETTINGS: (requests.settled_replicas, requests.auto_scaling),
    Stage.WARM_THROUGHPUT: (requests.warm_throughput,),
    Stage.TABLE_CLASS: (requests.table_class,),
    # `new_replicas` comes again, because it does nothing while the stream has yet to change.
    Stage.STREAMS: (requests.stream, requests.new_stream_attachments, requests.new_replicas),
    Stage.MAPPINGS: (),  # only event source mappings act in this stage
    Stage.KINESIS: (requests.kinesis,),
    Stage.OLD_REPLICAS: (
        requests.old_replicas,
        requests.old_strong_replicas,
        requests.settled_replicas,
        requests.stream,  # it could not change while the removed replicas needed it
        requests.new_stream_attachments,
    ),
    Stage.OLD_INDEXES: (requests.old_indexes,),
    Stage.RECOVERY: (requests.recovery,),
    Stage.TIME_TO_LIVE: (requests.time_to_live,),
}
"""A table's steps in each stage. A step yields the requests that are still needed, so none if nothing changes."""


def irreversible_changes(state: TableState, stage: Stage) -> Iterator[str]:
    """Yield a sentence for each change that this stage makes to an existing table, and that cannot be undone."""
    live = state.live
    wanted = state.wanted
    before = state.resource.earlier[-1].get("Replicas", {}) if state.resource.earlier else {}
    # The region, the old definition and the new definition of each replica that stays.
    replicas = [
        (region, before[region], each) for region, each in wanted.get("Replicas", {}).items() if region in before
    ]
    match stage:
        case Stage.WARM_THROUGHPUT if any(requests.warm_throughput(state)):
            yield "Warm throughput rises, and never falls again."
        case Stage.TABLE_CLASS:
            places = [
                f" in {region}" for region, old, new in replicas if old.get("TableClass") != new.get("TableClass")
            ]
            if any(requests.table_class(state)):
                places.insert(0, "")  # the stack's own region
            for place in places:
                yield f"The table class changes{place}, which it may do twice in 30 days."
        case Stage.STREAMS if live.stream is not None and requests.changes_stream(state):
            successor = ", and one with another ARN follows it" if stream_view(wanted) else ""
            yield f"The stream ends{successor}. Its records stay readable for up to 24 hours."
        case Stage.KINESIS if live.destination is not None:
            if any(name.startswith("Disable") for name, _ in requests.kinesis(state)):
                yield f"The Kinesis destination {live.destination.stream_arn} ends. It still gets earlier changes."
        case Stage.OLD_REPLICAS:
            yield from (f"The replica in {region} is deleted." for region in requests.removed_regions(state))
        case Stage.OLD_INDEXES:
            yield from (f"The index {each.name} is deleted." for each in requests.removed_indexes(state))
        case Stage.RECOVERY:
            if any(requests.recovery(state)):
                yield from _lost_window(live.recovery_days, wanted, "")
            for region, old, new in replicas:
                yield from _lost_window(recovery_days(old), new, f" in {region}")
        case Stage.TIME_TO_LIVE if any(requests.time_to_live(state)):
            if attribute := ttl_attribute(wanted):
                expired = f"existing items whose attribute {attribute} is a past time"
                yield f"Time to live is enabled, so {expired} will be deleted."
            else:
                yield "Time to live is disabled, and cannot be enabled again for 31 minutes."


def _lost_window(days_before: int, wanted: Definition, place: str) -> Iterator[str]:
    """Yield a sentence if the period of point-in-time recovery shrinks. `place` is "" or " in REGION"."""
    days = recovery_days(wanted)
    if days >= days_before:
        return
    if days:
        yield f"Point-in-time recovery{place} is shortened to {days} days, so earlier times cannot be restored."
    else:
        yield f"Point-in-time recovery{place} is disabled, so no past time can be restored."
