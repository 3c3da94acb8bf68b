"""A private authority without the extensions that strict verification demands is trusted, and nothing else is."""

import asyncio
import ssl
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from tests.support.sources import ROOT, python_files
from trizone.cluster.net.trust import trusting


def issue(path, name, extension, issuer=None):
    """Write a certificate that has this one extension, with its key. Return its name and key."""
    subject, key = x509.Name.from_rfc4514_string(f"CN={name}"), ec.generate_private_key(ec.SECP256R1())
    issuer_name, issuer_key = issuer or (subject, key)
    now, day = datetime.now(UTC), timedelta(days=1)
    builder = x509.CertificateBuilder(issuer_name, subject, key.public_key(), 1, now - day, now + day)
    certificate = builder.add_extension(extension, critical=False).sign(issuer_key, hashes.SHA256())
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    path.write_bytes(certificate.public_bytes(Encoding.PEM) + private)
    return subject, key


async def test_a_plain_authority_verifies_its_server_by_name(tmp_path):
    ours, other, served = (tmp_path / name for name in ("ours", "other", "served"))
    authority = issue(ours, "ours", x509.BasicConstraints(True, None))
    issue(other, "other", x509.BasicConstraints(True, None))
    issue(served, "db", x509.SubjectAlternativeName([x509.DNSName("db")]), authority)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(served)

    async def connect(trusted, name):
        _, writer = await asyncio.open_connection(*server.sockets[0].getsockname(), ssl=trusted, server_hostname=name)
        writer.close()

    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=context) as server:
        await connect(trusting(str(ours)), "db")
        strict = ssl.create_default_context(cafile=ours)
        for trusted, name in ((trusting(str(other)), "db"), (trusting(str(ours)), "another"), (strict, "db")):
            with pytest.raises(ssl.SSLCertVerificationError):
                await connect(trusted, name)


def test_no_client_takes_the_strict_default():
    paths = python_files("trizone", "router", "storagenode", "autoadmin")
    assert [each for each in paths if "create_default_context" in (ROOT / each).read_text()] == [
        "trizone/cluster/net/trust.py"
    ]
