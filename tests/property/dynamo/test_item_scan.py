"""Items have the same canonical form, size and errors with and without the C extension."""

import sys
from itertools import product
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.samples.value_strategies import written_items
from trizone.dynamo import item, item_scan, values
from trizone.dynamo.errors import ApiError

compiled = pytest.importorskip(
    "trizone.dynamo._item_scan", reason="install a C compiler, then run tools/install develop"
)

_tags = st.sampled_from([*sorted(values.TYPES), "", "S\0", "é"])
_json = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text("01.-A=é", max_size=4),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(_tags, inner, max_size=2),
    max_leaves=6,
)


def _outcome(raw):
    try:
        canonical = values.canonical_item(raw)
    except ApiError as error:
        return error.type, error.message
    return values.dump(canonical), item.item_size(canonical)


def _outcomes(raws, scan):
    with patch.object(values, "scan_item", scan), patch.object(item, "scan_item", scan):
        return list(map(_outcome, raws))


def _differences(raws):
    both = zip(raws, _outcomes(raws, compiled.scan_item), _outcomes(raws, item_scan.scan_nothing), strict=True)
    return [raw for raw, in_c, in_python in both if in_c != in_python]


@given(written_items, st.dictionaries(_tags, _json, max_size=2))
def test_valid_and_malformed_items(valid, malformed):
    assert not _differences([valid, malformed, valid | {"x": malformed}])


@pytest.mark.parametrize(("kind", "letters", "longest"), [("N", "01.-", 7), ("N", "1.e+ \0٣", 3), ("B", "ABEQ=\0-", 4)])
def test_every_short_number_and_binary(kind, letters, longest):
    texts = ["".join(each) for length in range(longest + 1) for each in product(letters, repeat=length)]
    assert not _differences([{"a": {kind: text}} for text in texts])


@pytest.mark.parametrize(
    ("kind", "members"),
    [
        ("SS", ["", "a", "a\0", "a\0b", "ab", "b", "é", "\uffff", "\U00010000", 1, None]),
        ("NS", ["-10", "-9.5", "-9", "-0.5", "-0.05", "0", "0.05", "0.5", "9", "9.25", "9.5", "10", "1e1", "x", 1]),
        ("BS", ["", "AA==", "AAA=", "AAAA", "QQ==", "QQA=", "YQ==", "0A==", "+A==", "/w==", "//8=", "QR==", 1]),
    ],
)
def test_every_short_set_and_that_the_sorted_ones_stay_in_c(kind, members):
    raws = [{"a": {kind: list(each)}} for length in range(4) for each in product(members, repeat=length)]
    assert not _differences([*raws, {"a": {kind: "ab"}}])
    outcomes = zip(raws, _outcomes(raws, item_scan.scan_nothing), strict=True)
    canonical = [raw for raw, (dumped, _) in outcomes if dumped == values.dump(raw)]
    assert [raw for raw in raws if not compiled.scan_item(raw)[1]] == canonical


def test_the_limits_of_digits_names_and_nesting():
    raws = [{"a": {"N": start + "9" * digits}} for start in ("", "-", "0.", "1.") for digits in range(35, 41)]
    raws += [{name: {"S": ""}} for name in ("", "a" * 65_535, "a" * 65_536, "é" * 32_768)]
    for value in ({"S": ""}, {"L": []}, {"M": {}}):
        for depth in range(35):
            value = {"L": [value]} if depth % 2 else {"M": {"a": value}}
            raws.append({"a": value})
    assert not _differences(raws)


def test_long_numbers_stay_in_c_up_to_the_limits_of_magnitude_and_precision():
    texts = [f"{'9' * digits}{'0' * (length - digits)}" for digits in (1, 38, 39) for length in (40, 126, 127)]
    texts += [f"0.{'0' * zeros}{'9' * digits}" for digits in (1, 38, 39) for zeros in (0, 129, 130)]
    texts += [f"1{'0' * zeros}.01" for zeros in (35, 36)]
    raws = [{"a": {"N": sign + text}} for text in texts for sign in ("", "-")]
    assert not _differences(raws)
    outcomes = zip(raws, _outcomes(raws, item_scan.scan_nothing), strict=True)
    valid = [raw for raw, (dumped, _) in outcomes if dumped == values.dump(raw)]
    assert [raw for raw in raws if not compiled.scan_item(raw)[1]] == valid


def test_only_unusual_values_are_left_to_python_and_no_reference_leaks():
    unusual = {"N": "1.50"}
    raw = {"s": {"S": "é"}, "l": {"L": [{"N": "12"}]}, "n": unusual}
    references = sys.getrefcount(unusual)
    assert compiled.scan_item(raw) == (3 + 7, {"n": {"N": "1.50"}})
    assert sys.getrefcount(unusual) == references
