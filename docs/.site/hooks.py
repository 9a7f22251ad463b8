# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0

"""MkDocs hooks that make a site of pages which are written for GitHub.

The manual's pages are in the folders of docs/, and docs/README.md is their index.
"""

import html
import logging
import os
import posixpath
import re
import shutil
from pathlib import Path
from urllib.parse import unquote, urlsplit

from mkdocs.utils import get_relative_url, warning_filter

# With --strict, a warning fails the build.
log = logging.getLogger("mkdocs.hooks")
log.addFilter(warning_filter)

LINK = re.compile(r"\]\(([^)\s]+)\)")
# An entry of the index is a list item that begins with a link.
ENTRY = re.compile(r"^\* \[([^]]+)" + LINK.pattern, re.MULTILINE)


def on_config(config):
    """Makes the navigation: a section for each heading of the index, with the pages that are listed below it."""
    docs = Path(config["docs_dir"])
    unlisted = {page.relative_to(docs).as_posix() for page in docs.glob("[!.]*/**/*.md")}
    config["nav"] = [{"Overview": "README.md"}]
    for section in (docs / "README.md").read_text().split("\n## ")[1:]:
        heading = section.splitlines()[0]
        entries = ENTRY.findall(section)
        config["nav"].append({heading: [{title.replace("`", ""): page} for title, page in entries]})
        unlisted -= {page for _, page in entries}
    for page in sorted(unlisted):
        log.warning("no section of docs/README.md lists %s, so the navigation lacks it", page)
    config["extra_css"].append("assets/manual.css")
    return config


def on_page_markdown(markdown, page, config, files):
    """Points links to files outside of docs/ at the repository."""

    def rewrite(match):
        path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page.file.src_uri), match[1]))
        if not match[1].startswith("../") or path.startswith("docs/"):
            return match[0]
        return f"]({config['extra']['source_url']}{path})"

    return LINK.sub(rewrite, markdown)


def on_page_content(content, page, config, files):
    """Loads Mermaid, which is large, only on the pages that have a diagram."""
    if '<div class="diagram">' not in content:
        return content
    mermaid = get_relative_url("assets/mermaid/mermaid.min.js", page.url)
    return content + f'<script src="{mermaid}"></script><script>mermaid.run({{querySelector: ".diagram"}})</script>'


def on_post_build(config):
    site = Path(config["site_dir"])
    shutil.copytree(os.environ["MERMAID"], site / "assets/mermaid", dirs_exist_ok=True)
    shutil.copy(Path(__file__).with_name("manual.css"), site / "assets")
    check_links(site.resolve())


def check_links(site):
    """Warns of links to files or anchors that the site lacks. MkDocs itself doesn't check anchors."""
    pages = {page: page.read_text() for page in site.rglob("*.html") if page.name != "404.html"}
    for page, text in pages.items():
        for link in sorted(set(re.findall(r'<(?:a|img|link|script)\b[^>]* (?:href|src)="([^"]+)"', text))):
            url = urlsplit(html.unescape(link))
            if url.scheme:
                continue
            target = Path(os.path.normpath(page.parent / unquote(url.path))) if url.path else page
            if not target.exists():
                log.warning("%s links to %s, which doesn't exist", page.relative_to(site), link)
            elif url.fragment and f'id="{unquote(url.fragment)}"' not in pages.get(target, ""):
                log.warning("%s links to %s, but there is no such heading", page.relative_to(site), link)
