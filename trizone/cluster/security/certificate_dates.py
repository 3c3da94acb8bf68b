"""Reads the dates of certificates. Its import is slow, so only a process with TLS loads it."""

from cryptography import x509

from trizone.cluster.security.expiry import CertificateLifetime


def lifetime_of(certificate: x509.Certificate, use: str, file: str) -> CertificateLifetime:
    """Return a certificate's serial number and times."""
    starts, expires = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    return CertificateLifetime(use, file, f"{certificate.serial_number:x}", starts.timestamp(), expires.timestamp())


def lifetimes_in(content: bytes, use: str, file: str) -> list[CertificateLifetime]:
    """Return those of all certificates in a PEM file, or none if one of them cannot be parsed."""
    try:
        return [lifetime_of(each, use, file) for each in x509.load_pem_x509_certificates(content)]
    except ValueError, x509.InvalidVersion:
        return []
