"""The manual builds as a site whose links work, and which loads nothing from other hosts."""

import json
import re
import shutil
import subprocess
import sys
from urllib.parse import unquote

import pytest

from tests.support.sources import ROOT

LOADED = re.compile(r'<(?!a\b)\w+[^>]*\b(?:src|href)="([^"]*)"')
LINKED = re.compile(r'<a\b[^>]*\bhref="([^"#:]+)["#]')
SAMPLE = {
    "docs/README.md": "# Index\n\n## First\n\n- [z](z.md)\n- [a](a.md#up---seed-1)\n\n## Second\n\n[z](z.md) [b](b.md)",
    "docs/a.md": "# A\n\n## `up --seed`\n\n## `up --seed`\n\n`[code](../NOTES.md)`",
    "docs/b.md": "# B\n\n[notes](../NOTES.md#notes) [folder](../examples/\n'title')",
    "docs/z.md": "# Z",
    "docs/site.css": "",
    "NOTES.md": "# Notes\n\n[back](docs/a.md#up---seed)",
    "examples/app.txt": "```\n<script>alert(1)</script> [x](nowhere.md)",
}


def build(root, site):
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", site]
    return subprocess.run(command, cwd=root, capture_output=True, text=True)


def check_site(root, site):
    built = build(root, site)
    assert built.returncode == 0, built.stderr
    for page in set(site.rglob("*.html")) - {site / "404.html"}:
        html = page.read_text()
        targets = {*LOADED.findall(html), *LINKED.findall(html)}
        assert not [each for each in targets if not (page.parent / unquote(each)).exists()], page


@pytest.fixture
def sample(tmp_path):
    for name, text in (SAMPLE | {"tools/docs/hooks.py": (ROOT / "tools/docs/hooks.py").read_text()}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    shutil.copy(ROOT / "mkdocs.yml", tmp_path)
    return tmp_path


@pytest.mark.slow
def test_the_manual_builds_and_can_be_searched(tmp_path):
    check_site(ROOT, tmp_path)
    entries = json.loads((tmp_path / "search/search_index.json").read_text())["docs"]
    assert "using/commands.html#choosing-the-cluster" in {each["location"] for each in entries}


def test_the_site_follows_the_index_and_includes_linked_files(sample):
    check_site(sample, site := sample / "site")
    menu = re.findall(r'class="reference internal" href="(\w)\.html"', (site / "index.html").read_text())
    assert menu == ["z", "a", "b"]
    assert "<code>[code](../NOTES.md)</code>" in (site / "a.html").read_text()
    assert "&lt;script&gt;alert" in (site / "repository/examples/app.txt.html").read_text()


@pytest.mark.slow
@pytest.mark.parametrize("link", ["../missing.py", "../NOTES.md#missing"])
def test_a_broken_link_fails_the_build(link, sample):
    (sample / "docs/z.md").write_text(f"[x]({link})")
    built = build(sample, sample / "site")
    assert built.returncode
    assert "missing" in built.stderr
