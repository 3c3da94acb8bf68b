"""Atomic replacement of small files: a crash leaves either the old or the new content."""

from contextlib import closing

from trizone.cluster.runtime.disk import Disk


def read_file(disk: Disk, path: str) -> bytes | None:
    """The file's content, or None when there is no such file."""
    if not disk.exists(path):
        return None
    with closing(disk.open(path)) as file:
        return file.read_at(0, file.size())


def replace_file(disk: Disk, folder: str, name: str, content: bytes) -> None:
    """Durably make `content` the content of `folder/name`. Blocks. Raises OSError; then the old content stays."""
    temporary = f"{folder}/{name}.new"
    with closing(disk.open(temporary, create=True)) as file:
        file.truncate(0)
        file.write_at(0, content)
        file.sync()
    disk.rename(temporary, f"{folder}/{name}")
    disk.sync_directory(folder)
