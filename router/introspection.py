"""Tells tools which operations a router serves, and whether a policy's statements can match any of them.

Importing it loads every API, so commands do that only when they need it.
"""

from trizone.router.admin.policy_lint import policy_warnings, unmatched_denies
from trizone.router.apis.dynamodb import DYNAMODB

__all__ = ["DYNAMODB", "policy_warnings", "unmatched_denies"]
