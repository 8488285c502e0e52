"""Griffe extension that gives the type stubs of the native module their docstrings.

The docstrings are defined in bindings/, so the documentation needs the built module.
"""

import re
from enum import Enum
from operator import attrgetter
from typing import Any

import griffe

from kvcluster import _core

PREFIX = f"{_core.__name__}."
SIGNATURE = re.compile(r"\A\w+\(.*\n")  # pybind11 starts a function's docstring with this line.


class NativeDocstrings(griffe.Extension):
    def on_object(self, *, obj: griffe.Object, **_: Any) -> None:
        if not obj.path.startswith(PREFIX):
            return
        try:
            native = attrgetter(obj.path.removeprefix(PREFIX))(_core)
        except AttributeError:  # Only the stub has this name.
            return
        # An enumerator inherits the docstring of its class. An empty docstring lists only its name.
        text = "" if isinstance(native, Enum) else SIGNATURE.sub("", native.__doc__ or "")
        obj.docstring = griffe.Docstring(text, parent=obj)
