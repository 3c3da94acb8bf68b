"""A folder's key on a real volume: damage, copies, a full disk, and the kernel's quota."""

import errno
import shutil

import pytest

from tests.support.encrypting_volume import ext4_volume
from trizone.__main__ import main
from trizone.cluster.encryption.folder_encryption import FolderEncryption, FolderLockedError
from trizone.cluster.encryption.folder_keys import RECORD_BYTES
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.key_file import KeyFileService
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.folder_start import open_folder
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.files import replace_file
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.settings import Settings
from trizone.cluster.system import fscrypt
from trizone.cluster.system.fscrypt import FileState, file_state

pytestmark = pytest.mark.extended


@pytest.fixture
def volume(tmp_path):
    with ext4_volume(tmp_path, 16) as made:
        yield made


@pytest.fixture
def data(volume):
    (volume.path / "data").mkdir()
    return volume.path / "data"


@pytest.fixture
def service(key_file):
    return KeyFileService(Settings(cluster_id="any", encryption_key_file=str(key_file)), SystemRandom())


async def unlocked(data, service):
    """Return the folder's encryption, and the disk that belongs to it."""
    folder = FolderEncryption(disk := LocalDisk(), str(data), ["catalog"], service)
    await folder.unlock()
    return folder, disk


async def with_key(data, service, content=None):
    folder, disk = await unlocked(data, service)
    await folder.begin(SystemRandom(), InlineExecutor())
    if content:
        replace_file(disk, str(data), "catalog", content)
    return folder, disk


def key_files(data):
    return [path for path in data.glob("folder-keys/*") if path.is_file()]


def damage(path, offset):
    content = bytearray(path.read_bytes())
    content[offset] ^= 1
    path.write_bytes(content)


@pytest.mark.parametrize("offset", [40, RECORD_BYTES + 40])
async def test_one_damaged_record_of_the_key_is_repaired(volume, data, service, offset):
    await with_key(data, service, b"secret")
    (path,) = key_files(data)
    whole = path.read_bytes()
    damage(path, offset)
    volume.remount()
    folder, _ = await unlocked(data, service)
    folder.repair_key()
    assert ((data / "catalog").read_bytes(), path.read_bytes()) == (b"secret", whole)


async def test_a_lost_key_is_named_and_a_copy_saves_the_data_until_the_next_mount(volume, data, service):
    await with_key(data, service, b"secret")
    (path,) = key_files(data)
    damage(path, 40)
    damage(path, RECORD_BYTES + 40)
    with pytest.raises(FolderLockedError, match=rf"{path}, is missing or damaged.*cp -a"):
        await unlocked(data, service)
    shutil.copytree(data, copy := volume.path / "copy")
    volume.remount()
    with pytest.raises(FolderLockedError, match="start on an empty data directory"):
        await unlocked(data, service)
    shutil.rmtree(data / "folder-keys")
    with pytest.raises(FolderLockedError, match=r"catalog is encrypted, and .* lacks its key"):
        await unlocked(data, service)
    assert (await unlocked(copy, service))[0].state is FolderState.WAITING
    assert (copy / "catalog").read_bytes() == b"secret"


@pytest.mark.parametrize(("remounts", "remedy"), [(False, "cp -a"), (True, "an empty data directory")])
async def test_an_encrypted_folder_asks_for_the_key_service(volume, data, service, remounts, remedy):
    await with_key(data, service, b"secret")
    if remounts:
        volume.remount()
    with pytest.raises(FolderLockedError, match=f"set encryption_key_file or kms_endpoint.*{remedy}"):
        await unlocked(data, None)


async def test_another_key_file_is_noticed_while_a_copy_can_still_save_the_data(volume, data, service, key_file):
    await with_key(data, service, b"secret")
    key_file.unlink()
    assert main(["key", "create", "--file", str(key_file)]) == 0
    with pytest.raises(KeyUnreachableError, match=r"lacks the key.*cp -a"):
        await unlocked(data, service)
    shutil.copytree(data, copy := volume.path / "copy")
    volume.remount()
    await with_key(copy, service)
    assert (copy / "catalog").read_bytes() == b"secret"


@pytest.mark.parametrize("remounts", [False, True])
async def test_a_folder_whose_keys_come_back_from_a_copy_keeps_its_key(volume, data, service, remounts):
    await with_key(data, service, b"secret")
    shutil.copytree(data / "folder-keys", saved := volume.path / "saved")
    shutil.rmtree(data / "folder-keys")
    saved.rename(data / "folder-keys")
    if remounts:
        volume.remount()
    _, disk = await unlocked(data, service)
    replace_file(disk, str(data), "health", b"more")
    assert (len(key_files(data)), fscrypt.key_of(str(data / "health"))) == (1, fscrypt.key_of(str(data / "catalog")))


@pytest.mark.parametrize("step", ["its own check", "a new file"])
async def test_a_running_process_writes_its_deleted_key_again(volume, data, service, step):
    folder, disk = await with_key(data, service, b"secret")
    shutil.rmtree(data / "folder-keys")
    if step == "a new file":
        replace_file(disk, str(data), "health", b"more")
    else:
        folder.repair_key()
    volume.remount()
    await unlocked(data, service)
    assert (data / "catalog").read_bytes() == b"secret"


async def test_a_start_notices_deleted_keys_while_a_copy_can_still_save_the_data(data, service):
    await with_key(data, service, b"secret")
    shutil.rmtree(data / "folder-keys")
    with pytest.raises(FolderLockedError, match=r"is missing or damaged.*cp -a"):
        await unlocked(data, service)
    assert FolderEncryption(LocalDisk(), str(data), ["catalog"], None).has_encrypted_files()


async def test_an_emptied_folder_gets_no_key_back(data, service):
    folder, _ = await with_key(data, service, b"secret")
    shutil.rmtree(data / "folder-keys")
    (data / "catalog").unlink()
    folder.repair_key()
    assert not any(data.iterdir())


async def test_a_plain_draft_is_not_reused(data, service):
    (data / "catalog.new").write_bytes(b"left by a crash")
    await with_key(data, service, b"secret")
    assert file_state(str(data / "catalog")) is FileState.UNLOCKED


@pytest.mark.parametrize("call", ["origin", "open"])
async def test_a_rewrite_does_not_undo_a_replacement(data, service, call):
    (path := data / "catalog").write_bytes(b"old")
    folder, disk = await with_key(data, service)
    assert folder.plain_files() == [str(path)]
    original = getattr(disk, call)

    def replace_meanwhile(name):
        setattr(disk, call, original)
        found = original(name)
        replace_file(disk, str(data), "catalog", b"new")
        return found

    setattr(disk, call, replace_meanwhile)
    folder.rewrite(str(path))
    assert (path.read_bytes(), folder.plain_files()) == (b"new", [])
    assert sorted(each.name for each in data.iterdir()) == ["catalog", "folder-keys"]


async def test_a_full_disk_delays_the_key_and_the_rewrite_and_loses_nothing(volume, data, service):
    (path := data / "catalog").write_bytes(content := 100_000 * b"x")
    folder, _ = await unlocked(data, service)
    filler = volume.fill()
    with pytest.raises(OSError, check=lambda error: error.errno == errno.ENOSPC):
        await folder.begin(SystemRandom(), InlineExecutor())
    filler.unlink()
    await folder.begin(SystemRandom(), InlineExecutor())
    filler = volume.fill()
    with pytest.raises(OSError, check=lambda error: error.errno == errno.ENOSPC):
        folder.rewrite(str(path))
    filler.unlink()
    folder.rewrite(str(path))
    volume.remount()
    await unlocked(data, service)
    assert (file_state(str(path)), path.read_bytes()) == (FileState.UNLOCKED, content)


@pytest.mark.parametrize(("used", "state"), [(0.1, FileState.UNLOCKED), (0.6, FileState.LOCKED)])
async def test_a_stop_locks_the_folder_only_if_keys_are_scarce(data, service, monkeypatch, used, state):
    folder, _ = await with_key(data, service, b"secret")
    monkeypatch.setattr(fscrypt, "used_key_quota", lambda: used)
    folder.lock_if_keys_are_scarce()
    assert file_state(str(data / "catalog")) is state


@pytest.mark.parametrize("call", ["wrap", "unwrap"])
async def test_a_new_process_that_may_not_use_the_default_key_starts_without_one(data, service, monkeypatch, call):
    async def deny(*_):
        raise KeyRefusedError("AccessDeniedException", "No.")

    monkeypatch.setattr(service, call, deny)
    folder = FolderEncryption(LocalDisk(), str(data), [], service)
    await open_folder(folder, "127.0.0.1:0", pytest.fail, is_new=True)
    assert (folder.state, list(data.iterdir())) == (FolderState.WAITING, [])


async def test_a_folder_that_its_owner_encrypts_needs_no_key(data, service):
    fscrypt.set_policy(str(data), fscrypt.add_key(str(data), SystemRandom().bytes(fscrypt.KEY_BYTES)))
    folder, _ = await unlocked(data, service)
    assert (folder.state, folder.has_key) == (FolderState.ENCRYPTED, False)
