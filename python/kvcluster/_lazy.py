"""Lazy re-exports for `__init__` modules."""

import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec


def lazy_exports(
    package: str, exports: Mapping[str, Sequence[str]]
) -> tuple[Callable[[str], object], Callable[[], list[str]]]:
    """Returns a module's `__getattr__`, which imports names on first use, and its `__dir__`.

    `exports` maps each module to the names taken from it. Assign the result in the `else` branch
    of `if TYPE_CHECKING`, because type checkers accept any name once they see a `__getattr__`.
    """

    def get(name: str) -> object:
        for module, names in exports.items():
            if name in names:
                if find_spec(".".join(module.split(".")[:2])) is None:
                    raise ImportError(
                        f"{package}.{name} is missing, because only the client is installed. "
                        "To install everything, run `pip install .` at the top of the source tree."
                    )
                return getattr(import_module(module), name)
        if f"{package}.{name}" in exports:
            return import_module(f"{package}.{name}")
        raise AttributeError(f"module {package!r} has no attribute {name!r}")

    def list_names() -> list[str]:
        available: set[str] = set()
        for module, names in exports.items():
            # `help` reads every listed name, so omit those that a partial installation lacks.
            with suppress(ImportError):
                import_module(module)
                available.update(names)
        return sorted(available.union(vars(sys.modules[package])))

    return get, list_names
