"""`trizone user`: users of a running cluster, their access keys and policies."""

import argparse
import json
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from trizone.cli.first_region import region_for_action
from trizone.cluster.runtime.text_files import TextError, decode_text, read_limited
from trizone.dynamo.access.condition_keys import check_new_denies
from trizone.dynamo.access.user import (
    User,
    check_user,
    with_key,
    with_key_disabled,
    with_policy,
    without_key,
    without_policy,
)
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.toolkit.client import client_for, connect
from trizone.toolkit.client.target import add_target, target_options
from trizone.toolkit.terminal.arguments import Parser, positive_number
from trizone.toolkit.terminal.text import command_line

if TYPE_CHECKING:
    from trizone.toolkit.client.users import NewKey, UsersClient

_HOURS = positive_number(36)
_ARGUMENT_HELP = {"name": "the user's name", "id": "the access key's id", "policy": "the policy's name"}


def define_user(user: Parser) -> None:
    """Define `trizone user`."""

    def command(group: Parser, name: str, run: Callable[[argparse.Namespace], None], text: str, *names: str) -> Parser:
        made = group.add_subcommand(name, text, run)
        add_target(made, config="a router's settings")
        made.add_argument(
            "--key-file",
            type=Path,
            metavar="FILE",
            help="encrypt secrets with the key in this file (default: the cluster's)",
        )
        made.add_argument("--json", action="store_true", help="print the result as JSON")
        for argument in names:
            made.add_argument(argument, metavar=argument.upper(), help=_ARGUMENT_HELP[argument])
        return made

    create = command(user, "create", _create, "create a user, with an access key that is shown once", "name")
    create.add_argument("--admin", action="store_true", help="allow the user to do everything")
    create.add_argument("--no-key", action="store_true", help="create no access key")
    command(user, "list", _list, "show users, access keys and names of policies")
    command(user, "delete", _delete, "delete a user", "name")
    session = command(user, "session", _session, "create temporary credentials for a user", "name")
    session.add_argument(
        "--hours",
        type=_HOURS,
        default=1.0,
        metavar="N",
        help="make the credentials valid for this many hours (default: %(default)g)",
    )

    keys = user.add_subcommand("key", "manage a user's access keys", None)
    command(keys, "create", _key_create, "create another access key, which is shown once", "name")
    command(keys, "disable", _key_switch, "refuse an access key until it is enabled again", "name", "id")
    command(keys, "enable", _key_switch, "accept a disabled access key again", "name", "id")
    command(keys, "delete", _key_delete, "delete an access key", "name", "id")

    policies = user.add_subcommand("policy", "manage the policies that say what a user may do", None)
    put = command(policies, "put", _policy_put, "give a user a policy, or change it", "name", "policy")
    put.add_argument("file", metavar="FILE", help="the policy's JSON document, or - for standard input")
    command(policies, "show", _policy_show, "print a policy's document", "name", "policy")
    command(policies, "delete", _policy_delete, "take a policy away", "name", "policy")


# --- users ---


def _create(arguments: argparse.Namespace) -> None:
    shown = kept = None  # the key as it is shown to the user, and as it is stored
    if not arguments.no_key:
        shown, kept = _users(arguments).new_key()
    user = User(arguments.name, round(time.time(), 3), arguments.admin, (kept,) if kept else ())
    try:
        check_user(user)
    except ApiError as error:
        raise CommandError(f"{error.message}.") from None
    _users(arguments).create(user)
    _show_key(arguments, shown)


def _list(arguments: argparse.Namespace) -> None:
    shown = [_shown(user) for user in _users(arguments).all().values()]
    if arguments.json:
        print(json.dumps(shown, indent=2))
        return
    for user in shown:
        print(f"{user['name']}{'  (admin)' if user['admin'] else ''}")
        for key in user["keys"]:
            print(f"    key     {key['id']}{'  disabled' if key['disabled'] else ''}")
        for name in user["policies"]:
            print(f"    policy  {name}")
    if not shown:
        command = command_line("user", "create", "root", "--admin", *target_options(arguments))
        print(f"There is no user yet. To create one who may do everything: {command}")


def _shown(user: User) -> dict[str, Any]:
    """Describe a user without anything secret."""
    keys = [{"id": key.id, "created": _moment(key.created), "disabled": key.disabled} for key in user.keys]
    return {
        "name": user.name,
        "admin": user.admin,
        "created": _moment(user.created),
        "keys": keys,
        "policies": sorted(user.policies),
    }


def _delete(arguments: argparse.Namespace) -> None:
    _users(arguments).delete(arguments.name)


def _session(arguments: argparse.Namespace) -> None:
    _show_key(arguments, _users(arguments).new_session(arguments.name, max(1, int(arguments.hours * 3600))))


# --- keys and policies ---


def _key_create(arguments: argparse.Namespace) -> None:
    shown, kept = _users(arguments).new_key()
    _users(arguments).change(arguments.name, lambda user: with_key(user, kept))
    _show_key(arguments, shown)


def _key_switch(arguments: argparse.Namespace) -> None:
    is_disabled = arguments.action == "disable"
    _users(arguments).change(arguments.name, lambda user: with_key_disabled(user, arguments.id, is_disabled))


def _key_delete(arguments: argparse.Namespace) -> None:
    _users(arguments).change(arguments.name, lambda user: without_key(user, arguments.id))


def _policy_delete(arguments: argparse.Namespace) -> None:
    _users(arguments).change(arguments.name, lambda user: without_policy(user, arguments.policy))


def _policy_put(arguments: argparse.Namespace) -> None:
    from trizone.router.introspection import policy_warnings

    document = read_policy(arguments.file)
    settings = client_for(arguments).router_settings

    def change(user: User) -> User:
        if settings.auth == "enforce":
            check_new_denies(document, user.policies.get(arguments.policy, ""))
        return with_policy(user, arguments.policy, document)

    _users(arguments).change(arguments.name, change)
    for warning in policy_warnings(document, settings.account_id, {settings.region, *settings.regions}):
        print(f"Warning: {warning}", file=sys.stderr)


def read_policy(file: str) -> str:
    """Return the JSON text in a file, or on standard input for "-". Raises CommandError."""
    try:
        document = decode_text(read_limited(sys.stdin.buffer if file == "-" else file))
        json.loads(document)
    except OSError as error:
        raise CommandError(f"The policy {file} cannot be read: {error.strerror}.") from None
    except TextError as error:
        raise CommandError(f"The policy {file} cannot be read: {error}.") from None
    except (ValueError, RecursionError) as error:
        raise CommandError(f"The policy {file} is not JSON: {error}.", code=1) from None
    return document


def _policy_show(arguments: argparse.Namespace) -> None:
    user = _users(arguments).all().get(arguments.name)
    if user is None or arguments.policy not in user.policies:
        raise CommandError(f"The user {arguments.name} has no policy {arguments.policy}.", code=1)
    print(user.policies[arguments.policy])


# --- parts ---


def _users(arguments: argparse.Namespace) -> UsersClient:
    return connect(region_for_action(arguments)).users(arguments.key_file)


def _show_key(arguments: argparse.Namespace, key: NewKey | None) -> None:
    """Print the key to standard output only."""
    if arguments.json:
        shown = {"user": arguments.name}
        if key is not None:
            shown |= {"access_key": key.access_key, "secret": key.secret}
            if key.token:
                shown |= {"session_token": key.token, "expires": _moment(key.expires)}
        print(json.dumps(shown, indent=2))
    elif key is not None:
        print(f"AWS_ACCESS_KEY_ID={key.access_key}\nAWS_SECRET_ACCESS_KEY={key.secret}")
        if key.token:
            print(f"AWS_SESSION_TOKEN={key.token}\n# good until {_moment(key.expires)}")
        else:
            print("# The secret is shown this once.", file=sys.stderr)


def _moment(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
