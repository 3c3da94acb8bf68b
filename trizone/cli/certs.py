"""`trizone certs`: issues, lists and renews certificates for mutual TLS between processes, and for HTTPS."""

import argparse
import json
import sys
from pathlib import Path

from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.text_files import TextError, parse_toml, read_limited
from trizone.cluster.security.access import OPERATOR, ROLES
from trizone.cluster.security.expiry import AUTHORITY, shown_time
from trizone.errors import CommandError
from trizone.toolkit.local.certificate_folder import renew_certificates, stored_certificates
from trizone.toolkit.local.certificates import (
    Pair,
    keep_previous,
    new_authority,
    new_certificate,
    now,
    read_authority,
    write_pair,
)
from trizone.toolkit.terminal.arguments import Parser, folder_path, number_between
from trizone.toolkit.terminal.tables import print_table
from trizone.toolkit.terminal.text import printable


def define_certs(certs: Parser) -> None:
    """Define `trizone certs`."""
    authority = certs.add_subcommand("init", "create a certificate authority for a cluster", _authority)
    authority.add_argument(
        "--directory",
        type=folder_path,
        default=Path("certs"),
        metavar="DIR",
        help="write the authority's files to this folder (default: %(default)s)",
    )
    authority.add_argument(
        "--cluster-id",
        metavar="ID",
        help="create the authority for the cluster with this id (default: the id in --file)",
    )
    authority.add_argument(
        "--file",
        type=Path,
        metavar="FILE",
        help="read the cluster's id from this file of trizone cluster init (default: ./cluster.toml)",
    )
    authority.add_argument("--keep", action="store_true", help="do nothing if there is an authority already")
    issue = certs.add_subcommand("issue", "issue a certificate for a process, or for HTTPS at the router", _issue)
    issue.add_argument("role", choices=(*ROLES, "https"), metavar="ROLE", help="the owner's role (one of: %(choices)s)")
    issue.add_argument("name", nargs="?", help="the name of the files, and of the process in logs (default: the role)")
    issue.add_argument(
        "--directory",
        type=folder_path,
        default=Path("certs"),
        metavar="DIR",
        help="use the authority in this folder, and write the files there (default: %(default)s)",
    )
    issue.add_argument(
        "--host",
        action="append",
        default=[],
        metavar="NAME",
        help="add a name or address by which clients reach the router (repeatable; default: none)",
    )
    days = number_between(1, 3_650)
    issue.add_argument(
        "--days",
        type=days,
        default=365,
        metavar="N",
        help="make the certificate valid for this many days (default: %(default)s)",
    )
    issue.add_argument("--keep", action="store_true", help="do nothing if the certificate is there already")
    listing = certs.add_subcommand("list", "show the certificates in a folder, and when they expire", _list)
    listing.add_argument(
        "--directory",
        type=folder_path,
        default=Path("certs"),
        metavar="DIR",
        help="read this folder (default: %(default)s)",
    )
    listing.add_argument("--json", action="store_true", help="print the result as JSON")
    renew = certs.add_subcommand("renew", "extend certificates, which keep their names, roles, hosts and keys", _renew)
    renew.add_argument("names", nargs="*", metavar="NAME", help="a name that trizone certs list shows (default: all)")
    renew.add_argument(
        "--directory",
        type=folder_path,
        default=Path("certs"),
        metavar="DIR",
        help="use the authority in this folder, and replace the files there (default: %(default)s)",
    )
    renew.add_argument(
        "--days", type=days, metavar="N", help="make them valid for this many days (default: as many as before)"
    )


def _authority(arguments: argparse.Namespace) -> None:
    """Create the certificate authority, for `trizone certs init`."""
    directory: Path = arguments.directory
    if exists(directory / "ca.pem"):
        if arguments.keep:
            return
        raise CommandError(f"{directory} holds an authority already.")
    identity = arguments.cluster_id or _id_in(arguments.file or Path("cluster.toml"))
    _write(directory, "ca", new_authority(identity, now()))
    print(f"{directory}/ca.pem is written. Keep {directory}/ca-key.pem where no process of the cluster can read it.")


def _issue(arguments: argparse.Namespace) -> None:
    directory: Path = arguments.directory
    name = arguments.name or arguments.role
    if name in ("ca", "ca-key") or "/" in name or name.startswith("."):
        raise CommandError(f"{name!r} cannot be the name of a certificate.")
    if arguments.keep and exists(directory / f"{name}.pem"):
        return
    authority, identity = read_authority(directory)
    pair = new_certificate(authority, identity, arguments.role, name, arguments.host, now(), arguments.days)
    _write(directory, name, pair)
    what = "https_certificate and https_key" if arguments.role == "https" else "tls_certificate and tls_key"
    if arguments.role != OPERATOR:
        print(f"{directory}/{name}.pem and {name}-key.pem are written, for the settings {what}.")
    else:
        print(f"{directory}/{name}.pem and {name}-key.pem are written, for whoever runs trizone's commands.")


def _list(arguments: argparse.Namespace) -> None:
    stored, moment = stored_certificates(arguments.directory), now().timestamp()
    if arguments.json:
        listed = [
            {
                "name": each.name,
                "role": each.role,
                "hosts": each.hosts,
                "serial": each.lifetime.serial,
                "due": each.lifetime.due,
                "expires": each.lifetime.expires,
                "state": each.lifetime.state(moment),
            }
            for each in stored
        ]
        print(json.dumps(listed, indent=2))
        return
    rows = (
        (each.name, each.role, shown_time(each.lifetime.expires), each.lifetime.state(moment), ", ".join(each.hosts))
        for each in stored
    )
    print_table(("name", "role", "expires", "state", "hosts"), rows)


def _renew(arguments: argparse.Namespace) -> None:
    names = [name.removesuffix(".pem") for name in arguments.names]
    renewal = renew_certificates(arguments.directory, names, now(), arguments.days)
    for name in renewal.foreign:
        print(f"{printable(name)}.pem is from another authority, and is not renewed.", file=sys.stderr)
    for each in renewal.renewed:
        print(f"{printable(str(each.path))} is renewed until {shown_time(each.lifetime.expires)}.")
    if not renewal.renewed:
        print("There is nothing to renew.")
        return
    print("Copy the new files to the servers that use them, in any order. The keys stay, and nothing needs a restart.")
    if any(each.role == AUTHORITY for each in renewal.renewed):
        print("HTTPS clients and other regions that trust ca.pem need the new one before their copy expires.")


def _write(directory: Path, name: str, pair: Pair) -> None:
    """Write a certificate and its key, and say where the files that they replace are kept."""
    copies = keep_previous(directory, name)
    write_pair(directory, name, pair)
    for copy in copies:
        print(f"{copy.with_suffix('')} is replaced; the former file is kept as {copy.name}.", file=sys.stderr)


def _id_in(path: Path) -> str:
    """Return the cluster id in a settings file. Raises CommandError."""
    try:
        found = parse_toml(read_limited(path)).get("cluster_id")
    except OSError as error:
        raise CommandError(f"Cannot read {path} ({error.strerror}); name the cluster with --cluster-id.") from None
    except TextError as error:
        raise CommandError(f"{path} is not a TOML file: {error}.") from None
    if not isinstance(found, str):
        raise CommandError(f"{path} holds no cluster_id.")
    return found
