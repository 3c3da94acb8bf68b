"""A bucket's listing is complete or fails, with every source of credentials, over HTTPS and through a proxy."""

import json
import os
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl, urlsplit

import pytest

from tests.support.certificates import plain_authority
from tests.support.fakes.s3 import scripted
from trizone.cluster.net.http_proxy import proxy_for
from trizone.cluster.objects import s3_keys, s3_listing
from trizone.cluster.objects.s3 import S3ObjectStore
from trizone.cluster.objects.store import AccessDeniedError, NoSuchBucketError, ObjectStoreError, StoreUnavailableError
from trizone.cluster.settings import Settings

KEY = {"s3_access_key_id": "mine", "s3_secret_access_key": "secret"}
ERROR = "<Error><Code>{}</Code><Message>No</Message><StringToSign>private</StringToSign></Error>"
TRUNCATED = "<IsTruncated>true</IsTruncated>"
NEXT = f"{TRUNCATED}<NextContinuationToken>a+/=</NextContinuationToken>"


def page(*keys, rest="", size=1):
    entries = "".join(f"<Contents><Key>{key}</Key><Size>{size}</Size></Contents>" for key in keys)
    return f'<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{entries}{rest}</ListBucketResult>'


def query(request):
    return dict(parse_qsl(urlsplit(request.path).query))


def two_pages(second):
    return lambda request: second if "continuation-token" in query(request) else page("data/a", rest=NEXT)


def bucket(url, root="", **settings):
    return S3ObjectStore(Settings(cluster_id="c", s3_endpoint=url, **settings), "bucket", root)


async def keys(store, prefix="data/"):
    return [each.key async for each in store.list(prefix)]


@pytest.fixture(autouse=True)
def plain_environment(monkeypatch):
    for name in [name for name in os.environ if name.startswith(("AWS_", "SSL_")) or name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_METADATA_ENDPOINT", "http://127.0.0.1:1")
    monkeypatch.setattr(s3_listing, "RETRY_PAUSES_S", (0, 0))


@pytest.fixture
def tls_files(tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    return plain_authority(tmp_path)


@pytest.mark.parametrize(
    "broken",
    [
        ERROR.format("InternalError"),
        page("data/b", rest=ERROR.format("InternalError")),
        page("data/b", rest=TRUNCATED),
        page(rest=f"{TRUNCATED}<NextContinuationToken/>"),
        page(rest=NEXT),
        page("data/b")[:-5],
        page(""),
        page("data/b", size=""),
        "<html><body>Maintenance</body></html>",
        "<ListAllMyBucketsResult/>",
        '<?xml version="1.0" encoding="unknown"?><ListBucketResult/>',
        "",
    ],
    ids=range(12),
)
async def test_a_listing_that_breaks_off_is_an_outage(broken):
    for answer in (two_pages(broken), lambda _: broken):
        with scripted(answer) as server, pytest.raises(StoreUnavailableError, match="The listing is incomplete"):
            await keys(bucket(server.url, **KEY))


async def test_a_page_is_asked_for_again_and_may_be_empty():
    answers = iter(
        [page("data/a", rest=NEXT), (503, ""), "<html/>", page(rest=NEXT.replace("a+", "b")), page("data/b")]
    )
    with scripted(lambda _: next(answers)) as server:
        assert await keys(bucket(server.url)) == ["data/a", "data/b"]
    assert [query(each).get("continuation-token") for each in server.requests] == [None, *["a+/="] * 3, "b/="]
    assert not any(each.headers["authorization"] for each in server.requests)


async def test_only_a_malformed_key_that_matches_fails_the_listing():
    listed = page("top/data//odd", "top/data/%01", "top/data/2024-a+b%2B", rest="<EncodingType>url</EncodingType>")
    with scripted(lambda _: listed) as server:
        assert await keys(bucket(server.url, "top"), "data/2024-") == ["data/2024-a b+"]
        with pytest.raises(ObjectStoreError, match=r"choose a longer prefix: 'data//odd'"):
            await keys(bucket(server.url, "top"))
    assert {query(each)["prefix"] for each in server.requests} == {"top/data/"}


async def test_markers_of_folders_are_left_out_and_plain_keys_are_not_decoded():
    with scripted(lambda _: page("data/", "data/sub/", "data/a+%20", size=0)) as server:
        assert await keys(bucket(server.url)) == ["data/a+%20"]


@pytest.mark.parametrize(("root", "prefix", "name"), [("", "data/", "data/a"), ("data", "", "a")])
async def test_the_marker_of_the_listed_folder_may_have_content(root, prefix, name):
    with scripted(lambda _: page("data/", "data/a", size=5)) as server:
        assert await keys(bucket(server.url, root), prefix) == [name]


@pytest.mark.parametrize(
    ("status", "code", "kind", "text"),
    [
        (404, "NoSuchBucket", NoSuchBucketError, "does not exist"),
        (404, "Other", StoreUnavailableError, "Status Code: 404"),
        (403, "SignatureDoesNotMatch", AccessDeniedError, "Error Code: SignatureDoesNotMatch"),
        (301, "PermanentRedirect", ObjectStoreError, "another region"),
        (400, "InvalidArgument", ObjectStoreError, "Error Code: InvalidArgument"),
        (400, "RequestTimeout", StoreUnavailableError, "RequestTimeout"),
        (503, "SlowDown", StoreUnavailableError, "SlowDown"),
    ],
)
async def test_errors_keep_their_kind_and_quote_no_credentials(status, code, kind, text):
    with scripted(lambda _: (status, ERROR.format(code))) as server, pytest.raises(kind, match=text) as raised:
        await keys(bucket(server.url, **KEY))
    assert (raised.type, "private" in str(raised.value)) == (kind, False)


async def test_a_plain_private_authority_is_trusted_only_when_it_is_named(tls_files, monkeypatch):
    with scripted(lambda _: page("data/a"), tls_files) as server:
        assert await keys(bucket(server.url, **KEY)) == ["data/a"]
        monkeypatch.delenv("SSL_CERT_FILE")
        with pytest.raises(StoreUnavailableError, match="certificate verify failed"):
            await keys(bucket(server.url, **KEY))


@pytest.mark.parametrize("scheme", ["http", "https"])
async def test_a_listing_takes_the_proxy_that_a_get_takes(scheme, tls_files, monkeypatch):
    listed = page("data/a")
    with (
        scripted(lambda _: listed, tls_files if scheme == "https" else None) as server,
        scripted(server.answer) as proxy,
    ):
        monkeypatch.setenv(f"{scheme}_proxy", proxy.url.replace("//", "//me:p%40ss@"))
        store = bucket(server.url, **KEY)
        assert (await store.get("data/a"), await keys(store)) == (listed.encode(), ["data/a"])
    assert [each.headers["proxy-authorization"] for each in proxy.requests] == [
        f"Basic {b64encode(b'me:p@ss').decode()}"
    ] * 2
    assert len(server.requests) == (2 if scheme == "https" else 0)
    assert not any(each.headers["proxy-authorization"] for each in server.requests)


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"HTTP_PROXY": "{a}", "http_proxy": "{b}"}, "a"),
        ({"ALL_PROXY": "{a}", "all_proxy": "{b}"}, "a"),
        ({"ALL_PROXY": "{a}", "http_proxy": "{b}"}, "b"),
        ({"HTTP_PROXY": "{a}", "http_proxy": ""}, "a"),
        ({"HTTP_PROXY": "", "http_proxy": "{b}"}, "server"),
        ({"Http_Proxy": "{a}"}, "server"),
        ({"http_proxy": "{a}", "NO_PROXY": "127.0.0.1", "no_proxy": "other"}, "server"),
        ({"http_proxy": "{a}", "NO_PROXY": "other", "no_proxy": "127.0.0.1"}, "a"),
        ({"http_proxy": "{a}", "REQUEST_METHOD": "GET"}, "server"),
    ],
)
async def test_a_listing_and_a_get_agree_on_which_variable_wins(variables, expected, monkeypatch):
    with (
        scripted(lambda _: page("server")) as server,
        scripted(lambda _: page("a")) as a,
        scripted(lambda _: page("b")) as b,
    ):
        for name, value in variables.items():
            monkeypatch.setenv(name, value.format(a=a.url, b=b.url))
        store = bucket(server.url, **KEY)
        assert (await store.get("key"), await keys(store, "")) == (page(expected).encode(), [expected])


@pytest.mark.parametrize(
    ("host", "is_direct"),
    [
        ("example.com", True),
        ("s3.example.com", True),
        ("myexample.com", False),
        ("10.1.2.3", True),
        ("11.0.0.1", False),
    ],
)
def test_no_proxy_names_domains_and_networks(monkeypatch, host, is_direct):
    monkeypatch.setenv("ALL_PROXY", "proxy:3128")
    monkeypatch.setenv("NO_PROXY", ".Example.com, 10.0.0.0/8,")
    assert proxy_for(f"https://{host}:9000") == (None if is_direct else ("proxy", 3128, False, {}))


def role_service(lasts):
    """Answer as STS, a container's agent and the instance metadata service do, if the request shows its token."""

    def answer(request):
        end = f"{datetime.now(UTC) + lasts:%Y-%m-%dT%H:%M:%SZ}"
        key = {"AccessKeyId": "role", "SecretAccessKey": "secret", "Token": "session", "Expiration": end}
        form = query(request) | dict(parse_qsl(request.body))
        if (form.get("WebIdentityToken"), form.get("RoleArn")) == ("token", "arn:role"):
            fields = "".join(f"<{name}>{value}</{name}>" for name, value in key.items()).replace(
                "Token", "SessionToken"
            )
            result = "AssumeRoleWithWebIdentity"
            content = f"<{result}Result><Credentials>{fields}</Credentials></{result}Result>"
            return f'<{result}Response xmlns="https://sts.amazonaws.com/doc/2011-06-15/">{content}</{result}Response>'
        if (request.command, request.path) == ("PUT", "/latest/api/token"):
            return "token"
        shown = request.headers["authorization"] or request.headers["x-aws-ec2-metadata-token"]
        roles = "/latest/meta-data/iam/security-credentials/"
        answers = {("/task", None): json.dumps(key), ("/pod?id=1", "token"): json.dumps(key)}
        answers |= {(roles, "token"): "name", (f"{roles}name", "token"): json.dumps(key)}
        return answers.get((request.path, shown), (403, ""))

    return answer


def use_role(source, url, folder, monkeypatch):
    (token := folder / "token").write_text("token")
    variables = {
        "web": {"AWS_ENDPOINT_URL_STS": url, "AWS_ROLE_ARN": "arn:role", "AWS_WEB_IDENTITY_TOKEN_FILE": token},
        "task": {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/task"},
        "pod": {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{url}/pod?id=1",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token,
        },
        "instance": {"AWS_METADATA_ENDPOINT": url},
    }
    for name, value in variables[source].items():
        monkeypatch.setenv(name, str(value))
    monkeypatch.setattr(s3_keys, "_CONTAINER_HOST", url)


@pytest.mark.parametrize("source", ["web", "task", "pod", "instance"])
async def test_a_role_lists_with_the_key_that_a_get_uses(source, tls_files, tmp_path, monkeypatch):
    service = scripted(role_service(timedelta(hours=1)), tls_files if source == "web" else None)
    with service as roles, scripted(two_pages(page("data/b"))) as server:
        use_role(source, roles.url, tmp_path, monkeypatch)
        store = bucket(server.url, s3_ambient_credentials=True)
        assert await keys(store) == ["data/a", "data/b"]
        assert len(roles.requests) == (3 if source == "instance" else 1)
        if source != "task":  # obstore cannot be given another address for that service
            await store.get("data/a")
        server.answer = two_pages(ERROR.format("InternalError"))
        with pytest.raises(StoreUnavailableError, match="incomplete"):
            await keys(store)
    signers = {(each.headers["authorization"][:33], each.headers["x-amz-security-token"]) for each in server.requests}
    assert signers == {("AWS4-HMAC-SHA256 Credential=role/", "session")}


async def test_a_key_is_renewed_before_its_end_and_a_failure_is_reported(tmp_path, monkeypatch):
    with scripted(role_service(timedelta(minutes=1))) as roles, scripted(two_pages(page())) as server:
        use_role("pod", roles.url, tmp_path, monkeypatch)
        store = bucket(server.url, s3_ambient_credentials=True)
        assert (await keys(store), len(roles.requests)) == (["data/a"], 2)
        for token, kind in (("wrong", AccessDeniedError), ("two\nlines", StoreUnavailableError)):
            (tmp_path / "token").write_text(token)
            with pytest.raises(kind, match="s3_ambient_credentials"):
                await keys(store)


@pytest.mark.parametrize(
    ("value", "payer"), [("True", "requester"), ("1", "requester"), ("requester", "requester"), ("false", None)]
)
async def test_a_listing_offers_to_pay_if_a_get_does(value, payer, monkeypatch):
    monkeypatch.setenv("AWS_REQUEST_PAYER", value)
    with scripted(lambda _: page("data/a")) as server:
        store = bucket(server.url, **KEY)
        await store.get("data/a")
        await keys(store)
    assert [each.headers["x-amz-request-payer"] for each in server.requests] == [payer] * 2
    assert {"x-amz-request-payer" in each.headers["authorization"] for each in server.requests} == {bool(payer)}


async def test_an_instance_that_refuses_sessions_gives_its_key_only_with_the_fallback(tmp_path, monkeypatch):
    def first_version(request):
        request.headers["x-aws-ec2-metadata-token"] = "token"
        return (403, "") if request.command == "PUT" else role_service(timedelta(hours=1))(request)

    with scripted(first_version) as roles, scripted(lambda _: page("data/a")) as server:
        use_role("instance", roles.url, tmp_path, monkeypatch)
        with pytest.raises(AccessDeniedError, match="status 403"):
            await keys(bucket(server.url, s3_ambient_credentials=True))
        monkeypatch.setenv("AWS_IMDSV1_FALLBACK", "true")
        store = bucket(server.url, s3_ambient_credentials=True)
        await store.get("data/a")
        assert await keys(store) == ["data/a"]
