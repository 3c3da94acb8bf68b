"""Lambda's layers: merges them into a folder that stands for /opt, and names the search paths in it."""

import os
import re
import zipfile
import zlib
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from trizone.errors import SetupError

UNZIPPED_BYTES_MAX: Final = 250 << 20
"""Lambda's limit for a function with all its layers."""


class Layer(NamedTuple):
    """A folder whose content Lambda would have in /opt, or in the folder of /opt that `prefix` names.

    `archive` is the zip file that was unpacked into it, if any.
    """

    folder: Path
    prefix: str = ""
    archive: Path | None = None


def open_layer(path: Path, prefix: str, scratch: Path) -> Layer:
    """Return the layer of a folder, or of a zip file, which is unpacked into `scratch`. Raises SetupError."""
    if os.path.isdir(path):
        return Layer(path.resolve(), prefix)
    try:
        with zipfile.ZipFile(path) as archive:
            if sum(each.file_size for each in archive.infolist()) > UNZIPPED_BYTES_MAX:
                raise SetupError(f"The layer {path} holds more than Lambda's {UNZIPPED_BYTES_MAX >> 20} MiB.")
            for each in archive.infolist():
                os.chmod(archive.extract(each, scratch), 0o700)  # zipfile does not restore what is executable
    except (OSError, ValueError, IndexError, RuntimeError, EOFError, zipfile.BadZipFile, zlib.error) as error:
        reason = getattr(error, "strerror", None) or error
        raise SetupError(f"The layer {path} cannot be read as a folder or a zip file: {reason}.") from None
    return Layer(scratch, prefix, path)


def merge_layers(layers: Sequence[Layer], target: Path) -> None:
    """Make `target` a folder of links to the layers' content. As on Lambda, a later file replaces an earlier one."""
    found: defaultdict[str, list[Path]] = defaultdict(list)  # the sources of each entry of `target`
    for folder, prefix, _ in layers:
        if not folder.is_dir():
            continue
        entries = {prefix: folder} if prefix else {each.name: each for each in folder.iterdir()}
        for name, path in entries.items():
            # Folders of the same name are merged, while a file replaces everything before it.
            found[name] = [*found[name], path] if path.is_dir() else [path]
    target.mkdir()
    for name, paths in found.items():
        folders = list(dict.fromkeys(each.resolve() for each in paths if each.is_dir()))
        if len(folders) > 1:
            merge_layers([Layer(each) for each in folders], target / name)
        else:
            (target / name).symlink_to(paths[-1])


def module_folders(opt: Path, language: str, lambda_runtime: str) -> list[str]:
    """Return where a runtime such as python3.12 looks for modules in layers, as Lambda's guide lists it."""
    found = re.search(r"\d+(\.\d+)?", lambda_runtime)
    version = found[0] if found else "[0-9]*"
    if language == "python":
        patterns = (f"python/lib/python{version}/site-packages", "python")
    else:
        patterns = (f"nodejs/node{version}/node_modules", "nodejs/node_modules")
    return [str(path) for pattern in patterns for path in sorted(opt.glob(pattern), reverse=True)]


def relocated(path: str, opt: Path) -> str:
    """Translate a path under /opt into one under `opt`, the folder of the merged layers.

    The path stays as it is if the layers lack its top folder, as for /opt/homebrew, or if only the machine has it.
    """
    parts = Path(path).parts
    top_entry = opt.joinpath(*parts[2:3])
    if parts[:2] != ("/", "opt") or not os.path.lexists(top_entry):
        return path
    in_layers = opt.joinpath(*parts[2:])
    return str(in_layers) if os.path.exists(in_layers) or not os.path.exists(path) else path
