"""Lists and renews the certificates in a folder.

A renewed certificate keeps its key, also the authority's. Old and new files therefore work in any mixture, so they can
be copied in any order, and a process can restart in between.
"""

import os
import re
import stat
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from trizone.cluster.runtime.file_kinds import is_file
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.cluster.security.access import DOMAIN
from trizone.cluster.security.certificate_dates import lifetime_of
from trizone.cluster.security.expiry import AUTHORITY, CertificateLifetime
from trizone.cluster.security.tls import is_issued_by
from trizone.errors import CommandError, explaining_os_errors
from trizone.toolkit.local.certificates import AUTHORITY_DAYS, BACKDATED, HTTPS, Pair, read_authority, replace_file

_PEM_BLOCK = re.compile(rb"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


@dataclass(frozen=True)
class StoredCertificate:
    """One of the certificates in a file. `text` is its part of the file."""

    path: Path
    text: bytes
    certificate: x509.Certificate

    @property
    def name(self) -> str:
        """The file's name without .pem."""
        return self.path.stem

    @property
    def role(self) -> str:
        """A process's role, `AUTHORITY` or `HTTPS`."""
        extensions = (each.value for each in self.certificate.extensions)
        if any(isinstance(each, x509.BasicConstraints) and each.ca for each in extensions):
            return AUTHORITY
        return next((name.partition(".")[0] for name in self._names() if name.endswith(f".{DOMAIN}")), HTTPS)

    @property
    def hosts(self) -> list[str]:
        """The names and addresses that clients may use."""
        return [name for name in self._names() if not name.endswith(f".{DOMAIN}")]

    @property
    def lifetime(self) -> CertificateLifetime:
        """Its serial number and times."""
        return lifetime_of(self.certificate, self.role, str(self.path))

    def _names(self) -> list[str]:
        extensions = (each.value for each in self.certificate.extensions)
        return [
            str(name.value) for each in extensions if isinstance(each, x509.SubjectAlternativeName) for name in each
        ]


@dataclass(frozen=True)
class CertificateRenewal:
    """The new certificates, and the names of the files that have none from the folder's authority."""

    renewed: list[StoredCertificate]
    foreign: list[str]


def stored_certificates(folder: Path) -> list[StoredCertificate]:
    """Return the certificates in the folder's .pem files, by name. Raises CommandError if there are none."""
    with explaining_os_errors(f"{folder} cannot be read"):
        paths = sorted(path for path in folder.iterdir() if path.suffix == ".pem" and is_file(path))
    keys = {path.with_name(f"{path.stem}-key.pem") for path in paths}  # which another user may not read
    found = [each for path in paths if path not in keys for each in _read(path)]
    if not found:
        raise CommandError(f"{folder} holds no certificates; name their folder with --directory.")
    return found


def read_certificate(path: Path) -> StoredCertificate | None:
    """Return the first certificate in a file, or None if it has only other content. Raises CommandError."""
    return next(iter(_read(path)), None)


def has_its_key(stored: StoredCertificate, key: Path) -> bool:
    """Return whether `key` exists and is the certificate's. A command may have ended between writing the two.

    Raises CommandError and OSError.
    """
    try:
        private = load_pem_private_key(key.read_bytes(), password=None)
    except FileNotFoundError:
        return False
    except ValueError, TypeError:
        raise _damaged(key) from None
    return private.public_key() == stored.certificate.public_key()


def renew_certificates(
    folder: Path, names: Sequence[str], now: datetime, days: int | None = None
) -> CertificateRenewal:
    """Renew the named certificates, or all that the folder's authority has issued. Raises CommandError.

    Without `days`, each lasts as long as before. The authority is renewed if it is named, or if its own renewal would
    be due before one of the new certificates expires.
    """
    stored = stored_certificates(folder)
    authority, _ = read_authority(folder)
    if authority.key.public_key() != authority.certificate.public_key():
        raise CommandError(f"ca-key.pem in {folder} is not the key of the first certificate in ca.pem.")
    own = [each for each in stored if is_issued_by(each.certificate, authority.certificate)]
    foreign = sorted({each.name for each in stored} - {each.name for each in own})
    _check_names(folder, names, own, foreign)

    chosen = [each for each in own if each.role != AUTHORITY and (not names or each.name in names)]
    changes = [(each, _extended(each.certificate, authority, now, days)) for each in chosen]
    last_end = max((new.not_valid_after_utc for _, new in changes), default=now)
    copies = [each for each in own if each.certificate.public_key() == authority.key.public_key()]
    is_named = any(each.name in names for each in copies)
    if is_named or any(each.lifetime.due < last_end.timestamp() for each in copies):
        authority_days = days if days and is_named and not chosen else AUTHORITY_DAYS
        new_authority = _extended(authority.certificate, authority, now, authority_days)
        changes += [(each, new_authority) for each in copies]

    with explaining_os_errors(f"{folder} cannot be written to"):
        return CertificateRenewal([_store(old, new) for old, new in changes], [] if names else foreign)


def _check_names(folder: Path, names: Sequence[str], own: Sequence[StoredCertificate], foreign: Sequence[str]) -> None:
    known = {each.name for each in own}
    for name in names:
        if name in foreign:
            raise CommandError(f"{folder}/{name}.pem is from another authority, which has to renew it.")
        if name not in known:
            raise CommandError(f"{folder} has no certificate named {name}.{suggestion(closest(name, known))}")


def _read(path: Path) -> list[StoredCertificate]:
    with explaining_os_errors(f"{path} cannot be read"):
        content = path.read_bytes()
    blocks = _PEM_BLOCK.findall(content)
    is_whole = b"-----END " in content and len(blocks) == content.count(b"-----BEGIN CERTIFICATE-----")
    with suppress(ValueError, x509.InvalidVersion):
        if is_whole:
            return [StoredCertificate(path, block, x509.load_pem_x509_certificate(block)) for block in blocks]
    raise _damaged(path)


def _damaged(path: Path) -> CommandError:
    return CommandError(f"{path} is damaged, or not in PEM form. Replace it, or move it out of the folder.")


def _extended(old: x509.Certificate, authority: Pair, now: datetime, days: int | None) -> x509.Certificate:
    """Return a copy of a certificate with new times and a new serial number."""
    former_days = max(1, (old.not_valid_after_utc - old.not_valid_before_utc).days)
    builder = (
        x509.CertificateBuilder()
        .subject_name(old.subject)
        .issuer_name(old.issuer)
        .public_key(old.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATED)
        .not_valid_after(now + timedelta(days=days or former_days))
    )
    for extension in old.extensions:
        builder = builder.add_extension(extension.value, extension.critical)
    return builder.sign(authority.key, hashes.SHA256())


def _store(old: StoredCertificate, new: x509.Certificate) -> StoredCertificate:
    """Replace a certificate in its file, which keeps its other content, its mode and, if permitted, its owner."""
    path, text = old.path.resolve(), new.public_bytes(Encoding.PEM).strip()
    before = path.stat()
    mode = stat.S_IMODE(before.st_mode)
    replace_file(path, path.read_bytes().replace(old.text, text), mode)
    path.chmod(mode)  # whatever the umask is
    with suppress(PermissionError):
        os.chown(path, before.st_uid, before.st_gid)
    return StoredCertificate(old.path, text, new)
