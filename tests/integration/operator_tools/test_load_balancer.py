"""Every haproxy file that Trizone generates, ships or documents finds its routers, whatever knows their names."""

import shutil
import subprocess
from pathlib import Path
from textwrap import dedent

import pytest

from tests.support.doc_commands import blocks, page
from tests.support.launching import isolated
from tests.support.programs import needs
from tests.support.sources import ROOT
from trizone.cli.cluster_generate import generate

pytestmark = [needs("haproxy"), pytest.mark.rotating]
SERVERS = dedent(blocks(page("docs/running/servers.md"), "toml")[0])
NAMES = ("a1.example.com", "b1.example.com", "c1.example.com")


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def generate_for(names, more=""):
    text = SERVERS + more
    for usual, name in zip(NAMES, names, strict=True):
        text = text.replace(usual, name)
    Path("servers.toml").write_text(text)
    generate(Path("servers.toml"), None, [])
    shutil.copytree("servers/haproxy", ".", dirs_exist_ok=True)


def tell(story, *names):
    done = isolated(f'PYTHONPATH="{ROOT}" "$PYTHON" -m tests.support.balancer_stories {story} {" ".join(names)}', ".")
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("story", ["dns", "replaced", "hosts"])
def test_the_generated_file(story):
    generate_for(NAMES)
    tell(story, *NAMES)


def test_names_that_need_a_search_domain():
    generate_for(names := ("a1", "b1", "c1.zone-c"))
    tell("search", *names)


def test_two_routers_on_a_server_and_a_server_without_a_name():
    generate_for((*NAMES[:2], "10.0.0.3"), '\n[servers."a1.example.com"]\nrouters = 2\n')
    tell("replaced", *NAMES[:2])


@pytest.mark.parametrize("story", ["dns", "replaced"])
def test_the_manuals_file(story):
    (settings,) = blocks(page("docs/running/by-hand.md"), "haproxy")
    Path("haproxy.cfg").write_text(dedent(settings))
    tell(story, *(f"admin-{number}.example.com" for number in (1, 2, 3)))


@pytest.mark.parametrize("story", ["dns", "replaced"])
def test_composes_file(story):
    shutil.copy(ROOT / "deploy/haproxy/haproxy.cfg", ".")
    tell(story, "router")


@needs("systemd-analyze")
def test_systemd_accepts_the_wait_for_names():
    generate_for(NAMES)
    Path("haproxy.service").write_text(f"[Service]\nExecStart=/bin/true\n{Path('wait-for-names.conf').read_text()}")
    done = subprocess.run(["systemd-analyze", "verify", "./haproxy.service"], capture_output=True, text=True)
    assert (done.returncode, "haproxy.service" in done.stderr) == (0, False), done.stderr
