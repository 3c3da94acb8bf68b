"""The repository's files, and its Python sources as syntax trees."""

import ast
import os
import re
import subprocess
from collections.abc import Iterator
from fnmatch import translate
from functools import cache
from pathlib import Path

from tests.support.programs import problem

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("router", "storagenode", "autoadmin", "trizone")
"""The top-level folders of the source."""
GENERATED = "trizone/cluster/wire/"
HAS_GIT = (ROOT / ".git").exists() and not problem("git")


@cache
def repository_files() -> tuple[str, ...]:
    """Paths of all files that are, or are about to be, under version control. A source archive needs no git."""
    command = ["git", "-c", "safe.directory=*", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listed = subprocess.check_output(command, cwd=ROOT, text=True).split("\0") if HAS_GIT else unignored_files(ROOT)
    return tuple(sorted({path for path in listed if (ROOT / path).is_file()}))


def unignored_files(root: Path) -> Iterator[str]:
    """Yield the files below `root` that its .gitignore does not name. Negated patterns are not supported."""
    patterns = [each.rstrip("/") for each in (root / ".gitignore").read_text().split()]
    ignored = re.compile("|".join(translate(each if each[0] == "/" else f"*/{each}") for each in (".git", *patterns)))
    for folder, folders, files in os.walk(root):
        inside = Path(folder).relative_to(root)
        folders[:] = [name for name in folders if not ignored.match(f"/{inside / name}")]
        yield from (str(inside / name) for name in files if not ignored.match(f"/{inside / name}"))


@cache
def python_files(*folders: str) -> tuple[str, ...]:
    """Paths of the hand-written Python files, in `folders` or everywhere."""
    return tuple(
        path
        for path in repository_files()
        if path.endswith(".py") and not path.startswith(GENERATED) and (not folders or path.split("/", 1)[0] in folders)
    )


@cache
def tree(path: str) -> ast.Module:
    """The syntax tree of a file."""
    return ast.parse((ROOT / path).read_text(encoding="utf-8"), filename=path)


def module_of(path: str) -> str:
    """The import name of a source file."""
    name = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
    return name if path.startswith("trizone/") else f"trizone.{name}"


def statements(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the statements of a tree at any depth. This skips expressions, which are most of its nodes."""
    for field in ("body", "orelse", "finalbody", "handlers", "cases"):
        for child in getattr(node, field, ()):
            yield child
            yield from statements(child)


@cache
def imported_modules(module: ast.Module) -> set[str]:
    """Full names of all modules that a tree imports, wherever in it; for `from a import b` both a and a.b."""
    names: set[str] = set()
    for node in statements(module):
        if isinstance(node, ast.Import):
            names.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            names.add(node.module)
            names.update(f"{node.module}.{alias.name}" for alias in node.names)
    return names
