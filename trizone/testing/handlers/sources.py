"""Decides which code a Lambda handler runs.

That is its source as it is, the output of the project's last build, or its entry point, the source file from which the
project's own esbuild or TypeScript compiles it when the process starts.
"""

import os
import re
import shutil
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

from trizone.errors import SetupError

type Runtime = Literal["python", "node"]
SUFFIXES: Final[Mapping[Runtime, tuple[str, ...]]] = {"python": (".py",), "node": (".js", ".mjs", ".cjs")}
TYPESCRIPT: Final = (".ts", ".mts", ".cts", ".tsx")
ENTRIES_MAX: Final = 20_000
"""In a larger folder, only the files nearest to the top are looked at."""
INSTALLED: Final = ("node_modules", "site-packages")

_ESBUILD_PLACES: Final = (
    "node_modules/esbuild",
    "node_modules/.pnpm/esbuild@*/node_modules/esbuild",
    *(f"node_modules/{owner}/node_modules/esbuild" for owner in ("*", "@*/*")),
)


@dataclass(frozen=True)
class Build:
    """How a project builds a function.

    `outputs` has the folders that a build may have written, each with the handler's name there. `options` are
    esbuild's, and None if the project names no bundler. `project` has all the sources that a build may import.
    """

    outputs: tuple[tuple[Path, str], ...] = ()
    entry_points: tuple[str, ...] = ()
    options: Mapping[str, Any] | None = field(default=None, hash=False)
    project: Path | None = None


class Code(NamedTuple):
    """The code that a process runs: the handler `name` in `folder`.

    If `entry` is set, that source file must be compiled first. Either `esbuild` or `typescript` is then the folder of
    the npm package that compiles it.
    """

    folder: Path
    name: str
    entry: Path | None = None
    esbuild: Path | None = None
    warning: str = ""
    typescript: Path | None = None


def choose_code(name: str, folder: Path, runtime: Runtime, build: Build) -> Code:
    """Return the code to run now. A build's output is preferred until the source is newer. Raises SetupError.

    Output that is next to its source always runs if the project names no bundler, since esbuild may give other code.
    """
    plain = handler_file(name, folder, runtime)  # the file that would run without any build
    entry = entry_point(name, folder, build) if runtime == "node" else None
    if plain and not entry:
        return Code(folder, name)

    # Prefer the newest output of a build, if no source has changed since.
    # `plain == entry` means that the source can run unbuilt, and `output == plain` that it was compiled in place.
    places = [] if plain and build.options is None else list(build.outputs)
    if plain != entry:
        places.append((folder, name))
    built: dict[Path, Code] = {}
    for output_folder, output_name in places:
        if file := handler_file(output_name, output_folder, runtime):
            built[file] = Code(output_folder, output_name)
    output = max(built, key=_modified, default=None)
    newer = None
    if output is not None:
        is_bundle = output != plain or build.options is not None
        tops = [folder]
        if build.project and is_bundle:
            tops.append(build.project)
        sources = (_newer_source(top, runtime, output, is_beside=output == plain) for top in tops)
        newer = next(filter(None, sources), None)
        if not newer:
            return built[output]
        if not is_bundle:
            return Code(folder, name, warning=f"{output} runs although {newer} is newer; compile again.")

    # Otherwise compile the entry point with the project's own tools.
    if entry:
        if esbuild := find_esbuild(entry.parent):
            return Code(folder, name, entry, esbuild)
        typescript = _find_typescript(entry.parent) if entry != plain else None
        if typescript:
            return Code(folder, name, entry, typescript=typescript)

    # Without those, run the source as it is, or else the outdated output.
    if entry == plain and (plain or not output):
        return Code(folder, name)
    install = "install esbuild in the project (npm install --save-dev esbuild)"
    if output is None:
        raise SetupError(f"{entry} has not been built; {install}, or compile the TypeScript first.")
    advice = f"build again, or {install}" if entry else "build again"
    return built[output]._replace(warning=f"{output} runs although {newer} is newer; {advice}.")


def _newer_source(folder: Path, runtime: Runtime, output: Path, *, is_beside: bool) -> str | None:
    """Return a source file that was changed after the build.

    If the output `is_beside` its source, all JavaScript is output, and a compiler may rewrite only what has changed.
    """
    suffixes = TYPESCRIPT if is_beside else SUFFIXES[runtime] + TYPESCRIPT
    for path in source_paths(folder, suffixes):
        own = [Path(path).with_suffix(each) for each in SUFFIXES["node"]] if is_beside else []
        if not path.endswith(".d.ts") and _modified(path) > max(map(_modified, [output, *own])):
            return path
    return None


def handler_file(name: str, folder: Path, runtime: Runtime) -> Path | None:
    """Return the file that Lambda would load from this folder, or None."""
    if runtime == "python":
        module = name.removeprefix("./").rpartition(".")[0].replace(".", "/")
        return _first_file(folder, [f"{module}.py", f"{module}/__init__.py"])
    return _first_file(folder, [node_module(name) + suffix for suffix in SUFFIXES[runtime]])


def node_module(name: str) -> str:
    """Return a Node handler's name without its export, which may be nested, as in src/index.orders.handler."""
    parent, slash, rest = name.removeprefix("./").rpartition("/")
    return parent + slash + rest.partition(".")[0]


def entry_point(name: str, folder: Path, build: Build) -> Path | None:
    """Return the source that a build turns into this Node handler, or None if nothing needs to be built."""
    module = node_module(name)
    suffixes = TYPESCRIPT + (SUFFIXES["node"] if build.options is not None else ())
    declared = [str(Path(each).with_suffix("") if each.endswith(suffixes) else each) for each in build.entry_points]
    # The candidate files without their suffixes, best first.
    stems = [each for each in declared if f"/{each}".endswith(f"/{module}")]
    stems.append(module)
    stems += [each for each in declared if Path(each).name == Path(module).name]
    if not handler_file(name, folder, "node"):
        compiled = re.sub(r"^\.?(dist|build|lib|out)/", "", module)  # the usual values of outDir in tsconfig.json
        stems.append(f"{module}/index")
        if compiled != module:
            stems += [f"src/{compiled}", compiled]
    return _first_file(folder, [stem + suffix for stem in stems for suffix in suffixes])


def find_esbuild(folder: Path) -> Path | None:
    """Return the folder of the nearest package esbuild, also as another package's dependency or a global one."""
    found = (each for place in _ESBUILD_PLACES for top in (folder, *folder.parents) for each in top.glob(place))
    with suppress(OSError):
        if package := next((each for each in found if os.path.isfile(each / "package.json")), None):
            return package
    package = Path(os.path.realpath(shutil.which("esbuild") or os.devnull)).parent.parent
    return package if os.path.isfile(package / "lib/main.js") else None


def _find_typescript(folder: Path) -> Path | None:
    """Return the folder of the nearest package typescript that has the compiler's API for JavaScript."""
    packages = (top / "node_modules/typescript" for top in (folder, *folder.parents))
    return next((each for each in packages if os.path.isfile(each / "lib/typescript.js")), None)


def source_paths(top: Path, suffixes: tuple[str, ...], skipped: tuple[str, ...] = INSTALLED) -> Iterator[str]:
    """Yield the files with these suffixes, breadth first, without hidden files and the `skipped` folders."""
    return (path for path in islice(_paths(str(top), skipped), ENTRIES_MAX) if path.endswith(suffixes))


def _paths(top: str, skipped: tuple[str, ...]) -> Iterator[str]:
    folders = deque([top])
    while folders:
        with suppress(OSError), os.scandir(folders.popleft()) as entries:
            for entry in entries:
                if not entry.name.startswith(".") and entry.name not in (*skipped, "__pycache__"):
                    if entry.is_dir(follow_symlinks=False):
                        folders.append(entry.path)
                    yield entry.path


def _first_file(folder: Path, names: list[str]) -> Path | None:
    return next((folder / each for each in names if os.path.isfile(folder / each)), None)


def _modified(path: Path | str) -> int:
    with suppress(OSError):
        return os.stat(path).st_mtime_ns
    return 0
