"""MkDocs hooks that build the site from pages written for GitHub.

The navigation comes from docs/README.md. Files and folders outside docs/ that pages link to become pages under
repository/, so the site needs no code host. Headings get the anchors that GitHub gives them.
"""

import re
import subprocess
from collections import Counter
from os.path import relpath
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel

_CODE_OR_LINK = re.compile(r"^ *(`{3,}).*?^ *\1|(`+).+?\2|(?<=\]\()(?P<path>[^)\s#:]+)(?=[#)\s])", re.M | re.S)
_HEADING_OR_PAGE = re.compile(r"^##+ +(.+)|\]\((\w[^)\s#:]*\.md)[#)]", re.M)
_IMAGES = (".png", ".svg", ".jpg", ".gif")


def on_config(config: MkDocsConfig) -> None:
    """List each page under the heading of the index that first links to it."""
    headings: dict[str, str] = {}
    current = ""
    for heading, page in _HEADING_OR_PAGE.findall(Path(config.docs_dir, "README.md").read_text(encoding="utf-8")):
        current = heading or current
        if page and current:
            headings.setdefault(page, current)
    sections: dict[str, list[str]] = {}
    for page, heading in headings.items():
        sections.setdefault(heading, []).append(page)
    config.nav = ["README.md", *({heading: pages} for heading, pages in sections.items())]


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add what pages link to outside docs/, and point the links there. MkDocs reports those that lead nowhere."""
    docs = Path(config.docs_dir).resolve()
    pending = [(file, docs / file.src_uri) for file in files.documentation_pages()]

    def site_path(path: Path) -> str:
        if path.is_relative_to(docs):
            return str(path.relative_to(docs))
        name = path.relative_to(docs.parent)
        uri = f"repository/{name}" + ("" if path.suffix in (".md", *_IMAGES) else ".md")
        if uri not in files.src_uris:
            file = File.generated(config, uri, content=_content(path, name), inclusion=InclusionLevel.NOT_IN_NAV)
            files.append(file)
            if file.is_documentation_page():
                pending.append((file, path))
        return uri

    def relink(match: re.Match[str]) -> str:
        path = (source.parent / (match["path"] or "")).resolve()
        if not (match["path"] and path.exists() and path.is_relative_to(docs.parent)):
            return match[0]
        readme = path / "README.md"
        return relpath(site_path(readme if readme.exists() else path), Path(page.src_uri).parent)

    while pending:
        page, source = pending.pop()
        page.content_string = _CODE_OR_LINK.sub(relink, page.content_string)


def _content(path: Path, name: Path) -> str | bytes:
    """Return a page or image as it is, a folder as a list of links, and any other file as a block of code."""
    if path.suffix in (".md", *_IMAGES):
        return path.read_bytes()
    head = f"# `{name}`\n\n"
    if path.is_dir():
        return head + "".join(f"- [`{entry}`]({path.name}/{entry})\n" for entry in _entries(path))
    text = path.read_text(encoding="utf-8", errors="replace")
    fence = "```" + max(re.findall("`*", text))
    return f"{head}{fence}{path.suffix[1:]}\n{text}\n{fence}\n"


def _entries(folder: Path) -> list[str]:
    """List what git tracks in a folder, so that local keys and data stay out. A source archive has only sources."""
    if not any((parent / ".git").exists() for parent in folder.parents):
        return sorted(path.name for path in folder.glob("[!._]*") if path.is_file())
    tracked = subprocess.check_output(["git", "ls-files"], cwd=folder, text=True).splitlines()
    return sorted({path.partition("/")[0] for path in tracked})


def on_page_markdown(_markdown: str, config: MkDocsConfig, **_: object) -> None:
    """Make this page's anchors as GitHub does, which keeps each hyphen and numbers a repeated heading."""
    seen: Counter[str] = Counter()

    def anchor(heading: str, _separator: str) -> str:
        name = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
        seen[name] += 1
        return name if seen[name] == 1 else f"{name}-{seen[name] - 1}"

    config.mdx_configs["toc"]["slugify"] = anchor
