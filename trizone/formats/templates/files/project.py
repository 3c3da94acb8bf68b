"""Finds the project that a template belongs to, and computes fingerprints that tell it from other projects.

A deployment sends the fingerprints along, so that commands can notice that a stack came from another project.
"""

import hashlib
import os
import re
from contextlib import suppress
from pathlib import Path

from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.reading import read_bytes


def project_folder(folder: Path) -> Path:
    """Return the project's folder for a template in `folder`. They differ only for the output of `sam build`."""
    real = folder.resolve()
    return real.parent.parent if real.parent.name == ".aws-sam" else folder


def fingerprints(folder: Path) -> list[str]:
    """Return hashes of where the project is: on this machine, and in its Git repository if that has an origin."""
    real = project_folder(folder).resolve()
    places = [str(real)]
    root = next((each for each in (real, *real.parents) if os.path.isfile(each / ".git" / "config")), None)
    if root is not None:
        with suppress(TemplateError):
            config = read_bytes(root / ".git" / "config").decode(errors="replace")
            if origin := re.search(r'\[remote "origin"\][^\[]*?\burl *= *(\S+)', config):
                url = origin[1].rstrip("/").removesuffix(".git")
                repository = re.split("[/:]", url)[-2:]  # its owner and name, which SSH and HTTPS URLs share
                places.append(f"{repository} {real.relative_to(root)}")
    return [hashlib.sha256(os.fsencode(each)).hexdigest()[:16] for each in places]
