"""The key simulator and the sharded counter give the known figures of their exercises."""

import subprocess
import sys

import pytest

from trizone.console.lab.counter import CounterChoice, counter_outcome
from trizone.console.lab.outcomes import create_action
from trizone.console.lab.shop import BY_CUSTOMER, IN_PERIOD, IndexChoice, ShopChoice
from trizone.console.lab.simulator import shop_outcome
from trizone.data_tools.design.file.reading import design_of, document_of
from trizone.data_tools.design.file.writing import toml_text

pytestmark = pytest.mark.extended

ANSWER = ShopChoice("customerId", "orderKey")
BY_STORE, BY_ID, BY_STATUS = "A store's orders", "An order by its id", "All orders in one status"


def met(choice):
    return [each.is_met for each in shop_outcome(choice).goals]


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("choice", "busiest", "verdict"),
    [
        (ShopChoice("status", "orderKey"), 1_500, "hot"),
        (ShopChoice("orderDate"), 1_500, "hot"),
        (ShopChoice("storeId"), 1_050, "hot"),
        (ANSWER, 275, "fine"),
        (ShopChoice("orderId"), 207, "fine"),
        (ShopChoice("orderId", rate=15_000), 2_070, "needs more partitions"),
    ],
)
def test_the_busiest_partition(choice, busiest, verdict):
    (view,) = shop_outcome(choice).loads
    assert (max(view.load.partitions), view.verdict) == (busiest, verdict)
    assert (len(view.load.partitions), sum(view.load.partitions), view.load.limit) == (8, choice.rate, 1_000)


def test_the_answer_solves_the_challenge_and_leaves_three_queries():
    outcome = shop_outcome(ANSWER)
    assert outcome.is_solved
    assert [each.label for each in outcome.queries.values()] == ["Query", "Query with BETWEEN", "Scan", "Scan", "Scan"]
    assert (outcome.queries[BY_CUSTOMER].use.items_read, outcome.queries[BY_ID].use.items_read) == (25, 1_500)
    assert "global index with the partition key storeId. It would be hot, at 1,050" in outcome.queries[BY_STORE].remedy
    assert outcome.queries[BY_ID].remedy == "Add a global index with the partition key orderId."
    assert "sparse or sharded" in outcome.queries[BY_STATUS].remedy


@pytest.mark.rotating
def test_the_date_alone_is_not_unique_and_the_id_alone_gives_no_periods():
    by_date, by_id = (shop_outcome(ShopChoice("customerId", key)) for key in ("orderDate", "orderId"))
    assert "overwrite" in by_date.overwrites.text
    assert "the order's id" in by_date.hint
    assert [each.is_met for each in by_id.goals] == [True, True, True, False]
    assert by_id.queries[IN_PERIOD].label == "Query and filter"
    assert "the date must come first" in by_id.hint


@pytest.mark.rotating
def test_filtering_a_constant_partition_serves_no_query_even_when_it_is_sharded():
    assert met(ShopChoice("status", "orderKey")) == [False, True, False, False]
    sharded = ShopChoice("status", "orderKey", suffix="random", shards=8)
    assert met(sharded) == [True, True, False, False]
    use, _, label, _, remedy = shop_outcome(sharded).queries[BY_CUSTOMER]
    assert (label, use.requests, use.items_read, use.items_returned) == ("Query and filter", 8, 1_500, 25)
    assert "partition key customerId" in remedy


def test_a_lower_rate_cools_the_bars_but_does_not_solve_the_challenge():
    outcome = shop_outcome(ShopChoice("storeId", rate=1_000))
    assert (outcome.loads[0].verdict, outcome.loads[0].load.keys[0].units) == ("fine", 700)
    assert "Raise the rate" in outcome.hint


@pytest.mark.rotating
def test_only_a_computed_suffix_finds_an_order_with_one_read():
    assert "takes 8 requests" in shop_outcome(ShopChoice("status", "orderKey", suffix="random", shards=8)).sharding
    assert "takes 1 request," in shop_outcome(ShopChoice("status", "orderKey", suffix="computed", shards=8)).sharding


@pytest.mark.rotating
def test_indexes_serve_the_other_queries_with_bars_and_costs_of_their_own():
    indexes = IndexChoice("storeId"), IndexChoice("orderId", projection="KEYS_ONLY"), IndexChoice("status", shards=8)
    outcome = shop_outcome(ShopChoice("customerId", "orderKey", indexes=indexes))
    assert all(each.is_served for each in outcome.queries.values())
    assert [each.verdict for each in outcome.loads] == ["fine", "hot", "fine", "fine"]
    assert max(outcome.loads[1].load.partitions) == 1_050
    assert "throttles the table's writes" in outcome.loads[1].text
    assert not outcome.is_solved
    assert "a second request" in outcome.queries[BY_ID].remedy
    assert [each.query_share for each in outcome.costs] == [0.6, 0.05, 0.3, 0.05]
    assert [each.cost_share for each in outcome.costs] == pytest.approx([0.25] * 4, abs=0.01)


@pytest.mark.rotating
def test_a_local_index_gives_periods_and_doubles_the_load_of_the_table():
    outcome = shop_outcome(ShopChoice("customerId", "orderId", indexes=(IndexChoice("", "orderDate"),)))
    assert [max(each.load.partitions) for each in outcome.loads] == [550]
    assert outcome.is_solved
    assert "own keys can do it" in outcome.hint
    assert any("10 GB" in each.text for each in outcome.warnings)


@pytest.mark.parametrize(
    ("choice", "message"),
    [
        (ShopChoice("status", "status"), "The table cannot have status as both"),
        (
            ShopChoice("status", indexes=(IndexChoice("orderId"), IndexChoice("storeId", "storeId"))),
            "Index 2 cannot have",
        ),
        (ShopChoice("status", indexes=(IndexChoice("", "amount"),)), "both it and the table need a sort key"),
    ],
)
def test_impossible_keys_are_explained(choice, message):
    with pytest.raises(ValueError, match=message):
        shop_outcome(choice)


def test_four_shards_of_the_counter_land_on_three_partitions():
    one, four = counter_outcome(CounterChoice(1)), counter_outcome(CounterChoice(4))
    assert (one.load.verdict, max(one.load.load.partitions), one.requests) == ("hot", 1_500, 1)
    assert one.likes == {"POST#001": 9_999}
    assert sorted(filter(None, four.load.load.partitions)) == [375, 375, 750]
    assert four.likes == {"POST#001#0": 2_410, "POST#001#1": 2_533, "POST#001#2": 2_488, "POST#001#3": 2_568}
    assert (four.load.verdict, four.requests) == ("fine", 4)
    assert sum(counter_outcome(CounterChoice(100)).likes.values()) == 9_999


@pytest.mark.parametrize(
    "choice",
    [CounterChoice(4), ShopChoice("status", "orderId", 9, "random", 3, (IndexChoice("storeId", shards=2),) * 2)],
)
def test_the_file_holds_the_same_design(choice):
    assert design_of(document_of(toml_text(choice.document()).encode())) == design_of(choice.document())


def test_the_request_has_the_name_and_keys_and_refuses_a_bad_name():
    table = create_action(ANSWER.document("mine")).result
    assert (table.name, table.key()) == ("mine", {"customerId": "S", "orderKey": "S"})
    with pytest.raises(ValueError, match="DynamoDB would refuse this table"):
        create_action(ANSWER.document("no spaces"))


@pytest.mark.slow
def test_the_console_starts_without_the_design_code():
    code = "import sys, trizone.console.server; print([each for each in sys.modules if 'data_tools.design' in each])"
    assert subprocess.check_output([sys.executable, "-c", code], text=True).strip() == "[]"
