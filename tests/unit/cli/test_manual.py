"""`trizone manual` shows the pages that messages name, and no message names a file of a clone."""

import ast
import re

import pytest

from tests.support.sources import PACKAGES, ROOT, python_files, tree
from trizone.__main__ import main
from trizone.cli.guidance.manual import read_page

OF_A_CLONE = re.compile(r"\b(docs|deploy|examples|tools)/\w|path/to|\bmake (up|test|drill)\b|pip install '?\.")
EXEMPT = {"trizone/__init__.py"}
"""Only a clone can get an environment that is too old for it."""


def texts():
    """Yield each source file's strings, without its docstrings."""
    for path in python_files(*PACKAGES):
        if re.search(rf"{OF_A_CLONE.pattern}|trizone manual", (ROOT / path).read_text("utf-8")):
            nodes = list(ast.walk(tree(path)))
            docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
            constants = (node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings)
            yield from ((path, node.value) for node in constants if isinstance(node.value, str))


def test_messages_name_only_what_an_installation_has():
    found = list(texts())
    remedy = "Name a page as `trizone manual PAGE`, and an extra through trizone/toolkit/local/extras.py."
    assert not [(path, text) for path, text in found if OF_A_CLONE.search(text) and path not in EXEMPT], remedy
    links = {link for _, text in found for link in re.findall(r"trizone manual ([a-z][\w#-]*)", text)}
    assert "backups" in links
    assert all(map(read_page, links))


def test_each_page_has_a_name_of_its_own():
    pages = [path for path in (ROOT / "docs").rglob("*.md") if path.stem != "README"]
    assert [path for path in pages if read_page(path.stem) != path.read_text("utf-8")] == []


@pytest.mark.parametrize("link", ["disks", "disks.md", "running/disks", "../running/disks.md", "docs/running/disks.md"])
def test_a_page_is_found_by_its_name_or_any_link(link, capsys):
    assert main(["manual", link]) == 0
    assert capsys.readouterr().out == (ROOT / "docs/running/disks.md").read_text("utf-8")


def test_the_contents_end_with_the_folder_of_the_files(capsys):
    assert main(["manual"]) == 0
    shown = capsys.readouterr().out
    assert shown.startswith("# The Trizone manual")
    assert shown.endswith(f"{ROOT / 'docs'}.\n")


def test_a_section_has_its_subsections_and_ignores_comments_in_code(tmp_path, monkeypatch):
    section = "## Don't `stop`\n\n```sh\n# a comment\n```\n\n### Inner\n\nText.\n"
    (tmp_path / "README.md").write_text(f"# Page\n\n{section}\n## Next\n\nLast.\n")
    monkeypatch.setattr("trizone.cli.guidance.manual._folder", lambda: tmp_path)
    assert read_page("README#dont-stop") == section
    assert read_page("README#next") == "## Next\n\nLast.\n"


@pytest.mark.parametrize(
    ("link", "error"),
    [
        ("dsks", "Did you mean disks?"),
        ("../CONTRIBUTING.md", "has no page"),
        (str(ROOT / "README.md"), "has no page"),
        ("..", "has no page"),
        ("disks#nothing", "It has disks"),
    ],
)
def test_a_wrong_name_gets_an_error(link, error, capsys):
    assert main(["manual", link]) == 2
    assert error in capsys.readouterr().err
