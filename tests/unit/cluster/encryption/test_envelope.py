"""The envelope: its documented form, and what it refuses."""

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand

from trizone.cluster.encryption import envelope
from trizone.cluster.encryption.envelope import OVERHEAD_BYTES, EnvelopeError, TableCipher, is_sealed
from trizone.cluster.runtime.random_source import SystemRandom

FIRST, SECOND = bytes(range(32)), bytes(range(1, 33))


def cipher(*keys: bytes) -> TableCipher:
    return TableCipher(dict(enumerate(keys, 1)), SystemRandom())


@pytest.mark.parametrize("plain", [b"", b"an item"])
def test_the_documented_form_is_enough_to_decrypt(plain: bytes) -> None:
    sealed = cipher(FIRST, SECOND).seal(plain, b"place")
    assert (sealed[:4], len(sealed)) == (b"\xe1\x02\x00\x00", len(plain) + OVERHEAD_BYTES)
    subkey = HKDFExpand(SHA256(), 32, b"trizone envelope" + sealed[:12]).derive(SECOND)
    assert AESGCM(subkey).decrypt(sealed[12:24], sealed[24:], b"place") == plain
    assert is_sealed(sealed)
    assert not is_sealed(plain)


def test_older_keys_still_open() -> None:
    assert cipher(FIRST, SECOND).open(cipher(FIRST).seal(b"old", b""), b"") == b"old"


def test_every_changed_or_missing_byte_is_refused() -> None:
    ours = cipher(FIRST)
    sealed = ours.seal(b"an item", b"place")
    for at in range(len(sealed)):
        for damaged in (sealed[:at], sealed[:at] + bytes((sealed[at] ^ 1,)) + sealed[at + 1 :]):
            with pytest.raises(EnvelopeError):
                ours.open(damaged, b"place")


@pytest.mark.parametrize(("key", "place"), [(SECOND, b"place"), (FIRST, b"elsewhere")])
def test_another_key_or_place_is_refused(key: bytes, place: bytes) -> None:
    with pytest.raises(EnvelopeError):
        cipher(key).open(cipher(FIRST).seal(b"an item", b"place"), place)


def test_nonces_never_repeat_and_salts_are_renewed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(envelope, "USES_MAX", 10)
    monkeypatch.setattr(envelope, "SUBKEYS_MAX", 2)
    ours = cipher(FIRST)
    sealed = [ours.seal(b"same", b"") for _ in range(50)]
    assert len({each[12:24] for each in sealed}) == 50
    assert len({each[4:12] for each in sealed}) == 5
    assert {ours.open(each, b"") for each in sealed} == {b"same"}


@pytest.mark.parametrize("keys", [(), (b"short",)])
def test_unusable_keys_are_refused(keys: tuple[bytes, ...]) -> None:
    with pytest.raises(ValueError, match="data key"):
        cipher(*keys)


def test_rows_of_several_salts_are_opened_past_damaged_ones() -> None:
    old, new = cipher(FIRST), cipher(FIRST, SECOND)
    rows = [(b"a", b""), (b"b", old.seal(b"1", b"-b")), (b"c", new.seal(b"2", b"-c")), (b"d", new.seal(b"3", b"-c"))]
    rows += [(b"e", b"\xe1\x09" + bytes(50)), (b"f", new.seal(b"4", b"-f")), (b"g", old.seal(b"5", b"-g"))]
    assert [plain for _, plain in new.open_rows(rows, b"-", b"?")] == [b"?", b"1", b"2", b"?", b"?", b"4", b"5"]
