"""What the job record of an export, import or bulk put holds."""

from typing import Any, Final

import msgspec

from trizone.cluster.archive.records import ArchivedPeriod
from trizone.dynamo.table import Table

EXPORT: Final = "export"
IMPORT: Final = "import"
BULK_PUT: Final = "bulk-operation"
"""The kinds of jobs, which are also the resource types in their ARNs."""


class TransferCounts(msgspec.Struct, frozen=True, omit_defaults=True):
    """A job's progress.

    `items` counts all processed rows, including the `errors`. `size` is that of the good items, in DynamoDB's bytes.
    `read` is the bytes read from the input files, and `total` their whole size, or None until they are listed.
    """

    items: int = 0
    errors: int = 0
    size: int = 0
    read: int = 0
    total: int | None = None
    vector_bytes: dict[str, int] = {}
    """The size of a bulk put's entries in each vector index."""
    expansion: int = 0
    """What decompression has added to the size of the finished input files. It is negative for tiny ones."""


class Transfer(msgspec.Struct, frozen=True, omit_defaults=True):
    """The job's details. `request` is the API request with its defaults, and `table_id` the table's UUID."""

    arn: str
    request: dict[str, Any]
    table_id: str
    counts: TransferCounts = TransferCounts()
    definition: Table | None = None
    """The table that an import creates."""
    selection: bytes = b""
    """An export's FilterSpecification as a serialized `Query`."""
    archived: ArchivedPeriod | None = None
    """What an export reads from the archive; None: the live table."""
    key_names: tuple[str, ...] = ()

    @property
    def table_arn(self) -> str:
        """The ARN of its table."""
        return self.arn.rsplit("/", 2)[0]

    @property
    def id(self) -> str:
        """The last part of its ARN."""
        return self.arn.rpartition("/")[2]
