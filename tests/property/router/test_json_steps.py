"""Decoding JSON in pieces gives what orjson makes of the whole text, also if that is invalid."""

import json
import random

import orjson
import pytest

from trizone.cluster.runtime import json_steps
from trizone.cluster.runtime.json_steps import JsonPieces
from trizone.cluster.runtime.steps import at_once

SCALARS = ["", "a", 'a"b', "\\", "],{", "é😀", 0, -1.5, 2**63, 2**70, True, None]
NAMES = ["a", "b", "", '"', "\\", "é", ":", "}"]
DAMAGE = [
    b"", b",", b"]", b"}", b"[", b"{", b'"', b"\\", b" ", b"\x0c", b"\x00", b"\xff", b"\xef\xbb\xbf", b"\\ud800",
    b"1e999", b"01", b"NaN", b'"a":1,', b'"a":"\xff",', b'"\\u0061":[],', b"],[", b"1,",
]  # fmt: skip


@pytest.fixture(autouse=True)
def _tiny_pieces(monkeypatch):
    monkeypatch.setattr(json_steps, "PIECE_BYTES", 12)
    monkeypatch.setattr(json_steps, "SPARSE_BYTES", 12)


def _value(dice, depth=0):
    match dice.randrange(1 if depth == 0 else 0, 3 if depth < 5 else 1):
        case 1:
            return [_value(dice, depth + 1) for _ in range(dice.randrange(5))]
        case 2:
            return {dice.choice(NAMES): _value(dice, depth + 1) for _ in range(dice.randrange(5))}
    return dice.choice(SCALARS)


def _text(dice):
    spelling = dice.choice([{"separators": (",", ":")}, {"ensure_ascii": False}, {"indent": "\t"}])
    return dice.choice([b"%b", b" \r\n%b\n"]) % json.dumps(_value(dice), **spelling).encode()


def _outcome(decode, text):
    try:
        return repr(decode(text))  # this also shows the order of names, and tells 1 from 1.0
    except orjson.JSONDecodeError:
        return "invalid"


def _in_pieces(text):
    return at_once(JsonPieces().decode(text))


@pytest.mark.parametrize("seed", range(4))
def test_damaged_texts(seed):
    dice = random.Random(seed)
    for _ in range(1500):
        text = _text(dice)
        at = dice.choice([dice.randrange(len(text)), text.find(b"{", dice.randrange(len(text))) + 1])
        text = text[:at] + dice.choice(DAMAGE) + text[at + dice.randrange(2) :]
        assert _outcome(_in_pieces, text) == _outcome(orjson.loads, text), text


def test_a_valid_text_is_never_decoded_whole(monkeypatch):
    dice, lengths, loads = random.Random(5), [], orjson.loads
    monkeypatch.setattr(orjson, "loads", lambda text: lengths.append(len(text)) or loads(text))
    texts = [_text(dice) for _ in range(500)]
    assert [_outcome(_in_pieces, text) for text in texts] == [_outcome(loads, text) for text in texts]
    assert max(lengths) < 50 < 1000 < max(map(len, texts))


@pytest.mark.parametrize("depth", [13, 500, 1023, 1024, 1025, 1030, 5000])
def test_nesting_has_the_same_limit(depth):
    def is_valid(decode):
        try:
            return bool(decode(b'{"a":' + b"[" * (depth - 1) + b"]" * (depth - 1) + b"}"))
        except orjson.JSONDecodeError:
            return False

    assert is_valid(_in_pieces) == is_valid(orjson.loads)
