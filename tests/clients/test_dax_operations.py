"""Each request gets the same answer from a DAX client as from boto3 on a second cluster, and leaves the same items."""

import json
import re
from base64 import b64encode
from itertools import product

import pytest

from tests.clients.dax_clients import DAX_CLIENTS, comparable, dax_client
from tests.clients.dax_relay import answer
from tests.clients.environments import INSTALL_SECONDS_MAX
from tests.support.endpoint import n, new_table, random_name, s
from trizone import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX)]

MAGNITUDES = ["1", "12", "123", "1234", "1000", "0.1", "1.25", "0.001", "0.30000000000000004", "9" * 38, "1E-130"]
MAGNITUDES += [str(2**bits + step) for bits in (8, 16, 31, 32, 53, 63, 64) for step in (-1, 0, 1)]
MAGNITUDES += [f"1.5E{power}" for power in (-65, -64, -63, -62, -7, 21, 59, 60, 61, 62)]
MAGNITUDES += [
    "900719925474.0992",
    "0.100000001490116119384765625",
    f"9.{'9' * 37}E125",
    "0.12345678901234567890123456789012345678",
]
SCALARS = {
    "N": ["0", *MAGNITUDES, *["-" + text for text in MAGNITUDES]],
    "S": ["a", "\0", "é中🙂", "x" * 1024],
    "B": [b64encode(data).decode() for data in (b"\0", b"\xff\x80", bytes(range(256)))],
}
KEY = {"p": s("a"), "c": n(1)}
ITEM = {
    **KEY,
    "n": n(5), "s": s("text"), "b": {"B": "AAE="}, "t": {"BOOL": True}, "f": {"BOOL": False}, "z": {"NULL": True},
    "ss": {"SS": ["x", "y"]}, "ns": {"NS": ["1", "2.5"]}, "bs": {"BS": ["AA==", "AQ=="]},
    "l": {"L": [n(1), s("x"), {"M": {"a": n(2), "b": n(3)}}]}, "m": {"M": {"a": {"L": [n(1), n(2)]}, "b": s("")}},
    "e": {"L": [{"L": []}, {"M": {}}, {"B": ""}]},
}  # fmt: skip
VALUES = {f":{number}": n(number) for number in range(10)} | {f":{text}": s(text) for text in ("a", "x", "te", "SS")}
VALUES |= {":l": {"L": [n(9)]}, ":ss": {"SS": ["y", "z"]}}
REPORTS = {"ReturnConsumedCapacity": "INDEXES", "ReturnItemCollectionMetrics": "SIZE"}


def expressions(**texts):
    values = {name: VALUES[name] for name in re.findall(r":\w+", " ".join(texts.values()))}
    members = {f"{kind}Expression": text for kind, text in texts.items()}
    return members | ({"ExpressionAttributeValues": values} if values else {})


class Twins:
    """Sends each request both ways. `table` is the one that was created last."""

    def __init__(self, cached, plain, dax):
        self.cache, self.dax, self.clients = cached.dax, dax, (cached.client(), plain.client())
        self.tables = []

    def create(self, *keys, **members):
        self.table = random_name()
        self.tables.append(self.table)
        for client in self.clients:
            client.create_table(**new_table(self.table, *keys, **members))
        return self.table

    def same(self, operation, error=None, **request):
        if not operation.startswith(("batch", "transact")):
            request.setdefault("TableName", self.table)
        wanted, got = (
            json.loads(answer(self.clients[1], json.dumps([operation, request]))),
            self.dax(operation, **request),
        )
        assert wanted.get("error") == got.get("error") == error, (request, wanted, got)
        if (flat := got.get("reasons")) and isinstance(flat[0], str):  # the Python client does not decode them
            got["reasons"] = list(zip(flat[::3], flat[1::3], map(bool, flat[2::3]), strict=True))
            wanted["reasons"] = [(each["Code"], each.get("Message"), "Item" in each) for each in wanted["reasons"]]
        if request.get("Select") == "COUNT" and got.get("Items") == []:  # the clients for Java always set the list
            del got["Items"]
        for result in (wanted, got):
            result.pop("message", None)
            for items in result["Responses"].values() if operation == "batch_get_item" and not error else ():
                items.sort(key=lambda item: json.dumps(comparable(item), sort_keys=True, default=str))
        assert comparable(got) == comparable(wanted), request
        return got

    def read(self, operation, **request):
        """From the cache as writes have left it, as a miss, and as a hit."""
        self.same(operation, **request)
        self.cache.flush()
        self.same(operation, **request)
        return self.same(operation, **request)

    def pages(self, operation, **request):
        page = self.read(operation, **request)
        last = page.get("LastEvaluatedKey")
        return page["Count"] + (self.pages(operation, **request | {"ExclusiveStartKey": last}) if last else 0)


@pytest.fixture(scope="module", params=DAX_CLIENTS)
def language(request):
    return request.param


@pytest.fixture(scope="module")
def parts(language):
    with (
        Cluster(dax=True, lazy_partitions=False) as cached,
        Cluster(lazy_partitions=False) as plain,
        dax_client(language, cached.dax.endpoint) as dax,
    ):
        yield cached, plain, dax


@pytest.fixture
def twins(parts):
    def index(name, projection, *keys):
        return [
            {
                "IndexName": name,
                "KeySchema": new_table("", *keys)["KeySchema"],
                "Projection": {"ProjectionType": projection},
            }
        ]

    twins = Twins(*parts)
    twins.create(
        "p:S",
        "c:N",
        AttributeDefinitions=new_table("", "p:S", "c:N", "n:N", "b:B")["AttributeDefinitions"],
        LocalSecondaryIndexes=index("local", "KEYS_ONLY", "p:S", "n:N"),
        GlobalSecondaryIndexes=index("global", "ALL", "b:B", "n:N"),
    )
    twins.same("put_item", Item=ITEM)
    yield twins
    for table in twins.tables:
        through_dax, direct = (client.scan(TableName=table, ConsistentRead=True)["Items"] for client in twins.clients)
        assert through_dax == direct


@pytest.mark.parametrize("kinds", [*"SNB", *map("".join, product("SNB", repeat=2))])
def test_keys(twins, kinds):
    named = list(zip("pc", kinds, strict=False))
    table = twins.create(*[f"{name}:{kind}" for name, kind in named])
    count = max(len(SCALARS[kind]) for kind in kinds)
    keys = [{name: {kind: SCALARS[kind][at % len(SCALARS[kind])]} for name, kind in named} for at in range(count)]
    for key in keys:
        twins.same("put_item", Item=key)
    twins.read("get_item", Key=keys[1])
    twins.read("batch_get_item", RequestItems={table: {"Keys": keys}})
    assert twins.pages("scan", Limit=count // 3) == count
    twins.same("delete_item", Key=keys[1], ReturnValues="ALL_OLD")
    assert twins.read("get_item", Key=keys[1]) == {}


def test_values(twins):
    deep = n(1)
    for _ in range(31):
        deep = {"L": [deep]}
    sets = [{kind + "S": texts} for kind, texts in SCALARS.items()]
    lists = [{"L": [{kind: text} for text in texts]} for kind, texts in SCALARS.items()]
    for value in (*lists, *sets, deep, s("x" * 390_000), {"L": [n(1)] * 5000}):
        twins.same("put_item", Item=ITEM | {"v": value}, ReturnValues="ALL_OLD")
        twins.read("get_item", Key=KEY)


def test_spellings_of_a_number_are_one_key(twins):
    twins.create("p:N", "c:N")
    keys = [{"p": n(text), "c": n(text)} for text in ("1", "1.0", "10E-1", "1.000")]
    for version, written in enumerate(keys):
        twins.same("put_item", Item=written | {"v": n(version)})
        assert [twins.same("get_item", Key=key)["Item"]["v"] for key in keys] == [n(version)] * len(keys)


CONDITIONS = [f"n {operator} :{number}" for operator in ("=", "<>", "<", "<=", ">", ">=") for number in (4, 5, 6)]
CONDITIONS += [
    "n BETWEEN :1 AND :5", "n BETWEEN :6 AND :7", "n IN (:1, :5)", "n IN (:1)", "attribute_exists(l[2].a)",
    "attribute_not_exists(m.a[1])", "attribute_type(ss, :SS)", "begins_with(s, :te)", "begins_with(s, :x)",
    "contains(s, :x)", "size(l) = :3", "l[0] < m.a[1]", "n = :5 OR n = :1 AND n = :2", "(n = :5 OR n = :1) AND n = :2",
    "n = :1 AND (n = :2 OR n = :5)", "NOT n = :5 AND n = :1", "NOT (n = :5 AND n = :1)", "NOT (NOT n = :5)",
    " AND ".join(["n = :5"] * 60), f"n IN ({', '.join([':1'] * 99)}, :5)",
]  # fmt: skip


def test_conditions_and_filters(twins):
    for text in CONDITIONS:
        holds = twins.same("scan", **expressions(Filter=text))["Count"]
        twins.same(
            "put_item", None if holds else "ConditionalCheckFailedException", Item=ITEM, **expressions(Condition=text)
        )


@pytest.mark.parametrize("returns", ["NONE", "ALL_OLD", "UPDATED_OLD", "ALL_NEW", "UPDATED_NEW"])
def test_updates(twins, returns):
    for text in (
        "SET n = n + :1, v = :9 - n",
        "SET w = if_not_exists(w, :1) - :2, l = list_append(if_not_exists(l, :l), :l)",
        "SET m.a[1] = :x, l[2].b = s, l[0] = :7",
        "REMOVE z, l[1] ADD n :2 DELETE ss :ss SET t = f",
        "ADD fresh :ss",
        "REMOVE fresh",
    ):
        twins.same("update_item", Key=KEY, ReturnValues=returns, **expressions(Update=text, Condition="n > :0"))
        twins.same("get_item", Key=KEY)
    twins.same("update_item", Key=KEY | {"c": n(2)}, ReturnValues=returns, **expressions(Update="SET v = :1"))


@pytest.mark.parametrize("text", ["p, c", "s, bs, absent", "l[2].b, l[0], m.a[1]", "absent", "l[9], s.a, m[0], n"])
def test_projections(twins, text):
    paths, table = expressions(Projection=text), twins.table
    twins.read("get_item", Key=KEY, **paths)
    twins.read("scan", **paths)
    twins.read("query", **paths, **expressions(KeyCondition="p = :a"))
    twins.read("batch_get_item", RequestItems={table: {"Keys": [KEY], **paths}})
    twins.same("transact_get_items", TransactItems=[{"Get": {"TableName": table, "Key": KEY, **paths}}])


@pytest.mark.parametrize("name", ["m.b", "l[0]", "#0", ":0", "n REMOVE s", "{}", "size", "🙂", "10"])
def test_names_are_never_syntax(twins, name):
    names = {"ExpressionAttributeNames": {"#n": name}}
    twins.same("put_item", Item=ITEM | {name: n(1), "\uffee": n(2), "9": n(3)})
    update = expressions(Update="SET #n = :7, m.#n = :8", Condition="#n = :1")
    twins.same("update_item", Key=KEY, ReturnValues="UPDATED_NEW", **update, **names)
    twins.read("get_item", Key=KEY, ProjectionExpression="#n, m.#n", **names)
    twins.read("scan", ProjectionExpression="#n", **names)


def test_queries_indexes_and_pages(twins):
    for number in range(7):
        twins.same("put_item", Item=ITEM | {"c": n(number), "n": n(2.5 - number)})
    for text in ("c = :3", "c < :3", "c <= :3", "c > :3", "c >= :3", "c BETWEEN :2 AND :4"):
        assert twins.pages("query", Limit=2, **expressions(KeyCondition=f"p = :a AND {text}"))
    whole = expressions(KeyCondition="p = :a")
    by_binary = {"KeyConditionExpression": "b = :b", "ExpressionAttributeValues": {":b": ITEM["b"]}}
    for request in (
        whole | {"ScanIndexForward": False},
        whole | {"Select": "COUNT"},
        whole | {"ConsistentRead": True},
        whole | {"IndexName": "local"},
        whole | {"IndexName": "local", "Select": "ALL_ATTRIBUTES"},
        whole | {"IndexName": "local", "Select": "SPECIFIC_ATTRIBUTES", "ProjectionExpression": "m.a[1]"},
        by_binary | {"IndexName": "global", "Select": "ALL_PROJECTED_ATTRIBUTES"},
    ):
        assert twins.pages("query", Limit=3, **request) == 7
    assert twins.pages("query", Limit=2, **expressions(KeyCondition="p = :a", Filter="n > :0")) == 3
    assert twins.pages("scan", IndexName="global", Limit=3) == 7
    assert sum(twins.pages("scan", Segment=segment, TotalSegments=3) for segment in range(3)) == 7


def test_batches_over_two_tables(twins):
    first, second = twins.table, twins.create("p:N")
    puts = [{"PutRequest": {"Item": {"p": n(number), f"v{number}": s("x" * 30_000)}}} for number in range(24)]
    twins.same("batch_write_item", RequestItems={first: [{"DeleteRequest": {"Key": KEY}}], second: puts})
    for strong in (False, True):
        reads = {"Keys": [{"p": n(number)} for number in range(99)], "ConsistentRead": strong}
        twins.read("batch_get_item", RequestItems={first: {"Keys": [KEY]}, second: reads})


def test_replies_of_megabytes(twins):
    keys = [KEY | {"c": n(number)} for number in range(20)]
    for key in keys:
        twins.same("put_item", Item=key | {"v": s("x" * 390_000)})
    assert twins.pages("query", **expressions(KeyCondition="p = :a")) == len(keys)
    twins.read("batch_get_item", RequestItems={twins.table: {"Keys": keys}})
    gets = [{"Get": {"TableName": twins.table, "Key": key}} for key in keys[:10]]
    twins.same("transact_get_items", TransactItems=gets)


def test_transactions_and_their_cancellation(twins):
    here, there = {"TableName": twins.table}, {"TableName": twins.create("p:N")}
    old = {"ReturnValuesOnConditionCheckFailure": "ALL_OLD"}
    absent = expressions(Condition="attribute_not_exists(p)")
    actions = [
        {"Update": {**here, "Key": KEY, **expressions(Update="ADD n :1", Condition="n = :5"), **old}},
        {"Put": {**there, "Item": {"p": n(1), "v": n(-1.25)}, **absent, **old}},
        {"Put": {**there, "Item": {"p": n(2)}, **absent}},
        {"Delete": {**there, "Key": {"p": n(3)}}},
        {"ConditionCheck": {**there, "Key": {"p": n(4)}, **absent}},
    ]
    token = {"ClientRequestToken": twins.table[:36]}
    for _ in range(2):
        twins.same("transact_write_items", TransactItems=actions, **token)
    twins.same("transact_write_items", "IdempotentParameterMismatchException", TransactItems=actions[1:], **token)
    assert (
        len(twins.same("transact_write_items", "TransactionCanceledException", TransactItems=actions)["reasons"]) == 5
    )
    gets = [{**here, "Key": KEY}, *[{**there, "Key": {"p": n(number)}} for number in range(3)]]
    twins.same("transact_get_items", TransactItems=[{"Get": get} for get in gets])


@pytest.mark.parametrize("detail", ["TOTAL", "INDEXES"])
def test_capacity_and_collection_metrics(twins, detail):
    table, read = twins.table, {"ReturnConsumedCapacity": detail}
    write, target = REPORTS | read, {"TableName": table, "Key": KEY}
    twins.same("get_item", Key=KEY, ConsistentRead=True, **read)
    twins.same("get_item", Key=KEY | {"c": n(2)}, ConsistentRead=True, **read)
    twins.same("query", **expressions(KeyCondition="p = :a"), **read)
    twins.same("scan", IndexName="local", **read)
    twins.same("batch_get_item", RequestItems={table: {"Keys": [KEY], "ConsistentRead": True}}, **read)
    twins.same("transact_get_items", TransactItems=[{"Get": target}], **read)
    twins.same("update_item", Key=KEY, **expressions(Update="ADD n :1"), **write)
    twins.same("put_item", Item=ITEM, **write)
    twins.same("delete_item", Key=KEY, **write)
    twins.same("batch_write_item", RequestItems={table: [{"PutRequest": {"Item": ITEM}}]}, **write)
    twins.same("transact_write_items", TransactItems=[{"Delete": target}], **write)


def test_errors_leave_the_client_usable(twins):
    twins.same("get_item", "ResourceNotFoundException", TableName="absent", Key=KEY)
    twins.same("delete_item", "ConditionalCheckFailedException", Key=KEY, **expressions(Condition="n = :1"))
    for operation, request in (
        ("put_item", {"Item": KEY | {"v": s("x" * 410_000)}}),
        ("put_item", {"Item": KEY | {"v": n("1E126")}}),
        ("put_item", {"Item": KEY | {"n": s("not the index's type")}}),
        ("get_item", {"Key": KEY | {"p": s("")}}),
        ("get_item", {"Key": KEY, "ProjectionExpression": "m, m.a"}),
        ("update_item", {"Key": KEY, **expressions(Update="SET c = :2")}),
        ("update_item", {"Key": KEY, **expressions(Update="SET n = s + :2")}),
        ("query", expressions(KeyCondition="c = :1")),
        ("scan", {"IndexName": "absent"}),
        ("batch_get_item", {"RequestItems": {twins.table: {"Keys": [KEY, KEY]}}}),
    ):
        twins.same(operation, "ValidationException", **request)
        twins.same("get_item", Key=KEY)
