"""The actions of the console's dialogs, each of which is one API request or one operator's command.

The console carries an action out, and from the same object shows code that does the same, for the user to copy.
"""

from dataclasses import dataclass
from typing import Any

from trizone.cluster.clients.commands import AdminCommand
from trizone.cluster.faults.messages import ClearFaults
from trizone.cluster.faults.model import Fault
from trizone.dynamo.definition.spec import TableSpec

type Json = dict[str, Any]


@dataclass(frozen=True)
class ApiAction:
    """A request of the DynamoDB API.

    `result` is the table's definition after the request, to be shown as CloudFormation and Terraform. It is None if
    those cannot express the action.
    """

    operation: str
    request: Json
    result: TableSpec | None = None


@dataclass(frozen=True)
class CreateClusterBackup:
    """A request to back up all tables and settings. With an empty name, it is named after the date and time."""

    name: str


@dataclass(frozen=True)
class DeleteClusterBackup:
    """A request to delete a cluster backup, with the backups of all its tables.

    If `written`, its Unix time, is given, a later backup that has taken the name is not deleted.
    """

    name: str
    written: float | None = None


@dataclass(frozen=True)
class CommandAction:
    """An operator's `request`, and the `words` of the `trizone` command that does the same, which are only shown."""

    words: tuple[str, ...]
    request: Fault | ClearFaults | AdminCommand[Any] | CreateClusterBackup | DeleteClusterBackup


type Action = ApiAction | CommandAction


@dataclass(frozen=True)
class ClientOptions:
    """How copied code connects. If `signed`, it uses the user's AWS configuration, and otherwise placeholders."""

    endpoint: str
    region: str
    signed: bool = False
    ca_bundle: str = ""
