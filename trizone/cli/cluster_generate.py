"""Runs `trizone cluster generate`, and says which folders must be copied."""

from pathlib import Path

from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.text_files import read_limited
from trizone.cluster.security.access import AUTO_ADMIN
from trizone.cluster.settings import NO_ARCHIVE
from trizone.errors import CommandError, explaining_os_errors
from trizone.operator_tools.servers.folder import ServersFolder
from trizone.operator_tools.servers.servers_file import ServersFile
from trizone.toolkit.terminal.progress import warn
from trizone.toolkit.terminal.tables import print_table


def generate(path: Path, directory: Path | None, decommissioned: list[str]) -> None:
    """Write the folders of the servers that the file at `path` lists. Raises CommandError."""
    with explaining_os_errors(f"{path} cannot be read"):
        file = ServersFile(str(path), read_limited(path))
    root = directory or path.with_suffix("")
    if root == path:
        raise CommandError(f"{path} has no suffix, such as .toml, so name the folder with --directory.")
    former, layout, changed = ServersFolder(root).generate(file, decommissioned)
    before, servers, rows = former.by_host(), layout.by_host(), []
    for host, processes in servers.items():
        state = "new" if host not in before else "changed" if root / "hosts" / host in changed else "unchanged"
        rows.append((host, processes[0].zone, ", ".join(each.instance for each in processes), state))
    print_table(("server", "zone", "processes", "folder"), rows)
    print()
    if any(each.parent != root for each in changed):
        print(f"Copy each new or changed folder in {root / 'hosts'} to its server, and run its install.sh there.")
    if others := [str(each) for each in changed if each.parent == root]:
        print(f"Install the files in {' and '.join(others)}.")
    for host in sorted(before.keys() - servers.keys()):
        print(f"{host} is no longer listed. Disable its units, and delete its /etc/trizone.")
    for moved in set(layout.of(AUTO_ADMIN)).difference(former.processes) if before else ():
        print(f"An auto-admin moves to {moved.host}. Stop the former one, and restart all processes one at a time.")
    if former.archive not in ("", NO_ARCHIVE, layout.archive):
        warn(f"warning: backups and recovery points stay behind in {former.archive}, unless you copy it first.")
    if not exists(root / "certs/ca-key.pem"):
        warn(f"warning: {root / 'certs/ca-key.pem'} is missing. New servers and renewals will need it.")
    if _needs_encrypting_volumes(file):
        print("Encryption begins only on volumes that hide the keys of items. See `trizone manual encryption`.")
    if not before:
        print(f"This is a new cluster. Keep {root} private, and back it up: it has the cluster's keys.")
    elif not changed:
        print("Nothing has changed since the last run. Installing a folder again does no harm.")


def _needs_encrypting_volumes(file: ServersFile) -> bool:
    """Return whether the file names a key service, and does not declare that the volumes are encrypted."""
    has_key_service = any(file.settings.get(name) for name in ("encryption_key_file", "kms_endpoint"))
    return has_key_service and not file.settings.get("volume_is_encrypted")
