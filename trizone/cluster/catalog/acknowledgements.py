"""The catalog record of the past events that an operator has acknowledged, so that the status only notes them."""

from typing import Final

from trizone.cluster.catalog.records import RecordKind

ACKNOWLEDGED: Final[RecordKind[tuple[str, ...]]] = RecordKind("acknowledged", tuple[str, ...])
EVENTS: Final = "events"
"""The one record. It has the ids of the events, the latest last."""
KEPT_MAX: Final = 256

ROLLBACK, BACKUP_GAP, FAILED_JOB = "rollback", "backup-gap", "failed-job"
"""The kinds of events, as `trizone cluster acknowledge` takes them."""


def event_id(kind: str, name: str) -> str:
    """Return the id of an event. Its `name` must differ from that of every other event of the kind."""
    return f"{kind}/{name}"


def kind_of(event: str) -> str:
    """Return the kind of the event with this id."""
    return event.partition("/")[0]
