"""The page about the public interface lists exactly what the public modules export."""

import re
from importlib import import_module

from tests.support.sources import ROOT, module_of, python_files

PAGE = "docs/using/public-interface.md"
UNLISTED = ("trizone.cluster", "trizone.in_process")
"""Release 0.7.0 documented `Cluster` in these too."""
MODULES = sorted({module_of(path) for path in python_files("trizone") if path.count("/") == 1} - {*UNLISTED})


def test_the_page_and_the_modules_agree():
    rows = re.findall(r"^\| `(trizone[\w.]*)` \|([^|]*)\|", (ROOT / PAGE).read_text(), re.MULTILINE)
    listed = {module: sorted(re.findall(r"`(\w+)`", names)) for module, names in rows}
    exported = {module: sorted(getattr(import_module(module), "__all__", ["no __all__"])) for module in MODULES}
    assert exported == listed, f"A module directly in trizone/ is public: give it an __all__, and a row in {PAGE}."


def test_every_public_name_exists():
    modules = map(import_module, (*MODULES, *UNLISTED))
    assert not [(module, name) for module in modules for name in module.__all__ if not hasattr(module, name)]
