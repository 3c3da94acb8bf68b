"""Default values of policy variables, and variables in old policies. Source: IAM's pages on variables and Version."""

import json

import pytest

from tests.support.samples.access import ORDERS, PREFIX, account, allow, deny, may, topology
from tests.support.signing import ACCESS_KEY, NOW, SECRET
from trizone.cluster.security.credentials import Credentials, KnownKey
from trizone.dynamo.access.readings import ambiguous_policies
from trizone.dynamo.access.user import User

OWN_ITEMS = allow(StringEquals={"dynamodb:LeadingKeys": "${aws:username}"})


def may_get(who, key, **members):
    return may(
        who, "GetItem", {"TableName": "Orders", "Key": {"pk": {"S": key}, "sk": {"S": "1"}}}, topology(**members)
    )


def account_with(document):
    known = KnownKey(User("ada", 0.0, False, (), {"p": json.dumps(document)}), ACCESS_KEY, SECRET)
    credentials = Credentials(dict, None, [known], lambda: NOW)
    return credentials.find(ACCESS_KEY, "").account


@pytest.mark.parametrize(
    ("variable", "tags", "key"),
    [
        ("${aws:username, 'guest'}", {}, "ada"),
        ("${aws:PrincipalTag/desk, 'Front, left'}", {}, "Front, left"),
        ("${aws:ResourceTag/owner,'guest'}", {}, "guest"),
        ("${aws:ResourceTag/owner, 'guest'}", {"owner": "eve"}, "eve"),
        ("${aws:username}${aws:ResourceTag/suffix, ''}", {}, "ada"),
        ("${aws:ResourceTag/owner, '*'}", {}, "*"),
        ("${$}{aws:username}", {}, "${aws:username}"),
    ],
)
def test_a_default_counts_only_if_the_request_lacks_the_value(variable, tags, key):
    who = account(allow(StringLike={"dynamodb:LeadingKeys": variable}))
    assert {each for each in (key, "guest", "ada") if may_get(who, each, tags=tags)} == {key}


def test_a_default_works_in_a_negation_and_in_a_resource():
    who = account(allow(StringNotEquals={"aws:ResourceTag/stage": "${aws:PrincipalTag/avoids, 'live'}"}))
    assert [may_get(who, "a", tags={"stage": stage}) for stage in ("live", "lab")] == [False, True]
    assert not may_get(account(allow(), deny(resource=PREFIX + "${aws:PrincipalTag/table, 'Orders'}")), "a")


@pytest.mark.parametrize("head", [{}, {"Version": "2008-10-17"}, {"Version": "2012-10-17"}])
def test_variables_need_the_current_version(head):
    is_literal = head.get("Version") != "2012-10-17"
    who = account_with(head | {"Statement": OWN_ITEMS})
    assert (may_get(who, "ada"), may_get(who, "${aws:username}")) == (not is_literal, is_literal)
    in_account = allow(resource=ORDERS.replace("000000000000", "${aws:PrincipalAccount}"))
    assert may_get(account_with(head | {"Statement": in_account}), "ada") == (not is_literal)
    of_table = json.dumps(head | {"Statement": OWN_ITEMS | {"Principal": "*"}})
    assert may_get(account_with({"Statement": []}), "ada", resource_policy=of_table) == (not is_literal)


@pytest.mark.parametrize("head", [{}, {"Version": "2008-10-17"}])
def test_a_deny_without_the_current_version_holds_under_either_reading(head):
    own_items = OWN_ITEMS | {"Effect": "Deny"}
    keys, expected = ("ada", "${aws:username}", "eve"), [False, False, True]
    who = account_with(head | {"Statement": [allow(), own_items]})
    assert [may_get(who, key) for key in keys] == expected
    of_table = json.dumps(head | {"Statement": own_items | {"Principal": "*"}})
    who = account_with({"Statement": allow()})
    assert [may_get(who, key, resource_policy=of_table) for key in keys] == expected
    in_account = deny(resource=ORDERS.replace("000000000000", "${aws:PrincipalAccount}"))
    assert not may_get(account_with(head | {"Statement": [allow(), in_account]}), "eve")


@pytest.mark.parametrize("operator", ["StringNotEquals", "ForAllValues:StringNotLike", "StringNotEqualsIfExists"])
def test_what_an_allow_without_a_version_excludes_stays_excluded(operator):
    others_items = allow(**{operator: {"dynamodb:LeadingKeys": "${aws:username}"}})
    keys, expected = ("ada", "${aws:username}", "eve"), [False, False, True]
    who = account_with({"Statement": others_items})
    assert [may_get(who, key) for key in keys] == expected
    of_table = json.dumps({"Statement": others_items | {"Principal": "*"}})
    who = account_with({"Statement": []})
    assert [may_get(who, key, resource_policy=of_table) for key in keys] == expected


@pytest.mark.parametrize(("table", "is_allowed"), [("Orders", False), ("Other", True)])
def test_a_resource_that_an_allow_without_a_version_excludes_stays_excluded(table, is_allowed):
    excluded = PREFIX.replace("000000000000", "${aws:PrincipalAccount}") + table
    statement = {"Effect": "Allow", "Action": "*", "NotResource": excluded}
    assert may_get(account_with({"Statement": statement}), "ada") == is_allowed


def test_only_policies_whose_meaning_has_changed_are_named():
    policies = {
        "old": json.dumps({"Statement": OWN_ITEMS}),
        "escaped": json.dumps({"Statement": OWN_ITEMS}).replace("$", "\\u0024"),
        "current": json.dumps({"Version": "2012-10-17", "Statement": OWN_ITEMS}),
        "constant": json.dumps({"Id": "${x}", "Statement": allow(StringEquals={"dynamodb:LeadingKeys": "ada"})}),
        "unreadable": "${",
    }
    named = ambiguous_policies([User("ada", 0.0, policies=policies)], ())
    assert [each.split()[1] for each in named] == ["escaped", "old"]
