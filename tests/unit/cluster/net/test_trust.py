"""HTTPS clients trust the distribution's authorities, whichever store the Python's own OpenSSL reads."""

import socket
import ssl

import pytest

from tests.support.certificates import Authority, plain_authority
from tests.support.fakes.s3 import scripted
from trizone.cluster.net import trust


@pytest.fixture
def server(tmp_path, monkeypatch):
    """A server whose authority is only in the system's bundle. Another distribution's is missing, and one is empty."""
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "empty").touch()
    monkeypatch.setattr(trust, "SYSTEM_BUNDLES", [tmp_path / name for name in ("missing", "empty", "ca.pem")])
    with scripted(str, plain_authority(tmp_path)) as served:
        yield served


def shake_hands(context, server):
    with context.wrap_socket(socket.create_connection(server.server_address), server_hostname="127.0.0.1") as secure:
        return secure.getpeercert()["issuer"]


def test_the_systems_authorities_are_trusted(server):
    assert shake_hands(trust.trusting(), server) == ((("commonName", "authority"),),)


@pytest.mark.parametrize("way", ["setting", "SSL_CERT_FILE", "SSL_CERT_DIR"])
def test_named_authorities_replace_the_systems(server, tmp_path, monkeypatch, way):
    (other := tmp_path / "other").mkdir()
    file = str(Authority(other).folder / "ca.pem")
    if way != "setting":
        monkeypatch.setenv(way, file if way == "SSL_CERT_FILE" else str(other))
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(trust.trusting(file if way == "setting" else ""), server)
