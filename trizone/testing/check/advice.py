"""Says for each sort of finding when it happens on AWS, and how to fix it. Pure.

tests/integration/testing/check/test_advice.py applies each fix, and shows that the bug is gone.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from trizone.testing.check.model import SiteFinding


class FindingAdvice(NamedTuple):
    """When a behaviour occurs on AWS, and the usual fix."""

    on_aws: str
    fix: str


_LAG: Final = "Reads are eventually consistent by default, and global indexes always are. They lag most under load."
_OVERLAP: Final = "Calls overlap whenever two workers or Lambda instances run, as after a double click or a retry."
_GUARD: Final = (
    "Change only what you mean to, with an update expression, and put what you rely on into its condition. Send a "
    "counter's update as a transaction, so that the SDK's retry counts once."
)
_UNIQUE: Final = "For a unique value, put an item with that key and attribute_not_exists in the same transaction."
ADVICE: Final[Mapping[str, FindingAdvice]] = {
    "unprocessed": FindingAdvice(
        "A batch is cut short when a partition or table is throttled, or when a read exceeds 16 MB. SDKs do not retry "
        "that.",
        "Send UnprocessedItems or UnprocessedKeys again, with a backoff, and raise an error if some remain.",
    ),
    "short-page": FindingAdvice(
        "A page ends after 1 MB or at its Limit, both counted before the filter, so it can even be empty.",
        "Pass LastEvaluatedKey as ExclusiveStartKey until a reply has none, even after an empty page, or use the "
        "SDK's paginator.",
    ),
    "lost-reply": FindingAdvice(
        "After a timeout, a broken connection or an error 500, the SDK retries a write that may have succeeded.",
        "Send the write as a transaction. The SDK adds a ClientRequestToken, by which DynamoDB recognizes the retry.",
    ),
    "stale-read": FindingAdvice(
        _LAG, "Use the values that the write returns, or read the table itself with ConsistentRead."
    ),
    "deciding-read": FindingAdvice(_LAG, f"{_GUARD} {_UNIQUE}"),
    "conflict": FindingAdvice(
        "A transaction is cancelled whenever another write touches one of its items at the same time.",
        "Read CancellationReasons. Retry after TransactionConflict, and raise what you do not recognize.",
    ),
    "duplicate-batch": FindingAdvice(
        "Lambda delivers each record at least once, and repeats a batch after an error or a timeout.",
        "In one transaction with the write, put an item for the record's eventID with attribute_not_exists. Skip the "
        "record if that condition fails.",
    ),
    "race": FindingAdvice(_OVERLAP, _GUARD),
    "check-then-write": FindingAdvice(
        _OVERLAP, f"Make the check a condition of the write, and send all writes as one transaction. {_UNIQUE}"
    ),
    "deleted-item": FindingAdvice(
        "PutItem and UpdateItem create an item that another client has just deleted.",
        "Update only the attributes that change, with the condition attribute_exists on the key.",
    ),
    "failed-write": FindingAdvice(
        "Any request can be throttled or time out, and a process can end between two requests.",
        "Send both writes as one transaction.",
    ),
}
"""By kind, and by the narrower names in `SiteVerdict.advice`."""


def advice_for(finding: SiteFinding) -> FindingAdvice:
    """Return the advice that fits the finding's evidence."""
    return ADVICE[finding.verdict.advice or finding.trial.kind]
