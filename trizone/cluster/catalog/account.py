"""The catalog's record of the account in the cluster's ARNs, and when a router may differ from it. Pure."""

from collections.abc import Iterable, Iterator
from typing import Final

from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID, RouterSettings
from trizone.dynamo.access.user import User

ACCOUNTS: Final = RecordKind("account", str)
OWN_ACCOUNT: Final = "own"


def account_of(topology: Topology) -> str | None:
    """Return the cluster's account, or None until a router has recorded it."""
    return ACCOUNTS.get(topology.records, OWN_ACCOUNT)


def objection(topology: Topology, recorded: str | None, router: RouterSettings, file_users: Iterable[User]) -> str:
    """Return why a router with these settings must not serve, or "" if it may, and may record its account.

    A cluster leaves the default account once, and only while that takes no Deny out of force. One that has tables
    does so only under `trizone up`, which restarts all routers together. Elsewhere one typo would stop all others.
    """
    wanted = router.account_id
    if recorded is None or recorded == wanted:
        return ""
    if recorded != DEFAULT_ACCOUNT_ID or (topology.table_names() and not router.launch_id):
        reason = "which its ARNs and policies name"
    elif owner := next(_owners_of_denies(topology, recorded, file_users), ""):
        reason = f"which a policy of {owner} names beside a Deny"
    else:
        return ""
    return f"The cluster has the account {recorded}, {reason}, and this router has {wanted}: set account_id={recorded}."


def _owners_of_denies(topology: Topology, account: str, file_users: Iterable[User]) -> Iterator[str]:
    """Yield each user and table with a policy that may exclude something by this account."""
    users = (*(each.user for each in topology.users.values()), *file_users)
    policies = [(f"user {user.name}", list(user.policies.values())) for user in users]
    for table in (each.table for each in topology.tables.values()):
        of_streams = [each.resource_policy for each in table.stream_attachments.values()]
        policies.append((f"table {table.name or table.deleted_name}", [table.resource_policy, *of_streams]))
    for owner, documents in policies:
        if any(account in text and ("Deny" in text or "Not" in text) for text in documents):
            yield owner
