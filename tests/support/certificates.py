"""Certificates for tests: an authority of a cluster, and files of processes' certificates."""

import os
import shutil
from collections.abc import Sequence
from datetime import datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.security.own_credentials import Security
from trizone.cluster.security.tls import TlsCredentials, TlsFiles
from trizone.toolkit.local.certificates import Pair, new_authority, new_certificate, now, write_pair

CLUSTER = "a-cluster"


class Authority:
    """An authority in a folder of its own, and what it signs."""

    def __init__(self, folder: Path, cluster_id: str = CLUSTER) -> None:
        self.folder = folder
        self.cluster_id = cluster_id
        self.pair: Pair = new_authority(cluster_id, now())
        write_pair(folder, "ca", self.pair)

    def files(
        self, role: str, *, name: str = "", hosts: Sequence[str] = (), made: datetime | None = None, days: int = 365
    ) -> TlsFiles:
        """A new certificate of this role, made at `made` (now)."""
        name = name or role
        write_pair(
            self.folder, name, new_certificate(self.pair, self.cluster_id, role, name, hosts, made or now(), days)
        )
        return TlsFiles(
            str(self.folder / f"{name}.pem"), str(self.folder / f"{name}-key.pem"), str(self.folder / "ca.pem")
        )

    def expired(self, role: str) -> TlsFiles:
        """A certificate that ended an hour ago."""
        return self.files(role, name=f"expired-{role}", made=now() - timedelta(days=1, hours=1), days=1)

    def transport(self, role: str, join_token: str = "") -> GrpcTransport:
        """A transport of a process of this role."""
        return GrpcTransport(Security(join_token, self.credentials(self.files(role), role)))

    def credentials(self, files: TlsFiles, role: str, *, at: datetime | None = None) -> TlsCredentials:
        """Credentials that were read at `at` (now)."""
        moment = (at or now()).timestamp()
        return TlsCredentials(files, role, self.cluster_id, lambda: moment)


def replace(old: TlsFiles, new: TlsFiles) -> None:
    """Put new files in the place of old ones, as an operator would."""
    for source, target in zip(new.paths(), old.paths(), strict=True):
        if source != target:
            shutil.copyfile(source, f"{target}.new")
            os.replace(f"{target}.new", target)


def bundle(target: Path, *sources: str | Path) -> str:
    """A file with what all `sources` hold, put in place in one step; its path."""
    draft = target.with_suffix(".new")
    draft.write_bytes(b"".join(Path(source).read_bytes() for source in sources))
    draft.replace(target)
    return str(target)


def plain_authority(folder: Path) -> tuple[str, str]:
    """Write ca.pem without key usage, as `openssl req -x509` does. Return the certificate and key of 127.0.0.1."""
    top_key, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    pem, day = serialization.Encoding.PEM, timedelta(days=1)

    def issued(name, own_key, extension):
        names = [x509.Name.from_rfc4514_string(f"CN={each}") for each in ("authority", name)]
        builder = x509.CertificateBuilder(*names, own_key.public_key(), len(name), now() - day, now() + day)
        return builder.add_extension(extension, critical=True).sign(top_key, hashes.SHA256()).public_bytes(pem)

    address = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    (folder / "ca.pem").write_bytes(issued("authority", top_key, x509.BasicConstraints(True, None)))
    (folder / "server.pem").write_bytes(issued("server", key, address))
    (folder / "server-key.pem").write_bytes(secret)
    return str(folder / "server.pem"), str(folder / "server-key.pem")
