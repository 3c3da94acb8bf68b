"""pyproject.toml lists every package, and constraints.txt pins what it needs."""

import re

import pytest
from packaging.utils import canonicalize_name

from tests.support.packaging import PROJECT, PYPROJECT, PYTHONS, requirements
from tests.support.sources import PACKAGES, ROOT, module_of, repository_files


def test_every_folder_of_source_is_a_listed_package():
    sources = [path for path in repository_files() if path.endswith(".py") and path.split("/")[0] in PACKAGES]
    found = {module_of(f"{path.rpartition('/')[0]}/__init__.py") for path in sources}
    listed = set(PYPROJECT["tool"]["setuptools"]["packages"]) - {"trizone.manual"}  # the pages of docs/
    assert found == listed, (
        f"In pyproject.toml, change `packages` under [tool.setuptools]: "
        f"add {sorted(found - listed)}, remove {sorted(listed - found)}."
    )


@pytest.mark.parametrize("version", PYTHONS)
def test_every_requirement_has_a_pin_that_fits(version):
    pins = {
        canonicalize_name(pin.name): str(pin.specifier).removeprefix("==")
        for pin in requirements((ROOT / "constraints.txt").read_text().splitlines(), version)
    }
    extras = [line for lines in PROJECT["optional-dependencies"].values() for line in lines]
    unpinned = [
        str(each)
        for each in requirements([*PROJECT["dependencies"], *extras], version)
        if (pin := pins.get(canonicalize_name(each.name))) is None or pin not in each.specifier
    ]
    assert not unpinned, "Run tools/constraints."


def test_every_installation_as_a_tool_names_the_tested_python():
    pages = [path for path in repository_files() if path.endswith(".md") and path != "CHANGES.md"]
    text = "".join((ROOT / path).read_text("utf-8") for path in pages)
    commands = re.findall(r"(?:uv tool|pipx) install [^`#\n]*trizone", text)
    assert commands
    assert [each for each in commands if not re.search(rf"--python (python)?{PYTHONS[-1]} ", each)] == []
