"""Makes a Python process look like one on macOS. Put this folder on PYTHONPATH, and its children do so too.

LIKE_MACOS_SYNCS names a file that gets the inode of each F_FULLFSYNC. LIKE_MACOS_BOOT is the id of the boot.
"""

import builtins
import ctypes
import errno
import fcntl
import io
import os
import resource
import socket
import sys
import threading
import time
import weakref

F_PREALLOCATE, F_FULLFSYNC = 42, 51
SOCKET_PATH_BYTES, OPEN_FILES_AT_FIRST, OPEN_MAX = 104, 256, 10_240
HIDDEN = ("/proc/", "/sys/", "/dev/shm/")
LINUX_ONLY = {
    os: "fdatasync posix_fallocate posix_fadvise pipe2 sched_getaffinity sched_setaffinity waitid pidfd_open eventfd "
    "memfd_create splice copy_file_range O_DIRECT O_TMPFILE O_PATH",
    socket: "SO_PEERCRED SO_PASSCRED TCP_CORK TCP_QUICKACK TCP_KEEPIDLE TCP_USER_TIMEOUT SOCK_CLOEXEC SOCK_NONBLOCK",
    fcntl: "F_SETPIPE_SZ F_GETPIPE_SZ",
    time: "CLOCK_BOOTTIME",
    resource: "prlimit",
}
bound = weakref.WeakSet()


def refuse(code):
    raise OSError(code, os.strerror(code))


def hiding(call):
    def hidden(path=".", *arguments, **options):
        if isinstance(path, str | bytes | os.PathLike) and f"{os.fsdecode(path)}/".startswith(HIDDEN):
            return False if call.__name__ == "access" else refuse(errno.ENOENT)
        return call(path, *arguments, **options)

    return staticmethod(hidden)  # like a built-in function, it must not become a method of a class that stores it


def control(descriptor, command, argument=0, real=fcntl.fcntl):
    if command == F_PREALLOCATE:
        return argument
    if command != F_FULLFSYNC:
        return real(descriptor, command, argument)
    if record := os.environ.get("LIKE_MACOS_SYNCS"):
        with open(record, "a") as file:
            print(os.fstat(descriptor).st_ino, file=file)
    return os.fsync(descriptor)


def sysctlbyname(name, value, *_):
    value.value = os.environ.get("LIKE_MACOS_BOOT", "first boot").encode()
    return 0 if name == b"kern.bootsessionuuid" and value.value else -1


class Library(ctypes.CDLL):
    def __getattr__(self, name):
        if name in ("prctl", "mallopt", "malloc_trim", "sync_file_range"):
            raise AttributeError(name)
        return sysctlbyname if name == "sysctlbyname" else super().__getattr__(name)


def check_unix_address(connection, address):
    if connection.family == socket.AF_UNIX:
        if os.fsencode(address)[:1] in (b"", b"\0"):
            refuse(errno.ENOENT)
        if len(os.fsencode(address)) >= SOCKET_PATH_BYTES:
            raise OSError("AF_UNIX path too long")


def bind(connection, address, real=socket.socket.bind):
    """Within one process, BSD's rule: only SO_REUSEPORT lets two sockets have the same address."""
    check_unix_address(connection, address)
    if connection.family == socket.AF_INET and connection.type == socket.SOCK_STREAM:
        for other in list(bound):
            taken = other.fileno() >= 0 and other.getsockname() == address
            if taken and not all(
                each.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT) for each in (connection, other)
            ):
                refuse(errno.EADDRINUSE)
        bound.add(connection)
    real(connection, address)


def connect(connection, address, real=socket.socket.connect):
    check_unix_address(connection, address)
    real(connection, address)


def fork(real=os.fork):
    assert threading.active_count() == 1, "macOS aborts the child of a process with threads"
    return real()


def get_limit(kind, real=resource.getrlimit):
    return (real(kind)[0], sys.maxsize) if kind == resource.RLIMIT_NOFILE else real(kind)


def set_limit(kind, limits, real=resource.setrlimit, hard=resource.getrlimit(resource.RLIMIT_NOFILE)[1]):  # noqa: B008
    if kind == resource.RLIMIT_NOFILE and limits[0] > OPEN_MAX:
        raise ValueError("current limit exceeds maximum limit")
    real(kind, (min(limits[0], hard), hard) if kind == resource.RLIMIT_NOFILE else limits)


def disguise():
    import sysconfig

    sysconfig.get_config_vars()  # its file is named after the real platform
    sys.modules["_scproxy"] = proxies = type(sys)("_scproxy")  # what urllib imports on macOS
    proxies._get_proxies, proxies._get_proxy_settings = dict, lambda: {"exclude_simple": False}
    sys.platform = "darwin"
    for module, names in LINUX_ONLY.items():
        for name in names.split():
            vars(module).pop(name, None)
    os.process_cpu_count = os.cpu_count  # from Python 3.13 on, Linux's version calls sched_getaffinity
    for name in ("open", "stat", "lstat", "listdir", "scandir", "readlink", "access", "statvfs"):
        setattr(os, name, hiding(getattr(os, name)))
    builtins.open = io.open = hiding(io.open)
    fcntl.fcntl, fcntl.F_FULLFSYNC = control, F_FULLFSYNC
    ctypes.CDLL, os.fork = Library, fork
    socket.socket.bind, socket.socket.connect = bind, connect
    resource.getrlimit, resource.setrlimit = get_limit, set_limit
    set_limit(resource.RLIMIT_NOFILE, (OPEN_FILES_AT_FIRST, None))


if __name__ == "sitecustomize":
    disguise()
