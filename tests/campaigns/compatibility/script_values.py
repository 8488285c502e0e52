"""Generates Lua expressions, as source text, for the comparison of scripts."""

from __future__ import annotations

import math
from collections.abc import Callable
from random import Random

Generator = Callable[[Random], str]


def one_of(*choices: str | Generator) -> Generator:
    def generate(rng: Random) -> str:
        choice = rng.choice(choices)
        return choice if isinstance(choice, str) else choice(rng)

    return generate


def quoted(text: str) -> str:
    """Returns a Lua literal. Each character stands for one byte."""
    plain = (c if " " <= c <= "~" and c not in "'\\" else f"\\{ord(c):03}" for c in text)
    return f"'{''.join(plain)}'"


def words(*choices: str) -> Generator:
    return one_of(*map(quoted, choices))


def text_of(*pieces: str, most: int = 6) -> Generator:
    return lambda rng: quoted("".join(rng.choices(pieces, k=rng.randint(0, most))))


def filled(template: str, *parts: Generator) -> Generator:
    """Replaces each `$` in the template by a generated part."""

    def generate(rng: Random) -> str:
        first, *rest = template.split("$")
        return first + "".join(part(rng) + text for part, text in zip(parts, rest, strict=True))

    return generate


def several(item: Generator, most: int = 4) -> Generator:
    return lambda rng: ", ".join(item(rng) for _ in range(rng.randint(1, most)))


def small(rng: Random) -> str:
    return str(rng.randint(-3, 9))


def _near_power_of_two(rng: Random) -> str:
    exponent = rng.choice([7, 8, 15, 16, 31, 32, 33, 51, 52, 53, 62, 63, 64, rng.randint(0, 90)])
    return f"{rng.choice(['', '-'])}2^{exponent} + {rng.choice([-1, 0, 0, 0.5, 1, 2, 4096])}"


def _decimal(rng: Random) -> str:
    digits = rng.randrange(10 ** rng.randint(1, 17))
    return f"{rng.choice(['', '-'])}{digits}e{rng.randint(-22, 12)}"


def any_double(rng: Random) -> str:
    """Returns a finite number of any magnitude. Powers of two have uneven rounding intervals."""
    mantissa = rng.choice([2**52, rng.getrandbits(53), rng.getrandbits(53)])
    return repr(math.ldexp(mantissa, rng.randint(-1126, 971)))


fraction = one_of("0.5", "-0.5", "1.5", "2.5", "-1.5", "2.999", "1e-7", "5e-324")
# tonumber() keeps Lua from merging the constants 0 and -0.
extreme = one_of("1/0", "-1/0", "0/0", "1e300", "-1e300", "tonumber('-0')")
number = one_of(small, fraction, extreme, _near_power_of_two, _near_power_of_two, _decimal)
# As a C int, each of these is small. Redis would work for minutes on a count near 2^31.
count = one_of(small, small, fraction, extreme, "2^32 + 2", "-2^32 + 1", "2^53", "2^63", "'2'")
text = text_of(*'aabbcA1 -.%()\0\r\n"\\/\x7f\xe4', "nan", "12", "x" * 30)
not_a_number = one_of(
    *("nil", "false", "true", "{}", "{1, 2}", "cjson.null", "type", "function() end"),
    words("", "a", "2", " 3 ", "0x10", "1e1", "1.5", "nan"),
)
scalar = one_of(number, number, text, text, "true", "false", "nil", "cjson.null")
_odd = one_of(not_a_number, number)
_key = one_of(small, small, words("a", "b", "", "nan", "1", "\0"), "1.5", "12", "30", "true")


def value(rng: Random, depth: int = 2) -> str:
    """Returns a scalar or a table."""
    if depth == 0 or rng.random() < 0.4:
        return scalar(rng)
    items = [
        value(rng, depth - 1) for _ in range(rng.choice([0, 0, 1, 2, 3, 17 if depth == 1 else 4]))
    ]
    if rng.random() < 0.4:
        items.append(f"[{_key(rng)}] = {value(rng, depth - 1)}")
    return f"{{{', '.join(items)}}}"


def arguments(*usual: Generator, odd: Generator = _odd) -> Generator:
    """Generates an argument list. Some arguments are missing, surplus, or replaced by `odd`."""

    def generate(rng: Random) -> str:
        chosen = [(odd if rng.random() < 0.12 else each)(rng) for each in usual]
        if rng.random() < 0.25:
            chosen = [*chosen, odd(rng)][: rng.randint(0, len(usual) + 1)]
        return ", ".join(chosen)

    return generate
