"""Describes one permission that a request needs: an IAM action on a resource. Pure."""

from collections.abc import Awaitable, Callable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from enum import Enum
from typing import Any, NamedTuple

from trizone.api.arns import Arns
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext

type Details = Callable[[Table | None, AbstractSet[str]], dict[str, tuple[str, ...]]]
"""Computes the request's own condition keys. Some need the table's key schema (the table may not exist). The second
argument names the required keys; the result may have more.
"""


class Need(Enum):
    """What happens without an Allow. A Deny holds in every case."""

    REQUIRED = "the request is refused"
    OPTIONAL = "nothing: it is another name for a resource of the request"


class AccessRequest(NamedTuple):
    """An `action` such as "dynamodb:GetItem" on the ARN `resource`. `router/access/` checks it against the policies."""

    action: str
    resource: str
    table: str = ""
    """The name of the resource's table, if it has one."""
    details: Details = lambda _table, _wanted: {}
    exists: bool = True
    """False if the request creates that table."""
    is_known: bool = True
    """False if the resource is a catalog record that this router lacks, or has a name that only `look_up` finds."""
    need: Need = Need.REQUIRED
    tags: Mapping[str, str] = {}
    """The resource's tags, unless it belongs to `table`."""
    region: str = ""
    """The resource's region, if that is not the request's."""
    look_up: Callable[[RequestContext], Awaitable[list[AccessRequest]]] | None = None
    """Reads what the catalog does not tell, and returns the access requests that take this one's place."""


type Permissions = Callable[[str, dict[str, Any], Arns], Iterator[AccessRequest]]
"""Yields what a request needs, given its operation's name and a body of that shape. Raises ApiError if malformed."""


def given(values: Mapping[str, str]) -> Details:
    """Return the details that are these condition keys, with one value each."""
    return lambda _table, _wanted: {key: (value,) for key, value in values.items()}
