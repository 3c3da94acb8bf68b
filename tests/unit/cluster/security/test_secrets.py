"""Key files, encrypted secrets, and the operator's file with users: what is taken, and plain sentences for the rest."""

import base64
from pathlib import Path

import pytest

from tests.support.simulated.machine import SeededRandom
from trizone.cluster.security.credentials_file import read_credentials
from trizone.cluster.security.secrets import PREFIX, Keyring, SecretError, make_key_file, read_keyring

ALLOW = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"dynamodb:*","Resource":"*"}]}'
LINES = [f"{PREFIX} {base64.b64encode(bytes([number]) * 32).decode()}\n" for number in range(2)]


def private(path: Path, content: str) -> Path:
    path.write_text(content)
    path.chmod(0o600)
    return path


def test_a_key_file_is_made_once_and_for_its_owner(tmp_path: Path) -> None:
    path = tmp_path / "deep" / "c1.key"
    make_key_file(path, SeededRandom(1))
    assert path.stat().st_mode & 0o777 == 0o600
    encrypted = read_keyring(path).encrypt(b"secret", "AKID", SeededRandom(2))
    assert read_keyring(path).decrypt(encrypted, "AKID") == b"secret"
    with pytest.raises(SecretError, match="cannot be made"):
        make_key_file(path, SeededRandom(3))


def test_a_new_key_above_the_old_one_takes_its_place(tmp_path: Path) -> None:
    old = read_keyring(private(tmp_path / "old", LINES[0]))
    encrypted = old.encrypt(b"secret", "AKID", SeededRandom(2))
    both = read_keyring(private(tmp_path / "both", f"# newest first\n{LINES[1]}\n{LINES[0]}"))
    assert both.decrypt(encrypted, "AKID") == b"secret"
    with pytest.raises(SecretError, match="not in the key file"):
        old.decrypt(both.encrypt(b"secret", "AKID", SeededRandom(2)), "AKID")


@pytest.mark.parametrize(
    "spoil", [lambda encrypted: encrypted[:-1], lambda _: b"", lambda encrypted: b"\x02" + encrypted[1:]]
)
def test_a_damaged_secret_does_not_open(spoil: object) -> None:
    keyring = Keyring([bytes(32)])
    encrypted = keyring.encrypt(b"secret", "AKID", SeededRandom(2))
    with pytest.raises(SecretError):
        keyring.decrypt(spoil(encrypted), "AKID")  # type: ignore[operator]
    with pytest.raises(SecretError):
        keyring.decrypt(encrypted, "AKIE")


@pytest.mark.parametrize("content", ["", "nonsense", f"{PREFIX} !", f"{PREFIX} YWJj", "é"])
def test_an_invalid_key_file_is_refused(tmp_path: Path, content: str) -> None:
    with pytest.raises(SecretError, match="key"):
        read_keyring(private(tmp_path / "key", content))


def test_files_that_everybody_may_read_are_refused(tmp_path: Path) -> None:
    for read, content in ((read_keyring, LINES[0]), (read_credentials, "[users]\n")):
        path = private(tmp_path / "file", content)
        path.chmod(0o644)
        with pytest.raises(SecretError, match="chmod 600"):
            read(str(path))
    with pytest.raises(SecretError, match="cannot be read"):
        read_keyring(tmp_path / "nothing")


def test_users_in_a_file(tmp_path: Path) -> None:
    content = f"[users.app]\nkeys = {{ TRIZEXAMPLEEXAMPLE01 = 'the secret' }}\npolicies = {{ all = '{ALLOW}' }}\n"
    (known,) = read_credentials(str(private(tmp_path / "users.toml", content)))
    assert (known.user.name, known.id, known.secret) == ("app", "TRIZEXAMPLEEXAMPLE01", "the secret")
    assert "the secret" not in repr(known)


@pytest.mark.parametrize(
    ("content", "told"),
    [
        ("nonsense", "not a TOML file"),
        ("", "missing required field users"),
        ("[users.a]\nkey = 1", "unknown field key"),
        ("[users.a.keys]\nshort = 's3cr3t'", "16 to 128 letters"),
        ("[users.a.keys]\nTRIZEXAMPLEEXAMPLE01 = ''", "empty secret"),
        ("[users.'a b']", "A user's name"),
        ("[users.a.policies]\np = 's3cr3t'", "it is not JSON"),
        (
            "[users.a.keys]\nTRIZEXAMPLEEXAMPLE01 = 's3cr3t'\n[users.b.keys]\nTRIZEXAMPLEEXAMPLE01 = 's3cr3t'",
            "an access key twice",
        ),
    ],
)
def test_a_wrong_file_is_refused_without_telling_secrets(tmp_path: Path, content: str, told: str) -> None:
    with pytest.raises(SecretError) as caught:
        read_credentials(str(private(tmp_path / "users.toml", content)))
    assert told in str(caught.value)
    assert "s3cr3t" not in str(caught.value)
