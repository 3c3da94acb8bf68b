"""What `trizone requests` shows of a request's body and headers."""

from contextlib import suppress
from typing import Any, Final

from trizone.api.arns import Arns
from trizone.router.core.api import Operation

TEXT_MAX: Final = 300
DESCRIBED_BYTES_MAX: Final = 16 << 10
"""A larger batch or transaction is described only while a tool watches the requests.

Parsing costs up to 17 ms a KB, even if the request was refused.
"""


def tables_of(operation: Operation | None, body: dict[str, Any]) -> str:
    """Return the tables that a request names, joined by commas. `operation` is None if the body is not valid."""
    name = body.get("TableName")
    if type(name) is str:
        return shortened(name)
    names: dict[str, None] = {}
    with suppress(Exception):  # a request that cannot be understood must still get its answer
        # The request's permissions already name its tables. Their ARNs are unused, so region and account are blank.
        for ask in operation.permissions(body, Arns("", "")) if operation else ():
            names[ask.table] = None
    return shortened(",".join(filter(None, names)))


def shortened(text: str) -> str:
    """At most `TEXT_MAX` characters and an ellipsis, without lone surrogates, which would spoil a page of JSON."""
    start = text[:TEXT_MAX].encode(errors="replace").decode()
    return start if len(text) <= TEXT_MAX else start + "..."
