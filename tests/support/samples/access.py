"""Users, policies and tables for tests of authorization."""

from collections.abc import Mapping
from typing import Any

import orjson

from tests.support.fakes.router import table
from tests.support.operations import OPERATIONS
from tests.support.signing import ACCESS_KEY, NOW, SECRET
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, Topology
from trizone.cluster.security.credentials import Account, Credentials, KnownKey
from trizone.dynamo.access.user import AccessKey, User
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Index, KeySchema
from trizone.router.access.authorization import check_access
from trizone.router.core.principal import ConditionContext

PREFIX = "arn:aws:dynamodb:us-east-1:000000000000:table/"
ORDERS = PREFIX + "Orders"
INDEX = Index("by-n", KeySchema(("n",)), "ALL")
HERE = ConditionContext("10.1.2.3", False, NOW)


def topology(**members: Any) -> Topology:
    orders = table("Orders", id_=1, global_indexes=(INDEX,), **members)
    others = [CatalogTable(table("Others", id_=2), 1)]
    return Topology().with_update(CatalogUpdate("c1", 1, 0, 1, tables=(CatalogTable(orders, 1), *others)))


def policy(*statements: Mapping[str, Any]) -> str:
    return orjson.dumps({"Version": "2012-10-17", "Statement": list(statements)}).decode()


def allow(action: Any = "dynamodb:*", resource: Any = "*", **condition: Any) -> dict[str, Any]:
    statement = {"Effect": "Allow", "Action": action, "Resource": resource}
    return {**statement, "Condition": condition} if condition else statement


def deny(action: Any = "dynamodb:*", resource: Any = "*", **condition: Any) -> dict[str, Any]:
    return {**allow(action, resource, **condition), "Effect": "Deny"}


def account(*statements: Mapping[str, Any], admin: bool = False) -> Account:
    user = User("ada", 0.0, admin, (AccessKey(ACCESS_KEY, b"-", 0.0),), {"p": policy(*statements)})
    return Credentials(dict, None, [KnownKey(user, ACCESS_KEY, SECRET)], lambda: NOW).find(ACCESS_KEY, "").account


def check(who: Account, operation: str, body: dict[str, Any], view: Topology | None = None, **how: Any) -> None:
    check_access(who, OPERATIONS[operation], body, view or topology(), HERE, "us-east-1", **how)


def may(who: Account, operation: str, body: dict[str, Any], view: Topology | None = None) -> bool:
    try:
        check(who, operation, body, view)
    except ApiError as error:
        if error.type != "AccessDeniedException":
            raise
        return False
    return True
