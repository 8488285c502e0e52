"""The size of the parts in which a backup is uploaded."""

from pathlib import Path
from unittest.mock import patch

from fsspec.implementations.memory import MemoryFileSystem

from kvcluster.admin.storage import writing

S3_MAX_PARTS = 10_000


def test_a_backup_of_500_gb_fits_in_one_object(tmp_path: Path) -> None:
    with patch.object(MemoryFileSystem, "open") as opened, writing(f"memory://{tmp_path}/backup"):
        assert opened.call_args.kwargs["block_size"] * S3_MAX_PARTS >= 500 * 10**9
