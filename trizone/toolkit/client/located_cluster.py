"""Reads what this machine's files say about a cluster: its settings, and the processes of `trizone up`.

A cluster's *target* is the data directory of `trizone up`, the settings files of a process, or an endpoint. Only the
first two have such files. Nothing here calls a process.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Self

from trizone.cluster.configuration import read_closest_settings
from trizone.cluster.net.advertise import reachable
from trizone.cluster.security.secrets import SecretError
from trizone.cluster.settings import (
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    Settings,
    SettingsError,
    StorageNodeSettings,
)
from trizone.errors import CommandError, SetupError, UnreachableError
from trizone.toolkit.client.target import Endpoint, SettingsFiles, Target, needs_settings, parse_endpoint
from trizone.toolkit.local.data_directory import DataDirectory, ProcessRecord, RunFile, clusters_in, running_cluster

if TYPE_CHECKING:
    from trizone.cluster.security.credentials import KnownKey

KINDS: tuple[type[Settings], ...] = (RouterSettings, StorageNodeSettings, AutoAdminSettings, ReplicatorSettings)


class LocatedCluster:
    """One cluster, as its files describe it. Its methods and properties raise ClientError.

    `variables` override the environment's AWS variables.
    """

    def __init__(self, target: Target, variables: Mapping[str, str]) -> None:
        self._single_process = _single_process_in(target)
        self.target = self._single_process or target
        self.variables = variables

    def regions(self) -> list[Self]:
        """Return this cluster, or each running region in the data directory of `trizone up --regions`."""
        if not isinstance(self.target, Path):
            return [self]
        with as_client_errors():
            clusters = clusters_in(self.target)
            running = [each for each in clusters if each.in_use()]
        return [type(self)(each.path, self.variables) for each in running or clusters]

    @cached_property
    def settings(self) -> Settings:
        """The settings of one of the processes. An endpoint has none."""
        if not isinstance(self.target, SettingsFiles):
            return self.router_settings
        try:
            return settings_in(self.target.paths, KINDS)
        except SetupError:
            with suppress(SetupError):  # another service's variable in the environment may have decided the kind
                return self.router_settings
            raise

    @cached_property
    def router_settings(self) -> RouterSettings:
        """A router's settings, which commands on users and backups need for the key file and the archive."""
        if self._single_process:
            raise SetupError("This command does not work on trizone up --single-process; use --ephemeral.")
        if isinstance(self.target, Endpoint):
            raise needs_settings(
                self.target, "name its data directory with --data, or a router's settings with --config"
            )
        if isinstance(self.target, SettingsFiles):
            return settings_in(self.target.paths, [RouterSettings])
        with as_client_errors():
            return settings_in([str(running_cluster(self.target).config / "router-1.toml")], [RouterSettings], {})

    def launched_processes(self) -> Sequence[ProcessRecord]:
        """Return the processes of `trizone up`, without calling any. Other targets have none."""
        run = self.run_file()
        return run.processes if run else ()

    def run_file(self) -> RunFile | None:
        """Return the list of processes that `trizone up` has written, or None unless the target is a data directory."""
        if not isinstance(self.target, Path):
            return None
        with as_client_errors():
            if (run := running_cluster(self.target).run_file()) is None:
                raise UnreachableError(f"The cluster in {DataDirectory(self.target)} is not running.")
        return run


def process_addresses(settings: Settings, launched: Sequence[ProcessRecord]) -> tuple[Sequence[str], Sequence[str]]:
    """Return the addresses of the auto-admins and storage nodes that `trizone up` or the settings name."""
    if launched:
        admins = [each.address for each in launched if each.role == "autoadmin"]
        return admins, [each.address for each in launched if each.role == "storagenode"]
    if isinstance(settings, AutoAdminSettings):
        return sorted((reachable(settings.listen), *settings.others)), ()
    if isinstance(settings, StorageNodeSettings):
        return settings.auto_admins, (reachable(settings.listen, settings.advertise),)
    assert isinstance(settings, RouterSettings | ReplicatorSettings)
    if not settings.auto_admins and not settings.seeds:
        raise SetupError("These settings name no auto_admins; add the file of one process with another --config.")
    return settings.auto_admins, settings.seeds


def file_keys(settings: Settings) -> list[KnownKey]:
    """Return the access keys in a router's credentials file, if this process may read it."""
    if isinstance(settings, RouterSettings) and settings.credentials_file:
        from trizone.cluster.security.credentials_file import read_credentials

        with suppress(SecretError):
            return read_credentials(settings.credentials_file)
    return []


def url_prefix(settings: Settings) -> str:
    """Return the prefix of the routers' URLs, or "" if it is unknown: only a router's settings tell it."""
    if not isinstance(settings, RouterSettings):
        return ""
    return "https://" if settings.https_certificate else "http://"


def settings_in[Kind: Settings](
    paths: Sequence[str], kinds: Sequence[type[Kind]], variables: Mapping[str, str] | None = None
) -> Kind:
    """Read settings files, as the one of `kinds` that fits them best. Raises SetupError.

    `variables`, or the environment if they are None, also supply settings.
    """
    with as_client_errors():
        return read_closest_settings(kinds, paths, os.environ if variables is None else variables)


@contextmanager
def as_client_errors() -> Iterator[None]:
    """Turn the errors of settings and data directories into ClientErrors."""
    try:
        yield
    except SettingsError as error:
        raise SetupError(str(error)) from None
    except CommandError as error:
        if error.code == 1:  # the exit code of a failure at run time, such as a stopped cluster
            raise UnreachableError(str(error)) from None
        raise SetupError(str(error)) from None


def _single_process_in(target: Target) -> Endpoint | None:
    """Return the endpoint if a test server runs in this directory: its services have no ports of their own."""
    if not isinstance(target, Path):
        return None
    directory = DataDirectory(target)
    with suppress(CommandError):
        run = directory.run_file()
        if run and run.is_single_process and directory.in_use():
            return parse_endpoint(run.endpoint)
    return None
