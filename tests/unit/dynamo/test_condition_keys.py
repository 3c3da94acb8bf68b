"""Deny statements that cannot be evaluated."""

import pytest

from tests.support.samples.access import allow, deny, policy
from trizone.dynamo.access.condition_keys import check_new_denies, unevaluable_denies
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError

WITHOUT_MFA = {"Bool": {"aws:MultiFactorAuthPresent": "false"}}


@pytest.mark.parametrize(
    ("statement", "is_refused"),
    [
        (deny("dynamodb:DeleteTable", **WITHOUT_MFA), True),
        (deny("*", **WITHOUT_MFA), True),
        (deny("s3:Put*", **WITHOUT_MFA), True),
        ({"Effect": "Deny", "NotAction": "iam:*", "Resource": "*", "Condition": WITHOUT_MFA}, True),
        (deny(StringNotEquals={"aws:ResourceTag/team": "${aws:PrincipalTag/team}"}), True),
        (deny(StringEquals={"aws:username": "${aws:ResourceTag/banned, nobody}"}), True),
        (deny(StringEquals={"aws:username": "${aws:ResourceTag/banned, 'nobody'}"}), False),
        (deny(StringEquals={"aws:username": "${aws:PrincipalTag/banned, 'nobody'}"}), False),
        (deny(StringEquals={"dynamodb:LeadingKey": "a"}), True),
        (deny(["ec2:*", "s3:DeleteBucket"], **WITHOUT_MFA), False),
        (allow(**WITHOUT_MFA), False),
        (
            deny(StringEquals={"aws:ResourceTag/a": "${aws:username}", "aws:RequestTag/b": "", "aws:TagKeys": "c"}),
            False,
        ),
    ],
)
def test_a_deny_with_an_unknown_key_is_refused_and_named(statement, is_refused):
    document = policy(allow(), statement)
    named = unevaluable_denies([User("app", 0.0, policies={"own": document, "unreadable": "Condition"})], ())
    assert [each.partition(" is a Deny")[0] for each in named] == ["policy own of user app: statement 2"] * is_refused
    check_new_denies(document, stored=policy(statement))
    if is_refused:
        with pytest.raises(ApiError, match=r"statement 2 is a Deny on .* cannot evaluate"):
            check_new_denies(document, stored=policy(allow()))
    else:
        check_new_denies(document)


@pytest.mark.parametrize(
    ("key", "meant"),
    [
        ("aws:ResourceTags/stage", "aws:ResourceTag/stage"),
        ("aws:RequestTags/a/b", "aws:RequestTag/a/b"),
        ("dynamodb:LeadingKey", "dynamodb:LeadingKeys"),
        ("aws:SourceVpc", ""),
        ("aws:PrincipalTag/team", ""),
    ],
)
def test_the_refusal_suggests_a_key_for_a_misspelling_and_says_what_removal_does(key, meant):
    with pytest.raises(ApiError, match="unconditional") as refusal:
        check_new_denies(policy(deny(StringEquals={key: "prod"})))
    assert refusal.value.message.partition("Did you mean ")[2].partition("?")[0] == meant
