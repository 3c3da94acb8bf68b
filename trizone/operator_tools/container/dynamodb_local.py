"""Starts the image in place of DynamoDB Local's: turns that command line into one of `trizone container`."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.image import IMITATES, IMITATES_SHARED, START_VARIABLE, is_image
from trizone.errors import CommandError
from trizone.operator_tools.container.java_command import USAGE, JavaCommand, read_java_command
from trizone.toolkit.terminal.text import printable

HOME = Path("/home/dynamodblocal")
"""The working directory of DynamoDB Local's image."""
WORKING_DIRECTORY = Path("/data")
"""The working directory of Trizone's image."""
OWN_USER_ID = 10001
DYNAMODB_LOCAL_USER_ID = 1000
FOLDER = "trizone"
SPARE_FOLDER = Path("/var/tmp/trizone")
"""The data directory if the requested one is not writable. It is lost with the container."""
ADVICE = "set `user:` to root or the folder's owner"
TARGET_ADVICE = "or for uid 1000 build the image with --target dynamodb-local"


def implied_command() -> list[str] | None:
    """Return the DynamoDB Local flags to assume for a container without a command, or None for an ordinary start.

    Flags are assumed if it has DynamoDB Local's working directory, or its user cannot write a data directory.
    A volume at or below /data means that the data should last, so it is an error if that cannot be written.
    """
    if Path.cwd() == HOME:
        return [] if _has_volume() else ["-inMemory"]
    can_keep_data = os.geteuid() == OWN_USER_ID or _is_writable(WORKING_DIRECTORY / "data")
    if Path.cwd() != WORKING_DIRECTORY or can_keep_data or _has_volume():
        return None
    return ["-inMemory"]


def container_arguments(words: Sequence[str]) -> list[str]:
    """Translate the arguments of `java` into Trizone's, and tell the user where the data is. Raises CommandError."""
    if not is_image():
        raise CommandError("Only the container image accepts DynamoDB Local's command; elsewhere run trizone up.")
    command = read_java_command(words)
    if command.shows == "version":
        return ["--version"]
    if command.shows:
        print(USAGE)
        sys.exit(0)
    data = None if command.in_memory else _data_directory(command)
    arguments = ["container", f"--port={command.port}", f"--data={data}" if data else "--ephemeral"]
    if command.origins:
        arguments.append(f"--set=page_origins={','.join(command.origins)}")
    _say(f"Trizone runs in place of DynamoDB Local, and ignored {', '.join(command.ignored) or 'nothing'}.")
    _say(f"The tables are in {data}." if data else "It runs with -inMemory: the tables are lost when it stops.")
    # Tell the cluster that it stands in for DynamoDB Local, and whether -sharedDb was given.
    os.environ[START_VARIABLE] = IMITATES_SHARED if command.shared else IMITATES
    return arguments


def awaited_lines(port: int) -> str:
    """Return the lines of DynamoDB Local's log that Testcontainers' modules and users' scripts wait for."""
    return (
        "\nFor tools that wait for the log of DynamoDB Local, which this is not:\n"
        f"Initializing DynamoDB Local with the following configuration:\nPort:\t{port}\n"
        "InMemory:\t-\nDbPath:\t-\nSharedDb:\ttrue\nshouldDelayTransientStatuses:\tfalse\nCorsParams:\t*\n"
    )


def _data_directory(command: JavaCommand) -> Path:
    """Choose the data directory, preferring a place on a volume so that the data outlasts the container.

    The first choice and the default is -dbPath, resolved as in DynamoDB Local's image. The others are under /data.
    The data goes into a subfolder, so that no other file is touched.
    """
    base = HOME if Path.cwd() == WORKING_DIRECTORY else Path.cwd()
    folder = base / command.db_path
    places = (folder, WORKING_DIRECTORY, WORKING_DIRECTORY / command.db_path, WORKING_DIRECTORY / "data")
    data = next(filter(is_on_volume, places), folder) / FOLDER
    if not _is_writable(data):
        problem = f"User {os.geteuid()} cannot write to {data}"
        advice = ADVICE if os.geteuid() == DYNAMODB_LOCAL_USER_ID else f"{ADVICE}, {TARGET_ADVICE}"
        if os.path.exists(data) or _has_volume() or not _is_writable(SPARE_FOLDER):
            raise CommandError(f"{problem}; {advice}.")
        _say(f"WARNING: {problem}, so THE TABLES ARE LOST when the container is removed; {advice}.")
        data = SPARE_FOLDER
    elif exists(SPARE_FOLDER) and not exists(data):  # an earlier start has put the tables there
        _say(f"WARNING: This container began without {data}, so THE TABLES ARE LOST when it is removed; replace it.")
        data = SPARE_FOLDER
    database_files = (file for place in (folder, data.parent) for file in place.glob("*.db"))
    if theirs := next(database_files, None):
        _say(
            f"{theirs} is DynamoDB Local's; Trizone neither reads nor changes it. To move its tables, start "
            "DynamoDB Local on it and run trizone table copy --from URL."
        )
    return data


def _nearest_existing(path: Path) -> Path:
    return next(each for each in (path, *path.parents) if os.path.exists(each))


def _is_writable(path: Path) -> bool:
    return os.access(_nearest_existing(path), os.W_OK | os.X_OK)


def is_on_volume(path: Path) -> bool:
    """Return whether the path is at or below a mount point other than the root."""
    path = Path(os.path.realpath(path))
    return any(map(os.path.ismount, (path, *path.parents[:-1]))) and path != path.parent


def _has_volume() -> bool:
    """Return whether a volume is mounted at or below /data."""
    return os.path.ismount(WORKING_DIRECTORY) or any(map(os.path.ismount, WORKING_DIRECTORY.rglob("*")))


def _say(line: str) -> None:
    print(printable(line), flush=True)
