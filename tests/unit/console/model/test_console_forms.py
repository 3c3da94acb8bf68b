"""The requests and commands that the console's forms make."""

import pytest

from trizone.cli.fault import define_fault
from trizone.cluster.faults.model import KINDS, FaultKind
from trizone.cluster.monitoring.hot_keys import HotKeys
from trizone.cluster.monitoring.request_feed import FeedPage, RequestRecord
from trizone.console.model import cluster_forms, forms, table_forms
from trizone.console.model.actions import ClientOptions
from trizone.console.model.backup_view import BackupList, ClusterBackup
from trizone.console.model.capacity_view import capacity_chart
from trizone.console.model.item_actions import search_vectors
from trizone.console.model.request_tail import RECORDS_KEPT, RequestTail
from trizone.console.model.templates import terraform
from trizone.console.model.values import value_text
from trizone.toolkit.terminal.arguments import Parser

SAMPLES = {"Table": "-orders", "Delay": "1.5", "Lag": "2", "Node": "a", "Zone": "z", "Next": "3", "Direction": "in"}
SAMPLES |= {"Process": "router", "Offset": "-90", "Peer": "b", "Share": "0.2", "Period": "1"}
TABLE = forms.new_table("t", "", "pk", "S", "", "S", "PROVISIONED", "5", "7", [], []).result


def filled(form, values, *groups):
    return form.build(*(values.get(each.label, each.default) for each in form.fields), *groups)


@pytest.mark.parametrize("seconds", ["", "30"])
@pytest.mark.parametrize("kind", KINDS)
def test_the_shown_command_means_the_fault_that_is_sent(kind, seconds):
    form = cluster_forms.add_fault(kind, {})
    values = SAMPLES | {"Seconds": seconds} | ({"Node": ""} if KINDS[kind].either else {})
    action = filled(form, values, *([("pk", "a=b")] for _ in form.groups))
    parser = Parser()
    define_fault(parser.add_subparsers().add_parser("fault"))
    parsed = vars(parser.parse_args(action.words))
    parsed["key"] = dict(parsed.get("key") or ()) or None
    assert {name: parsed[name] for name in KINDS[kind].options if parsed[name] is not None} == action.request.options


def test_a_new_kind_of_fault_gets_a_form(monkeypatch):
    monkeypatch.setitem(KINDS, "flood", FaultKind("flood a zone", ("next", "seconds"), ("zone",)))
    form = cluster_forms.add_fault("flood", {})
    assert [(each.label, each.required) for each in form.fields] == [
        ("Zone", True),
        ("Next", False),
        ("Seconds", False),
    ]
    assert str(filled(form, SAMPLES).request) == "flood zone=z next=3 seconds=600"


@pytest.mark.parametrize("delay", ["soon", "1,5", "nan", "inf", "0", "-1", "601"])
def test_a_wrong_number_is_named(delay):
    with pytest.raises(ValueError, match="Delay must be a number above 0 and at most 600,"):
        filled(cluster_forms.add_fault("slow", {}), {"Delay": delay}, [])


@pytest.mark.parametrize("count", ["1000000001", "9" * 5_000], ids=["just", "far"])
def test_too_large_a_number_is_told_its_limit(count):
    form = cluster_forms.add_fault("throttle", {})
    assert filled(form, {"Next": "01000000000"}, []).request.next == 10**9
    with pytest.raises(ValueError, match="Next must be at most 1,000,000,000"):
        filled(form, {"Next": count}, [])


def test_an_index_cannot_give_a_key_another_type():
    with pytest.raises(ValueError, match="pk has the type String"):
        filled(forms.create_index(TABLE), {"Index name": "i", "Partition key": "pk", "Partition key type": "N"})


@pytest.mark.parametrize(("units", "problem"), [("5", "Change the mode"), ("1,000", "whole"), ("0", "whole")])
def test_a_change_of_capacity_needs_a_new_number(units, problem):
    with pytest.raises(ValueError, match=problem):
        filled(table_forms.change_capacity(TABLE), {"Read units": units})


@pytest.mark.parametrize(("used", "is_drawn"), [(0, True), (2, False), (900, True)])
def test_a_distant_limit_does_not_flatten_the_chart(used, is_drawn):
    hot = HotKeys("", 0, [], [], [], [], [(0, used)], [(0, 0)])
    limit = capacity_chart(hot, {"Limit": 4_000}, "Write")["series"][2]
    assert (limit["name"].startswith("Limit: 4,000"), bool(limit["data"])) == (True, is_drawn)


def test_a_busy_table_does_not_displace_the_watched_one():
    asked = []

    def fetch(cursors):
        asked.append(cursors)
        tables = ["wanted", *["busy"] * RECORDS_KEPT]
        records = [RequestRecord(at, "GetItem", name, 200, "", "", 1.0, "") for at, name in enumerate(tables)]
        return FeedPage("ab"[len(asked) % 2], len(asked), 0, False, records)

    tail = RequestTail(fetch)
    for _ in range(3):
        tail.poll("wanted")
    assert ([each.table for each in tail.records], asked) == (["wanted"] * 3, ["", "b-1", "b-1.a-2"])


def test_the_backups_are_grouped_once_for_all_rows():
    class Counting(list):
        passes = 0

        def __iter__(self):
            self.passes += 1
            return super().__iter__()

    listed = Counting({"BackupArn": f"arn:table/t/backup/{id_}"} for id_ in "abc")
    found = BackupList(listed, [ClusterBackup(id_, 0, frozenset({f"t/backup/{id_}"})) for id_ in "abz"])
    assert [found.members(group) for group in ("a", "b", "", "z")] == [listed[:1], listed[1:2], listed[2:], []]
    assert listed.passes == 1


NEAR = {"Index name": "near", "Vector attribute": "v", "Dimensions": "2", "Partition key (optional)": "shop"}
PLAIN = forms.new_table("t", "", "pk", "S", "", "S").result
VECTORS = filled(forms.create_vector_index(PLAIN), NEAR, [("year", "N"), ("pk", "S")]).result


def test_an_attribute_stays_defined_while_an_index_of_any_kind_needs_it():
    both = filled(forms.create_index(VECTORS), {"Index name": "by-shop", "Partition key": "shop"}).result
    assert forms.delete_index(both, "by-shop").build().result == VECTORS
    deletion = forms.delete_index(both, "near").build()
    assert deletion.request == {"TableName": "t", "VectorIndexUpdates": [{"Delete": {"IndexName": "near"}}]}
    assert (deletion.result.attribute_types, deletion.result.vector_indexes) == ({"pk": "S", "shop": "S"}, ())


def test_vector_indexes_and_provisioned_capacity_exclude_each_other():
    with pytest.raises(ValueError, match="needs on-demand"):
        filled(forms.create_vector_index(TABLE), NEAR, [])
    with pytest.raises(ValueError, match="need on-demand"):
        filled(table_forms.change_capacity(VECTORS), {"Capacity": "PROVISIONED"})


def test_terraform_gets_no_attribute_that_only_a_vector_index_needs():
    options = ClientOptions("http://127.0.0.1:1", "us-east-1")
    assert terraform(VECTORS, options) == '# Left out: the vector index "near".\n' + terraform(PLAIN, options)


@pytest.mark.parametrize(
    "text", ["[0.5, -2]", " 0.5 -2\n", "(0.5,-2,)", '[{"N": "0.5"}, {"N": "-2"}]', '{"L": [{"N": "0.5"}, {"N": -2}]}']
)
def test_a_vector_may_be_pasted_in_several_forms(text):
    assert search_vectors(VECTORS, "near", text, "3", {"shop": "a", "year": "", "pk": "b"}).request == {
        "TableName": "t",
        "IndexName": "near",
        "TopK": 3,
        "SearchVector": [{"N": "0.5"}, {"N": "-2"}],
        "SearchConditionExpression": "#n0 = :v0 AND #n1 = :v1",
        "ExpressionAttributeNames": {"#n0": "shop", "#n1": "pk"},
        "ExpressionAttributeValues": {":v0": {"S": "a"}, ":v1": {"S": "b"}},
    }


@pytest.mark.parametrize(
    ("text", "top", "shop", "message"),
    [
        ("", "1", "a", "Enter a vector of 2 numbers"),
        ("1 2 3", "1", "a", "has 3 numbers, and near needs 2"),
        ("[1, nan]", "1", "a", "Element 2 of the vector is not a valid number: nan"),
        ("[1, 2", "1", "a", "Element 1"),
        ('{"M": {}}', "1", "a", "must be a list of numbers"),
        ("1 2", "101", "a", "Results must be at most 100"),
        ("1 2", "1", "", "needs a value for shop"),
    ],
)
def test_a_wrong_search_is_explained(text, top, shop, message):
    with pytest.raises(ValueError, match=message):
        search_vectors(VECTORS, "near", text, top, {"shop": shop})


def test_a_long_vector_is_shown_by_its_length():
    assert value_text({"L": [{"N": "0.5"}] * 1536}) == "1,536 numbers: [0.5, 0.5, …]"
    assert value_text({"L": [{"N": "7"}] * 12}).count("7") == 12
