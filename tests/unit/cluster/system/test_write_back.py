"""Writing a file's pages in slices ahead of its sync."""

import ctypes
import errno
from itertools import pairwise

import pytest

from trizone.cluster.system import write_back as module
from trizone.cluster.system.write_back import SLICES_MAX, write_back


@pytest.fixture
def file(tmp_path):
    with (tmp_path / "file").open("wb", buffering=0) as opened:
        opened.truncate(8 << 20)
        yield opened


def failing(code):
    def call(*_):
        ctypes.set_errno(code)
        return -1

    return call


@pytest.mark.skipif(module._sync_file_range is None, reason="only Linux has sync_file_range")
@pytest.mark.parametrize("size", [8 << 20, 5 << 30])
def test_the_kernel_accepts_a_bounded_number_of_adjacent_slices(file, monkeypatch, size):
    real, slices = module._sync_file_range, []

    def noted(descriptor, offset, length, flags):
        slices.append(range(offset.value, offset.value + length.value))
        assert real(descriptor, offset, length, flags) == 0

    monkeypatch.setattr(module, "_sync_file_range", noted)
    file.truncate(size)
    write_back(file.fileno(), 4096, size)
    assert 1 < len(slices) <= SLICES_MAX
    assert slices[0].start == 4096
    assert all(one.stop == following.start for one, following in pairwise(slices))
    assert slices[-1].stop == size


@pytest.mark.parametrize("code", [errno.EIO, errno.ENOSPC])
def test_a_missing_call_is_passed_over_but_a_disks_error_is_raised(file, monkeypatch, code):
    for missing in (None, failing(errno.ENOSYS)):
        monkeypatch.setattr(module, "_sync_file_range", missing)
        write_back(file.fileno(), 0, 4096)
    monkeypatch.setattr(module, "_sync_file_range", failing(code))
    with pytest.raises(OSError, match=f"Errno {code}"):
        write_back(file.fileno(), 0, 4096)
