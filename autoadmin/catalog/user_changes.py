"""Computes changes of the catalog's users. Pure."""

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.catalog.topology import CatalogUser
from trizone.dynamo.access.user import USERS_MAX, User, check_user, user_exists, user_not_found
from trizone.dynamo.errors import limit_exceeded, resource_in_use


def with_user(catalog: Catalog, user: User, version: int) -> CatalogChange:
    """Store a user by compare-and-set on the record version; 0 means that the user must not exist yet.

    Raises ApiError: Conflict if the record changed concurrently and the caller must reread it.
    """
    check_user(user)
    users = catalog.topology.users
    known = users.get(user.id)
    if known is None:
        if version:
            raise user_not_found(user.name)
        if len(users) >= USERS_MAX:
            raise limit_exceeded(f"There is a limit of {USERS_MAX} users per cluster")
    elif not version:
        raise user_exists(user.name)
    elif version != known.version:
        raise Conflict(f"The user {user.name} was changed meanwhile")
    for other in users.values():
        taken = [key.id for key in other.user.keys if other.user.name != user.name and user.key(key.id) is not None]
        if taken:
            raise resource_in_use(f"The access key {taken[0]} is that of another user")
    return next_change(catalog, users=(CatalogUser(user, catalog.topology.version + 1),))


def without_user(catalog: Catalog, name: str) -> CatalogChange:
    """Delete a user with its keys and policies. Raises ApiError."""
    found = next((record.user for record in catalog.topology.users.values() if record.user.name == name), None)
    if found is None:
        raise user_not_found(name)
    return next_change(catalog, removed_users=(found.id,))
