"""Streaming encryption in the age format.

A recipient is a public key, and an identity is a private key. pyrage processes a whole stream in
one call, so it runs in a thread at the other end of a pipe.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from types import SimpleNamespace
from typing import IO, Any

import pyrage

from kvcluster.errors import Corruption

_MAGIC = b"age-encryption.org/"

Read = Callable[[int], bytes]


def generate_key() -> tuple[str, str]:
    """Returns a new identity (private key) and its recipient (public key) for backups.

    >>> identity, recipient = generate_key()
    >>> recipient[:4]
    'age1'
    """
    identity = pyrage.x25519.Identity.generate()
    return str(identity), str(identity.to_public())


def is_encrypted(read: Read) -> bool:
    return read(len(_MAGIC)) == _MAGIC


@contextmanager
def encrypting(file: IO[bytes], recipients: Sequence[str]) -> Iterator[IO[bytes]]:
    """Yields a stream that encrypts into `file`, or `file` itself if there are no recipients."""
    if not recipients:
        yield file
        return
    try:
        keys = [pyrage.x25519.Recipient.from_str(key) for key in recipients]
    except pyrage.RecipientError as error:
        raise ValueError("invalid recipient: expected an age public key (age1...)") from error
    reader, writer = _pipe()

    def encrypt() -> None:
        with reader:
            _transform(pyrage.encrypt_io, reader.read, file.write, keys)

    with ThreadPoolExecutor(1) as thread:
        encryption = thread.submit(encrypt)
        try:
            with writer:
                yield writer
        except BrokenPipeError:
            encryption.result()  # Raises the cause.
            raise
        encryption.result()


@contextmanager
def decrypting(read: Read, identities: Sequence[str]) -> Iterator[Read]:
    """Yields a function that reads the plaintext. Unencrypted input passes through.

    Raises:
        ValueError: No identity decrypts the input.
        Corruption: The encrypted input is corrupt or truncated.
    """
    header = read(len(_MAGIC))
    read = prepend(header, read)
    if header != _MAGIC:
        yield read
        return
    if not identities:
        raise ValueError("the file is encrypted. Give its private key with --identity FILE")
    try:
        keys = [pyrage.x25519.Identity.from_str(key) for key in identities]
    except pyrage.IdentityError as error:
        raise ValueError(
            "invalid identity: expected an age private key (AGE-SECRET-KEY-1...)"
        ) from error
    reader, writer = _pipe()

    def decrypt() -> None:
        with writer:
            _transform(_decrypt_io, read, writer.write, keys)

    def read_plaintext(size: int) -> bytes:
        data = reader.read(size)
        if len(data) < size:
            decryption.result()
        return data

    with ThreadPoolExecutor(1) as thread, reader:
        decryption = thread.submit(decrypt)
        yield read_plaintext


def _decrypt_io(reader: object, writer: object, keys: list[Any]) -> None:
    try:
        pyrage.decrypt_io(reader, writer, keys)
    except (pyrage.DecryptError, OSError) as error:
        if "No matching keys" in str(error):
            raise ValueError("the file is encrypted with another key. Check --identity") from error
        raise Corruption(f"the file is corrupt or truncated ({error})") from error


def _transform(
    function: Callable[..., None], read: Read, write: Callable[[bytes], int], keys: list[Any]
) -> None:
    """Calls pyrage, and raises the first error of `read` or `write`.

    pyrage converts such errors to its own types, and ignores an error in its final write.
    """
    errors: list[Exception] = []

    def recorded(operation: Callable[[Any], object]) -> Callable[[Any], object]:
        def call(argument: Any) -> object:
            try:
                return operation(argument)
            except Exception as error:
                errors.append(error)
                raise

        return call

    stream = SimpleNamespace(read=recorded(read), write=recorded(write), flush=lambda: None)
    try:
        function(stream, stream, keys)
    finally:
        if errors:
            raise errors[0]


def _pipe() -> tuple[IO[bytes], IO[bytes]]:
    read_end, write_end = os.pipe()
    return os.fdopen(read_end, "rb"), os.fdopen(write_end, "wb")


def prepend(header: bytes, read: Read) -> Read:
    """Returns a function that reads `header`, and then the rest."""

    def read_all(size: int) -> bytes:
        nonlocal header
        data, header = header[:size], header[size:]
        return data + read(size - len(data))

    return read_all
