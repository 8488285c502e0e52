"""A private certificate authority, for `kvcluster init` and for tests."""

from __future__ import annotations

import ipaddress
import ssl
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

_CA_DAYS = 20 * 365
_MAX_CLOCK_SKEW = timedelta(hours=1)
# From <linux/time.h>. Like OpenSSL, this clock ignores a test's freezegun or time-machine.
_CLOCK_REALTIME_COARSE = 5


@dataclass(frozen=True, slots=True)
class Certificate:
    """The PEM files of a certificate and its private key."""

    file: Path
    key: Path

    @classmethod
    def at(cls, directory: Path, name: str) -> Certificate:
        return cls(directory / f"{name}.pem", directory / f"{name}.key")

    def load(self) -> x509.Certificate:
        try:
            return x509.load_pem_x509_certificate(self.file.read_bytes())
        except ValueError as error:
            raise ValueError(f"{self.file} is not a PEM certificate") from error

    def hosts(self) -> list[str]:
        """Returns the host names and IP addresses for which the certificate is valid."""
        return [
            str(name.value)
            for extension in self.load().extensions
            if isinstance(extension.value, x509.SubjectAlternativeName)
            for name in extension.value
        ]


class Authority:
    """The self-signed certificate authority in `directory`, which is created if there is none.

    >>> authority = Authority(Path("tls"))  # doctest: +SKIP
    >>> Client(nodes, **authority.client_options(authority.issue("alice")))  # doctest: +SKIP

    Attributes:
        file: The CA certificate.

    Raises:
        ValueError: The existing certificate or key is invalid.
    """

    def __init__(self, directory: Path) -> None:
        files = Certificate.at(directory, "ca")
        if not files.file.exists():
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            _create_authority(files)
        self.directory = directory
        self.file = files.file
        self._certificate = files.load()
        self._key = _load_key(files)

    def issue(
        self,
        name: str,
        *,
        hosts: Sequence[str] = ("localhost", "127.0.0.1"),
        days: float = 30,
        directory: Path | None = None,
    ) -> Certificate:
        """Issues a certificate with a new key.

        Args:
            name: Common name, also used for the file names.
            hosts: Host names and IP addresses that it may serve. It is always valid for a client.
            days: Validity period. A negative value yields an expired certificate.
            directory: Where to write the files. The default is the directory of the CA.
        """
        key, builder = _prepare(name, days, is_ca=False)
        usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
        if hosts:
            usages.append(ExtendedKeyUsageOID.SERVER_AUTH)
            names = x509.SubjectAlternativeName(map(_alt_name, dict.fromkeys(hosts)))
            builder = builder.add_extension(names, critical=False)
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        certificate = (
            builder.issuer_name(self._certificate.subject)
            .add_extension(issuer, critical=False)
            .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
            .sign(self._key, hashes.SHA256())
        )
        files = Certificate.at(directory or self.directory, name)
        _save(files, certificate, key)
        return files

    def client_options(self, certificate: Certificate | None = None) -> dict[str, Any]:
        """Returns redis-py options that trust this CA and present `certificate`, if given."""
        options = {"ssl": True, "ssl_ca_certs": str(self.file)}
        if certificate is not None:
            options |= {"ssl_certfile": str(certificate.file), "ssl_keyfile": str(certificate.key)}
        return options

    def context(self, certificate: Certificate | None = None) -> ssl.SSLContext:
        """Like `client_options`, but returns a context for raw sockets and HTTPS."""
        context = ssl.create_default_context(cafile=self.file)
        if certificate is not None:
            context.load_cert_chain(certificate.file, certificate.key)
        return context


def write_private(file: Path, content: str) -> None:
    """Atomically creates or replaces a file that only its owner can read."""
    with tempfile.NamedTemporaryFile("w", dir=file.parent, prefix=".", delete=False) as temporary:
        temporary.write(content)
    Path(temporary.name).replace(file)


def _create_authority(files: Certificate) -> None:
    name = "kvcluster CA"
    key, builder = _prepare(name, _CA_DAYS, is_ca=True)
    _save(files, builder.issuer_name(_subject(name)).sign(key, hashes.SHA256()), key)


def _prepare(
    name: str, days: float, *, is_ca: bool
) -> tuple[ec.EllipticCurvePrivateKey, x509.CertificateBuilder]:
    key = ec.generate_private_key(ec.SECP256R1())  # All clients support P-256.
    now = datetime.fromtimestamp(time.clock_gettime(_CLOCK_REALTIME_COARSE), UTC)
    expiry = now + timedelta(days=days)
    usage = x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_ca,
        crl_sign=is_ca,
        encipher_only=False,
        decipher_only=False,
    )
    return key, (
        x509.CertificateBuilder()
        .subject_name(_subject(name))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(min(now, expiry) - _MAX_CLOCK_SKEW)
        .not_valid_after(expiry)
        .add_extension(x509.BasicConstraints(is_ca, 0 if is_ca else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _subject(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _alt_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _save(
    files: Certificate, certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey
) -> None:
    pem = serialization.Encoding.PEM
    secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    write_private(files.key, secret.decode())
    write_private(files.file, certificate.public_bytes(pem).decode())


def _load_key(files: Certificate) -> ec.EllipticCurvePrivateKey:
    invalid = ValueError(f"{files.key} is not the unencrypted EC key of {files.file}")
    try:
        key = serialization.load_pem_private_key(files.key.read_bytes(), password=None)
    except (TypeError, ValueError) as error:
        raise invalid from error
    if (
        isinstance(key, ec.EllipticCurvePrivateKey)
        and key.public_key() == files.load().public_key()
    ):
        return key
    raise invalid
