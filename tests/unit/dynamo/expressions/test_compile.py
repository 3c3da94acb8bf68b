"""What requests with expressions are refused for, before any item is read."""

import gc
import tracemalloc
from typing import Any

import pytest

from tests.support.expression_tables import Case, cases
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.expressions.reserved import RESERVED_WORDS
from trizone.dynamo.sized_cache import SizedCache

X: dict[str, Any] = {":x": {"S": "x"}}


def refusal(**request: Any) -> str:
    """The text with which a request is refused; "ok" if it is not."""
    try:
        compile_expressions(**request)
    except ApiError as error:
        return error.message if error.type == "ValidationException" else str(error)
    return "ok"


@pytest.mark.parametrize("case", cases("compile"))
def test_text_of_refusal(case: Case) -> None:
    answer = "ok"
    try:
        case.compile()
    except ApiError as error:
        answer = error.message if error.type == "ValidationException" else str(error)
    assert answer == case.answer


@pytest.mark.parametrize("kind", ["condition", "filter", "key_condition"])
def test_size_is_checked_before_syntax(kind: str) -> None:
    fits = "a = :x" + " " * 4090
    assert len(fits) == 4096
    assert refusal(**{kind: fits}, values=X) == "ok"
    label = {"condition": "Condition", "filter": "Filter", "key_condition": "KeyCondition"}[kind]
    assert refusal(**{kind: "!" * 4097}) == (
        f"Invalid {label}Expression: Expression size has exceeded the maximum allowed size;"
        + (" expression size: 4097" if kind == "condition" else "")
    )


def test_size_counts_bytes() -> None:
    assert "expression size: 4098" in refusal(condition="é" * 2049)


def conjunction(operators: int) -> str:
    """A condition with an odd number of operators."""
    return " and ".join(["a=:x"] * ((operators + 1) // 2))


def test_number_of_operators() -> None:
    assert refusal(condition=conjunction(299), values=X) == "ok"
    assert refusal(condition="not " + conjunction(299), values=X) == "ok"
    too_many = "Invalid ConditionExpression: The expression contains too many operators; operator count: "
    assert refusal(condition=conjunction(301), values=X) == f"{too_many}301"
    assert refusal(condition=conjunction(601), values=X) == f"{too_many}601"


@pytest.mark.parametrize(
    ("term", "count"),
    [("contains(a,b)", 1), ("size(a)=:x", 2), ("a between :x and :x", 1), ("a in (:x,:x,:x)", 1), ("not (a=:x)", 2)],
)
def test_operators_and_functions_count_towards_the_limit(term: str, count: int) -> None:
    fitting = 301 // (count + 1)  # with an OR between each two
    values = X if ":x" in term else None
    assert refusal(condition=" or ".join([term] * fitting), values=values) == "ok"
    assert refusal(condition=" or ".join([term] * (fitting + 1)), values=values) == (
        "Invalid ConditionExpression: The expression contains too many operators; "
        f"operator count: {(fitting + 1) * (count + 1) - 1}"
    )


@pytest.mark.parametrize(
    ("text", "answer"),
    [
        ("(" * 2000 + "a=:x" + ")" * 2000, "The expression has redundant parentheses;"),
        ("NOT " * 1000 + "a=:x", "The expression contains too many operators; operator count: 1001"),
        ("not(" * 800 + "a=:x" + ")" * 800, "The expression contains too many operators; operator count: 801"),
        ("(" * 4096, 'Syntax error; token: "<EOF>", near: "("'),
        (
            "size(" * 600 + "a" + ")" * 600 + "=:x",
            "The function is not allowed to be used this way in an expression; function: size",
        ),
    ],
)
def test_depth_never_crashes(text: str, answer: str) -> None:
    assert refusal(condition=text, values=X) == f"Invalid ConditionExpression: {answer}"


def test_depth_that_is_allowed() -> None:
    assert refusal(condition="not(" * 299 + "a=:x" + ")" * 299, values=X) == "ok"
    assert refusal(update="SET a=" + "if_not_exists(b," * 230 + "c" + ")" * 230) == "ok"


def test_choices_of_in() -> None:
    values = {f":{number}": {"N": str(number)} for number in range(101)}
    hundred = dict(list(values.items())[:100])
    assert refusal(filter=f"a IN ({', '.join(hundred)})", values=hundred) == "ok"
    assert refusal(filter=f"a IN ({', '.join(values)})", values=values) == (
        "Invalid FilterExpression: The IN operator is provided with too many operands; number of operands: 101"
    )


def test_depth_of_paths() -> None:
    assert refusal(projection=".".join("a" * 32)) == "ok"
    assert refusal(projection=".".join("a" * 33)) == (
        "Invalid ProjectionExpression: The document path has too many nesting levels; nesting levels: 33"
    )


def test_length_of_names() -> None:
    assert refusal(projection="#a", names={"#a": "n" * 65_535}) == "ok"
    assert refusal(projection="#a", names={"#a": "n" * 65_536}) == (
        "Attribute name is too large, must be less than 65536 bytes"
    )
    assert refusal(projection="#a", names={"#a": "é" * 32_768}) != "ok"
    assert refusal(projection="#a", names={"#a": ""}) != "ok"


def test_values_of_the_wrong_json_type() -> None:
    with pytest.raises(ApiError, match="SerializationException"):
        compile_expressions(condition="a = :x", values={":x": {"N": 5}})


def test_thousands_of_paths_are_compared_fast() -> None:
    names = [f"a{number}" for number in range(680)]
    assert refusal(update="REMOVE " + ",".join(names)) == "ok"
    assert "path one: [a0], path two: [a0]" in refusal(update="REMOVE " + ",".join([*names, "a0"]))


def test_values_are_canonical_and_in_the_order_of_slots() -> None:
    compiled = compile_expressions(
        update="SET a = :second", condition="b = :first", values={":first": {"N": "1.0"}, ":second": {"SS": ["y", "x"]}}
    )
    assert compiled.values == [{"N": "1"}, {"SS": ["x", "y"]}]


def test_the_same_texts_share_their_trees() -> None:
    one = compile_expressions(update="ADD n :x", values={":x": {"N": "1"}})
    other = compile_expressions(update="ADD n :x", values={":x": {"N": "2"}})
    assert one.update is other.update
    assert one.encoded_update is other.encoded_update
    assert other.values == [{"N": "2"}]


def _assignments(prefix: str, count: int) -> dict[str, Any]:
    return {
        "update": "SET " + ", ".join(f"#a{n} = :v{n}" for n in range(count)),
        "names": {f"#a{n}": f"{prefix}{n}" for n in range(count)},
        "values": {f":v{n}": {"N": "1"} for n in range(count)},
    }


def test_an_update_of_many_attributes_is_compiled_once() -> None:
    one, other = (compile_expressions(**_assignments("name", 250)) for _ in range(2))
    assert one.update is other.update


@pytest.mark.parametrize(
    "request_of",
    [
        lambda name: {"projection": name},
        lambda name: _assignments(name, 20),
        lambda name: {"update": f"REMOVE {name}," + ",".join(a + b for a in "qxz" for b in "bcdefghijklm")},
        lambda name: {"filter": f"{name} IN ({','.join('b' * 99)})"},
        lambda name: {"projection": "#a", "names": {"#a": name + "😀" * 1000}},
        lambda name: {"filter": f"a IN ({','.join(['#a'] * 20)})", "names": {"#a": name * 200}},
    ],
)
def test_the_cache_keeps_within_its_memory(request_of: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    bytes_max = 1 << 20
    cache: SizedCache[Any, Any] = SizedCache(bytes_max)
    monkeypatch.setattr("trizone.dynamo.expressions.compile._templates", cache)
    tracemalloc.start()
    try:
        compiled = 0
        while len(cache) == compiled:
            compile_expressions(**request_of(f"name{compiled}"))
            compiled += 1
        gc.collect()  # empties Python's lists of free objects
        used, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert bytes_max / 8 < used < bytes_max


def test_values_of_each_request_are_checked() -> None:
    assert refusal(update="ADD n :x", values={":x": {"N": "1"}}) == "ok"
    assert "operand type: STRING" in refusal(update="ADD n :x", values={":x": {"S": "1"}})
    assert refusal(update="ADD n :x", values={":x": {"NS": ["1"]}}) == "ok"


def test_the_same_placeholders_may_mean_other_names() -> None:
    first = compile_expressions(projection="#a", names={"#a": "one"})
    second = compile_expressions(projection="#a", names={"#a": "two"})
    assert first.projection != second.projection


def test_reserved_words() -> None:
    assert len(RESERVED_WORDS) == 573
    for word in RESERVED_WORDS:
        text = f"Attribute name is a reserved keyword; reserved keyword: {word.lower()}"
        assert refusal(projection=word.lower()) == f"Invalid ProjectionExpression: {text}"
