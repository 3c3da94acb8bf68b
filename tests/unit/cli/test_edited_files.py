"""Files that people edit are read however Windows saved them, and errors name the line or the closest name."""

import json
import shlex
import time

import pytest

from trizone.__main__ import main
from trizone.cli.user import read_policy
from trizone.cluster.configuration import parse_settings, read_settings
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.security.credentials_file import read_credentials
from trizone.cluster.security.https import HttpsContext
from trizone.cluster.security.secrets import SecretError, check_private, make_key_file, read_keyring
from trizone.cluster.security.tls import TlsCredentials, TlsFiles
from trizone.cluster.settings import RouterSettings, SettingsError
from trizone.errors import CommandError
from trizone.operator_tools.launcher.tls import make_certificates


@pytest.fixture(params=["utf-8", "utf-8-sig", "utf-16"])
def save(request, tmp_path):
    def save(text):
        path = tmp_path / "saved"
        path.write_text(text, encoding=request.param, newline="\r\n")
        path.chmod(0o600)
        return str(path)

    return save


def test_settings(save, tmp_path):
    path = save('cluster_id = "abc"\nname = "Zürich"\n')
    assert read_settings(RouterSettings, [path], {}) == RouterSettings(cluster_id="abc", name="Zürich")
    assert main(["certs", "init", "--file", path, "--directory", str(tmp_path / "certs")]) == 0


def test_credentials(save):
    (key,) = read_credentials(save('[users.app]\nkeys = { TRIZEXAMPLEEXAMPLE01 = "secret" }\n'))
    assert (key.id, key.secret) == ("TRIZEXAMPLEEXAMPLE01", "secret")


def test_policy(save):
    assert json.loads(read_policy(save('{\n"Statement": []\n}\n'))) == {"Statement": []}


def test_key_file(save, tmp_path):
    original = tmp_path / "key"
    make_key_file(original, SystemRandom())
    encrypted = read_keyring(original).encrypt(b"secret", "purpose", SystemRandom())
    assert read_keyring(save(original.read_text())).decrypt(encrypted, "purpose") == b"secret"


def test_certificates(tmp_path):
    make_certificates(tmp_path, "abc")
    for path in tmp_path.glob("*.pem"):
        path.write_text(path.read_text(), encoding="utf-8-sig", newline="\r\n")
    files = TlsFiles(*(str(tmp_path / name) for name in ("router.pem", "router-key.pem", "ca.pem")))
    assert TlsCredentials(files, "router", "abc", time.time).material.certificate.startswith(b"-----BEGIN")
    HttpsContext(str(tmp_path / "https.pem"), str(tmp_path / "https-key.pem"))
    assert main(["certs", "issue", "router", "--directory", str(tmp_path)]) == 0


@pytest.mark.parametrize("line", [b"name = router\n", b'name = "Z\xfcrich"\n', b'name = "open', b"seeds = [\n"])
def test_a_syntax_error_in_settings_names_its_place(line):
    with pytest.raises(SettingsError, match=r"line 3|at end of document"):
        parse_settings(RouterSettings, b'cluster_id = "c"\r\n\r\n' + line, "router.toml")


def test_a_syntax_error_in_credentials_names_its_line_and_no_secret(save):
    with pytest.raises(SecretError, match="line 2") as raised:
        read_credentials(save("[users.app]\nkeys = { TRIZEXAMPLEEXAMPLE01 = hunter2 }\n"))
    assert "hunter2" not in str(raised.value)


def test_a_syntax_error_in_a_policy_names_its_line(save):
    with pytest.raises(CommandError, match="line 3"):
        read_policy(save('{\n"Version": "2012-10-17"\n"Statement": []}'))


@pytest.mark.parametrize(
    ("name", "ending"),
    [("lisen", "Did you mean listen?"), ("lease", "It is a setting of another service."), ("xyzzy", "exist: xyzzy.")],
)
def test_an_unknown_setting_gets_a_hint(name, ending):
    with pytest.raises(SettingsError) as raised:
        parse_settings(RouterSettings, f'cluster_id = "c"\n{name} = "x"'.encode(), "router.toml")
    assert str(raised.value).endswith(ending)


def test_an_unknown_variable_gets_a_hint():
    with pytest.raises(SettingsError, match="Did you mean TRIZONE_LOG_LEVEL"):
        read_settings(RouterSettings, [], {"TRIZONE_LOGLEVEL": "info"})


def test_the_printed_chmod_command_is_quoted():
    with pytest.raises(SecretError) as raised:
        check_private("my $files/key", 0o644)
    assert shlex.split(str(raised.value).partition(": ")[2]) == ["chmod", "600", "my $files/key"]
