"""Gives a node its own ext4 file system on a loop device. Needs root, or sudo."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from bench.models import compiled
from tests.harness import BUILD
from tests.harness.commands import run

# The baseline of a gp3 volume on AWS.
CLOUD_LATENCY_MS, CLOUD_REQUESTS_PER_SECOND, CLOUD_MB_PER_SECOND = 1, 3000, 125

_AS_ROOT = () if os.geteuid() == 0 else ("sudo",)
_BYTES = 4 << 30


@contextmanager
def _mounted(device: Path | str, directory: Path, *options: str) -> Iterator[Path]:
    features = f"lazy_itable_init=0,lazy_journal_init=0,root_owner={os.getuid()}:{os.getgid()}"
    run(*_AS_ROOT, "/sbin/mkfs.ext4", "-q", "-b", 4096, "-N", 2048, "-E", features, device)
    run(*_AS_ROOT, "mount", *options, device, directory)
    try:
        yield directory
    finally:
        run(*_AS_ROOT, "umount", "--lazy", directory)


def _empty_image(directory: Path) -> Path:
    directory.mkdir(parents=True)
    (image := directory.with_suffix(".img")).touch()
    return image


@contextmanager
def new_volume(directory: Path) -> Iterator[Path]:
    """Mounts a new file system, so that its device counts the journal and no other writer."""
    image = _empty_image(directory)
    os.truncate(image, _BYTES)
    with _mounted(image, directory, "-o", "loop"):
        yield directory


@contextmanager
def new_cloud_volume(directory: Path) -> Iterator[Path]:
    """Mounts a new file system on the model of cloud_disk.cpp."""
    image = _empty_image(directory)
    limits = CLOUD_LATENCY_MS * 1000, CLOUD_REQUESTS_PER_SECOND, CLOUD_MB_PER_SECOND * 10**6
    losetup = *_AS_ROOT, "/sbin/losetup"
    with ExitStack() as stack:
        run(*_AS_ROOT, compiled("cloud_disk", BUILD, "-lfuse3"), image, _BYTES, *limits)
        stack.callback(run, *_AS_ROOT, "umount", "--lazy", image)
        device = run(
            *losetup, "--direct-io=on", "--sector-size=4096", "-f", "--show", image
        ).strip()
        stack.callback(run, *losetup, "--detach", device)
        yield stack.enter_context(_mounted(device, directory))
