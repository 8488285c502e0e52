"""Runs `./dev demo` and `./dev test` in a new clone, without privileges, with Debian's Python."""

import os
import subprocess
import tempfile
from pathlib import Path

from tests.campaigns.portability.checkout import check_out
from tests.harness.commands import run

_SETTINGS = ("PIP_CERT", "PIP_INDEX_URL", "PIP_DEFAULT_TIMEOUT", "SSL_CERT_FILE")


def as_ordinary_user(pattern: str | None) -> None:
    """Requires the Debian packages of `./dev test`, because the user cannot install them."""
    # The user may be unable to enter the directories above the source tree.
    with tempfile.TemporaryDirectory() as home:
        clone = Path(home, "kvcluster")
        check_out(clone)
        run("chown", "--recursive", "nobody:nogroup", home)
        environment = {name: os.environ[name] for name in _SETTINGS if name in os.environ}
        environment |= {"HOME": home, "USER": "nobody", "LANG": "C.UTF-8", "PATH": "/usr/bin:/bin"}
        for command in (["demo"], ["test", *filter(None, [pattern])]):
            subprocess.run(
                ["./dev", *command],
                cwd=clone,
                env=environment,
                user="nobody",
                group="nogroup",
                extra_groups=[],
                check=True,
            )
