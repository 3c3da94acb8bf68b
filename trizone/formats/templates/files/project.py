"""The folder of a template's project, and what tells that project from others."""

from __future__ import annotations

import hashlib
import os
import re
from contextlib import suppress
from pathlib import Path

from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.reading import read_bytes


def project_folder(folder: Path) -> Path:
    """Return the folder of the sources, for that of a template which may be the output of `sam build`."""
    real = folder.resolve()
    return real.parent.parent if real.parent.name == ".aws-sam" else folder


def fingerprints(folder: Path) -> list[str]:
    """Return hashes of where the project is: on this machine, and in its Git repository if that has an origin."""
    real = project_folder(folder).resolve()
    places = [str(real)]
    for root in [each for each in (real, *real.parents) if os.path.isfile(each / ".git" / "config")][:1]:
        with suppress(TemplateError):
            config = read_bytes(root / ".git" / "config").decode(errors="replace")
            if origin := re.search(r'\[remote "origin"\][^\[]*?\burl *= *(\S+)', config):
                repository = re.split("[/:]", origin[1].rstrip("/").removesuffix(".git"))[-2:]  # by SSH or HTTPS
                places.append(f"{repository} {real.relative_to(root)}")
    return [hashlib.sha256(os.fsencode(each)).hexdigest()[:16] for each in places]
