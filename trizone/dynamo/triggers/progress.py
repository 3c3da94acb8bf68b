"""The stored progress of a trigger (an event source mapping): its lease, checkpoint and status.

One consumer at a time, the *owner* of the lease, runs the trigger. All three are one stored value, so only the owner
can save a checkpoint.
"""

from typing import Final

import msgspec

NO_RECORDS: Final = "No records processed"
OK: Final = "OK"
CALL_FAILED: Final = "PROBLEM: Function call failed"
READ_FAILED: Final = "PROBLEM: The stream cannot be read"


class MappingProgress(msgspec.Struct, frozen=True, omit_defaults=True):
    """The progress of one trigger.

    `version` rises with each save, and the `owner` saves every few seconds. It is "" once the lease is released.
    `positions` say where each shard resumes. `result` is Lambda's LastProcessingResult: a problem that lasts in any
    shard, or else that of the `last_call`. `error` is the last one, at the time `error_ms`, even if calls have
    succeeded since. `handled` and `dropped` count records, and `failures` failure records.
    """

    version: int = 0
    owner: str = ""
    saved_ms: int = 0
    positions: dict[str, str] = {}
    result: str = NO_RECORDS
    last_call: str = NO_RECORDS
    error: str = ""
    error_ms: int = 0
    handled: int = 0
    dropped: int = 0
    failures: int = 0
