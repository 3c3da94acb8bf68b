"""Lists the kinds of findings that one fault shows, which are all but races. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from trizone.testing.check.finding_kind import FindingKind
from trizone.testing.check.kinds import conflict, duplicate_batch, lost_reply, short_page, stale_read, unprocessed
from trizone.testing.check.model import Kind

FINDING_KINDS: Final[Mapping[Kind, FindingKind]] = {
    "unprocessed": unprocessed.KIND,
    "short-page": short_page.KIND,
    "lost-reply": lost_reply.KIND,
    "stale-read": stale_read.KIND,
    "conflict": conflict.KIND,
    "duplicate-batch": duplicate_batch.KIND,
}
