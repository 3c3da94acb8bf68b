"""`trizone cluster init` and `trizone certs`."""

import stat
import tomllib
from pathlib import Path

import pytest

from trizone.__main__ import main
from trizone.cluster.configuration import read_settings
from trizone.cluster.security.credentials_file import read_credentials
from trizone.cluster.security.secrets import read_keyring
from trizone.cluster.security.tls import TlsCredentials, TlsError, TlsFiles
from trizone.cluster.settings import AutoAdminSettings
from trizone.toolkit.local.certificates import now


def _run(*arguments: object) -> int:
    return main([str(argument) for argument in arguments])


def test_a_cluster_gets_an_id_and_a_secret_of_its_own(tmp_path: Path) -> None:
    files = [tmp_path / "one.toml", tmp_path / "folder" / "two.toml"]
    for file in files:
        assert _run("cluster", "init", "--file", file, "--region", "eu-central-1") == 0
        assert stat.S_IMODE(file.stat().st_mode) == 0o600
    one, two = (tomllib.loads(file.read_text()) for file in files)
    assert set(one) == {"cluster_id", "region", "join_token"}
    assert one["cluster_id"] != two["cluster_id"]
    assert one["join_token"] != two["join_token"]
    settings = read_settings(AutoAdminSettings, [str(files[0])], {"TRIZONE_DATA": "d"})
    assert settings.region == "eu-central-1"
    assert settings.join_token == one["join_token"]


def test_a_first_user_is_made_for_the_routers(tmp_path: Path) -> None:
    for folder in ("one", "two"):
        assert _run("cluster", "init", "--file", tmp_path / folder / "cluster.toml", "--admin") == 0
    (one,), (two,) = (read_credentials(str(tmp_path / folder / "admin.toml")) for folder in ("one", "two"))
    assert (one.user.name, one.user.admin) == ("admin", True)
    assert one.id != two.id
    assert one.secret != two.secret
    assert read_keyring(tmp_path / "one" / "access-keys.key")
    before = (tmp_path / "one" / "admin.toml").read_bytes()
    (tmp_path / "one" / "cluster.toml").unlink()  # as if the start had been cut off
    assert _run("cluster", "init", "--keep", "--file", tmp_path / "one" / "cluster.toml", "--admin") == 0
    assert (tmp_path / "one" / "admin.toml").read_bytes() == before


def test_a_cluster_keeps_its_id(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "cluster.toml"
    assert _run("cluster", "init", "--file", file) == 0
    before = file.read_bytes()
    capsys.readouterr()
    assert _run("cluster", "init", "--file", file) == 2
    assert capsys.readouterr().err == f"{file} is there already; a cluster keeps its id for ever.\n"
    assert _run("cluster", "init", "--file", file, "--keep") == 0
    assert file.read_bytes() == before


def test_a_file_that_cannot_be_written_is_one_sentence(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "file").write_text("")
    assert _run("cluster", "init", "--file", tmp_path / "file" / "cluster.toml") == 2
    assert capsys.readouterr().err.startswith(f"{tmp_path}/file/cluster.toml cannot be written: ")


def test_certificates_are_good_for_their_role(tmp_path: Path) -> None:
    file, directory = tmp_path / "cluster.toml", tmp_path / "certs"
    assert _run("cluster", "init", "--file", file) == 0
    assert _run("certs", "init", "--directory", directory, "--file", file) == 0
    assert _run("certs", "issue", "router", "--directory", directory) == 0
    assert _run("certs", "issue", "storagenode", "node-1", "--directory", directory, "--days", "30") == 0
    assert {path.name: stat.S_IMODE(path.stat().st_mode) for path in directory.iterdir()} == {
        "ca.pem": 0o644,
        "ca-key.pem": 0o600,
        "router.pem": 0o644,
        "router-key.pem": 0o600,
        "node-1.pem": 0o644,
        "node-1-key.pem": 0o600,
    }
    identity = tomllib.loads(file.read_text())["cluster_id"]
    node = TlsFiles(f"{directory}/node-1.pem", f"{directory}/node-1-key.pem", f"{directory}/ca.pem")
    TlsCredentials(node, "storagenode", identity, now().timestamp)
    for role, cluster in (("autoadmin", identity), ("storagenode", "another")):
        with pytest.raises(TlsError, match=rf"is not the certificate of {role}\.{cluster}"):
            TlsCredentials(node, role, cluster, now().timestamp)
    with pytest.raises(TlsError, match="expired at"):
        TlsCredentials(node, "storagenode", identity, lambda: now().timestamp() + 31 * 86_400)


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (["init", "--cluster-id", "No Cluster"], "The cluster id 'No Cluster' cannot stand in certificates: "),
        (["init", "--file", "none.toml"], "Cannot read none.toml (No such file or directory); name the cluster "),
        (["issue", "router"], "certs holds no authority (No such file or directory: certs/ca.pem)."),
        (["issue", "router", "../router"], "'../router' cannot be the name of a certificate."),
        (["issue", "router", "ca"], "'ca' cannot be the name of a certificate."),
    ],
)
def test_a_mistake_is_one_sentence(
    arguments: list[str],
    sentence: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    assert _run("certs", *arguments) == 2
    said = capsys.readouterr().err
    assert said.startswith(sentence)
    assert said.count("\n") == 1
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("words", "replaced"),
    [
        ("issue router", ["router.pem", "router-key.pem"]),
        ("issue router router-key", ["router-key.pem"]),
        ("init --cluster-id c", ["ca-key.pem"]),
    ],
)
def test_a_replaced_certificate_or_key_is_named_and_kept(words, replaced, tmp_path, capsys):
    assert _run("certs", "init", "--directory", tmp_path, "--cluster-id", "c") == 0
    assert _run("certs", "issue", "router", "--directory", tmp_path) == 0
    assert capsys.readouterr().err == ""
    if "init" in words:
        (tmp_path / "ca.pem").unlink()
    before = {name: (tmp_path / name).read_bytes() for name in replaced}
    assert _run("certs", *words.split(), "--directory", tmp_path) == 0
    said = capsys.readouterr().err
    for name, content in before.items():
        copy = tmp_path / f"{name}.previous"
        assert copy.read_bytes() == content != (tmp_path / name).read_bytes()
        assert stat.S_IMODE(copy.stat().st_mode) == 0o600
        assert f"{name} is replaced; the former file is kept as {copy.name}" in said


def test_a_certificate_for_https_names_hosts_and_nothing_internal(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    directory = tmp_path / "certs"
    assert _run("certs", "init", "--directory", directory, "--cluster-id", "c") == 0
    assert _run("certs", "issue", "https", "--directory", directory) == 2
    assert _run("certs", "issue", "https", "--directory", directory, "--host", "storagenode.c.trizone.internal") == 2
    assert _run("certs", "issue", "https", "--directory", directory, "--host", "db.example.com", "--host", "::1") == 0
    assert "https_certificate" in capsys.readouterr().out
    files = TlsFiles(f"{directory}/https.pem", f"{directory}/https-key.pem", f"{directory}/ca.pem")
    with pytest.raises(TlsError, match="is not the certificate of"):
        TlsCredentials(files, "router", "c", now().timestamp)


@pytest.mark.parametrize("command", ["status", "node list", "node drain node-1"])
def test_the_cluster_file_alone_is_no_outage(
    command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    assert _run("cluster", "init") == 0
    assert _run(*command.split(), "--config", "cluster.toml") == 2
    assert "add the file of one process" in capsys.readouterr().err
