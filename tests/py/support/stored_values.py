"""Changes a value in a node's checkpoint so that the record's CRC stays valid."""

import re
from pathlib import Path

# A CRC is linear. Flipping the lowest bit of the last byte always flips these bits of the CRC-32C.
_CRC_CHANGE = 0xF26B8303


def change_last_byte(data_dir: Path, value: bytes) -> None:
    """Flips a bit in every copy of a string value. A running node sees the change at once."""
    [path] = data_dir.glob("checkpoint-*/data.mdb")
    with path.open("r+b") as file:
        copies = list(re.finditer(re.escape(value) + b"(.{4})", file.read(), re.DOTALL))
        assert copies, f"{value!r} is not in {path}"
        for copy in copies:
            crc = int.from_bytes(copy[1], "little") ^ _CRC_CHANGE
            file.seek(copy.start(1) - 1)
            file.write(bytes([value[-1] ^ 1]) + crc.to_bytes(4, "little"))
