"""The router's decisions about the connections of DAX clients."""

import json
from types import SimpleNamespace

import msgspec
import pytest

from tests.support.builders.router import request_context, router_settings
from trizone.cache.control import dax_signature
from trizone.cache.ports import Signature
from trizone.cache.session import DaxSession
from trizone.cluster.cache_routes import CONTROL_ACTION, PATH, SERVE_ACTION, AccessDecision, Authorize
from trizone.cluster.security import sigv4
from trizone.cluster.security.credentials import Credentials, KnownKey
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError
from trizone.router.access.guard import Guard
from trizone.router.admin.dax_service import answer_cache
from trizone.router.admin.policy_lint import policy_warnings

NOW, REGION, ACCOUNT = 1_800_000_000.0, "us-east-1", "000000000000"
ARN = f"arn:aws:dax:{REGION}:{ACCOUNT}:cache/trizone"


def policy(action, resource=ARN, **more):
    return json.dumps({"Statement": {"Effect": "Allow", "Action": action, "Resource": resource, **more}})


POLICIES = {
    "reader": policy("dax:GetItem"),
    "all": policy("*", "*"),
    "tables": policy("dynamodb:*", "*"),
    "elsewhere": policy("dax:*", f"{ARN}2"),
    "office": policy("dax:*", Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}),
    "atomic": policy("dax:*", Condition={"StringEquals": {"dax:EnclosingOperation": "TransactGetItems"}}),
}
KEYS = [KnownKey(User(name, 0.0, policies={"own": text}), name, "secret") for name, text in POLICIES.items()]
KEYS.append(KnownKey(User("root", 0.0, admin=True), "root", "secret"))


def signed(user="reader", secret="secret", token="", region=REGION, now=NOW):
    return dax_signature(user, secret, token, region, now)


def captured(service):
    """A valid signature of another request, with the string that it signs."""
    scope = (sigv4.iso(NOW)[:8], REGION, service, "aws4_request")
    text = f"{sigv4.ALGORITHM}\n{sigv4.iso(NOW)}\n{'/'.join(scope)}\n{'0' * 64}"
    return Signature("root", sigv4.signing_key(b"secret", (*scope, text)).hex(), text.encode(), "")


def guard_of(mode):
    return Guard(mode, Credentials(dict, None, KEYS, lambda: NOW), REGION, lambda: NOW, lambda: None)


async def refusal(signature, action="dax:GetItem", address="127.0.0.1", mode="enforce", guard=None, enclosing=""):
    context = request_context(settings=router_settings(region=REGION, account_id=ACCOUNT, auth=mode))
    body = msgspec.json.encode(Authorize("trizone", action, address, False, *(signature or ()), enclosing=enclosing))
    answer = await answer_cache(f"{PATH}Authorize".encode(), body, context, guard or guard_of(mode))
    decision = msgspec.json.decode(answer, type=AccessDecision)
    assert decision.auth == mode
    return decision.refusal and decision.refusal[0].removesuffix("Exception")


@pytest.mark.parametrize(
    ("signature", "expected"),
    [
        (signed(), None),
        (None, "MissingAuthenticationToken"),
        (signed(secret="wrong"), "InvalidSignature"),
        (signed("nobody"), "UnrecognizedClient"),
        (signed(token="made-up"), "UnrecognizedClient"),
        (signed(region="eu-west-1"), "InvalidSignature"),
        (signed(now=NOW - 901), "InvalidSignature"),
        (signed(now=NOW + 901), "InvalidSignature"),
        (captured("dynamodb"), "InvalidSignature"),
        (captured("dax"), "InvalidSignature"),
        (signed()._replace(string_to_sign=b"\xff"), "MissingAuthenticationToken"),
        (signed()._replace(signature="0, SignedHeaders=host"), "MissingAuthenticationToken"),
        (signed()._replace(access_key="ünknown"), "UnrecognizedClient"),
    ],
)
async def test_only_a_current_signature_of_the_one_dax_request_counts(signature, expected):
    assert await refusal(signature) == expected


@pytest.mark.parametrize(
    ("user", "action", "is_allowed"),
    [
        ("reader", "dax:PutItem", False),
        ("reader", "dax:DefineKeySchema", True),
        ("tables", "dax:GetItem", False),
        ("tables", "dax:DefineAttributeListId", False),
        ("elsewhere", "dax:GetItem", False),
        ("all", "dax:Scan", True),
        ("all", CONTROL_ACTION, False),
        ("root", CONTROL_ACTION, True),
    ],
)
async def test_a_user_needs_the_action_on_the_dax_cluster(user, action, is_allowed):
    assert await refusal(signed(user), action) == (None if is_allowed else "AccessDenied")


async def test_conditions_see_the_address_of_the_client():
    assert await refusal(signed("office"), address="192.0.2.7") is None
    assert await refusal(signed("office"), address="198.51.100.7") == "AccessDenied"


async def test_warn_counts_what_enforce_would_refuse():
    guard = guard_of("warn")
    assert await refusal(signed(secret="wrong"), mode="warn", guard=guard) is None
    assert await refusal(signed(), "dax:Scan", mode="warn", guard=guard) is None
    assert guard.refusals == {"InvalidSignatureException": 1, "AccessDeniedException": 1}


@pytest.mark.parametrize(("name", "body"), [("Other", b"{}"), ("Authorize", b"["), ("LoadList", b'{"id": -1}')])
async def test_a_malformed_question_is_refused(name, body):
    with pytest.raises(ApiError, match="ValidationException"):
        await answer_cache(f"{PATH}{name}".encode(), body, None, None)


def test_the_lint_knows_the_actions_and_the_arn():
    assert not policy_warnings(policy(["dax:GetItem", "dax:Batch*", SERVE_ACTION]), ACCOUNT, [REGION])
    assert len(policy_warnings(policy("dax:GetItems", ARN.replace(REGION, "eu-west-1")), ACCOUNT, [REGION])) == 2


async def test_a_condition_tells_a_transaction_from_a_single_call():
    class Backend:
        enforces = True

        async def authorize(self, _signature, action, _address, _secure, enclosing):
            if refused := await refusal(signed("atomic"), action, enclosing=enclosing):
                raise ApiError(f"{refused}Exception", "")
            return 3.0

    session = DaxSession(Backend(), lambda: NOW, "", secure=False)
    await session.authorize(SimpleNamespace(operation="TransactGetItems"))
    assert not session.may("GetItem")
    with pytest.raises(ApiError, match="AccessDenied"):
        await session.authorize(SimpleNamespace(operation="GetItem"))
