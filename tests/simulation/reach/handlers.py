"""Lists the `except` clauses of the node's recovery code, and records which of them are entered.

Nothing is traced. Each function with a handler gets new code, in which the handler begins with one more call. Processes
append to one file, so that sweeps and test runs add up.
"""

import ast
import gc
import importlib
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Final

from tests.support.simulated.process import current_process
from tests.support.sources import ROOT

NODE: Final = ROOT / "storagenode"
OTHER_PACKAGES: Final = ("capacity", "connections", "control", "core", "feeds", "serving", "state", "vectors")
"""These serve requests. Every other package of the node counts, so a new one is not overlooked."""
_NOTE: Final = "_note_entered_handler"


@dataclass(frozen=True)
class ExceptClause:
    """`kind` is what it catches. `name` has no line number, so that a record outlasts changes to other functions."""

    path: str
    line: int
    kind: str
    name: str


def node_handlers() -> list[ExceptClause]:
    """Return the handlers of the node's recovery code."""
    return [clause for path in _paths() for clause, _ in clauses_in(path, ast.parse((NODE / path).read_text()))]


def clauses_in(path: str, tree: ast.Module) -> Iterator[tuple[ExceptClause, ast.ExceptHandler]]:
    """Yield the handlers of one file."""
    seen: Counter[str] = Counter()
    for scope, node in _handlers_below(tree, ()):
        caught = node.type.elts if isinstance(node.type, ast.Tuple) else [node.type]
        kind = ", ".join(sorted(ast.unparse(each).lstrip("*") for each in caught))
        name = f"{path} {'.'.join(scope)} {kind}"
        seen[name] += 1
        yield ExceptClause(path, node.lineno, kind, f"{name} {seen[name]}"), node


def record_to(file: Path) -> None:
    """Append the name of each handler to `file` when this process, or a fork of it, first enters it."""
    file = file.resolve()
    file.touch()
    entered = entered_in(file)

    def note(name: str) -> None:
        process = current_process()
        if name not in entered and not (process and process.dying):  # a real kill runs no handler
            entered.add(name)
            with file.open("a") as record:
                record.write(f"{name}\n")

    names = {each.path: each.path.removesuffix(".py").replace("/", ".") for each in node_handlers()}
    instrument({path: importlib.import_module(f"trizone.storagenode.{name}") for path, name in names.items()}, note)


def entered_in(file: Path) -> set[str]:
    """Return the names in a record."""
    return set(file.read_text().splitlines())


def instrument(modules: dict[str, ModuleType], note: Callable[[str], None]) -> None:
    """Let every handler of these modules, which are given by path, call `note` with its name."""
    codes = {}
    for path, module in modules.items():
        tree = ast.parse(Path(module.__file__).read_text())
        for clause, node in list(clauses_in(path, tree)):
            call = ast.Call(ast.Name(_NOTE, ast.Load()), [ast.Constant(clause.name)], [])
            node.body.insert(0, ast.copy_location(ast.Expr(call), node))
        setattr(module, _NOTE, note)
        compiled = compile(ast.fix_missing_locations(tree), module.__file__, "exec", dont_inherit=True)
        codes |= {_place_of(code): code for code in _codes_in(compiled) if code.co_name != "<lambda>"}
    for function in gc.get_objects():  # decorators and tables hold functions that no module's name leads to
        if type(function) is FunctionType and (code := codes.get(_place_of(function.__code__))):
            function.__code__ = code


def report(handlers: Sequence[ExceptClause], entered: Container[str]) -> str:
    """Count the entered handlers by package, and list the others by what they catch."""
    packages, missed = defaultdict(list), defaultdict(list)
    for each in handlers:
        packages[each.path.partition("/")[0]].append(each.name in entered)
        if each.name not in entered:
            missed[each.kind].append(f"{each.path}:{each.line}")
    count = sum(map(sum, packages.values()))
    shares = ", ".join(f"{name} {sum(found)}/{len(found)}" for name, found in packages.items())
    lines = [f"{count} of {len(handlers)} exception handlers entered ({count / len(handlers):.0%}): {shares}"]
    return "\n".join(lines + [f"  never caught {kind}: {', '.join(missed[kind])}" for kind in sorted(missed)])


def _paths() -> list[str]:
    paths = (path.relative_to(NODE) for path in NODE.glob("*/**/*.py"))
    return sorted(str(path) for path in paths if path.parts[0] not in OTHER_PACKAGES)


def _handlers_below(node: ast.AST, scope: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], ast.ExceptHandler]]:
    if isinstance(node, ast.ExceptHandler):
        yield scope, node
    elif isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        scope = (*scope, node.name)
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.expr):
            yield from _handlers_below(child, scope)


def _codes_in(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _codes_in(constant)


def _place_of(code: CodeType) -> tuple[str, str, int]:
    return code.co_filename, code.co_qualname, code.co_firstlineno
