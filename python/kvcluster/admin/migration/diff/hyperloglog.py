"""Decodes HyperLogLogs. Equal sketches can differ in their encoding and their cached count."""

_HEADER_BYTES = 16
_REGISTERS = 16384
_REGISTER_BITS = 6
_DENSE_BYTES = _REGISTERS * _REGISTER_BITS // 8


def same_sketch(left: bytes, right: bytes) -> bool:
    registers = _registers(left)
    return registers is not None and registers == _registers(right)


def _registers(value: bytes) -> int | None:
    """Returns the registers in the dense layout, or None if the value is not a HyperLogLog."""
    body = value[_HEADER_BYTES:]
    if value.startswith(b"HYLL\0") and len(body) == _DENSE_BYTES:
        return int.from_bytes(body, "little")
    if not value.startswith(b"HYLL\1"):
        return None
    registers = index = 0
    opcodes = iter(body)
    for opcode in opcodes:
        if opcode & 0x80:  # 1vvvvvnn: a run of one value.
            for _ in range((opcode & 3) + 1):
                registers |= ((opcode >> 2 & 31) + 1) << (index * _REGISTER_BITS)
                index += 1
        elif opcode & 0x40:  # 01nnnnnn nnnnnnnn: a long run of zeros.
            index += ((opcode & 63) << 8 | next(opcodes, _REGISTERS)) + 1
        else:  # 00nnnnnn: a short run of zeros.
            index += opcode + 1
        if index > _REGISTERS:
            return None
    return registers if index == _REGISTERS else None
