"""BLAKE2b and a multiset hash that is built on it. Digests and keys are 32 bytes.

The state hash is a `blake2b_256` (RFC 7693) of all records. `MultisetHash` hashes records
incrementally and in any order (MSet-Add-Hash; Clarke, Devadas, van Dijk, Gassend and Suh, ASIACRYPT
2003). The state checksum works in the same way, but sums the faster XXH3.

>>> len(blake2b_256(b"hello"))
32
"""

from kvcluster._core.digest import MultisetHash, blake2b_256, blake2b_256_keyed

__all__ = ["MultisetHash", "blake2b_256", "blake2b_256_keyed"]
