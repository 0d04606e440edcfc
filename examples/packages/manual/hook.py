"""Adapts MkDocs to Markdown that is written for the repository, and to a site that is read from file://."""

import json
import logging
import os
import re
import shutil
from collections import Counter
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File

log = logging.getLogger("mkdocs.hooks.manual")
INDEX, CHANGELOG = "README.md", "CHANGELOG.md"
INDEX_ITEM = re.compile(r"^- \[(.+?)\]\(((?:\.\./)?\w+/[^)#]+\.md)\):(.*)", re.M)
# The site's folder for the plugin guide and the design documents, which the repository keeps beside the code.
DESIGN = "design/"
# The search prefers the pages that say what to do. It avoids those for developers, and those that only list what others
# explain.
WEIGHTS = {"tasks/": 2, "index.html": 0.3, "CHANGELOG.html": 0.3, "reference/evidence.html": 0.3, DESIGN: 0.2}
TABLES = ("reference/settings.md", "reference/messages.md")
# The search results for the rows of these pages.
rows: list[dict[str, str]] = []
# The anchors of the current page.
anchors: Counter[str] = Counter()
# The pages from outside docs, and their names in the site.
outside: dict[Path, str] = {}


def find_outside(root: Path) -> dict[Path, str]:
    """The change log, and the pages of the DocC catalogs."""
    pages = {root / CHANGELOG: CHANGELOG}
    for page in sorted(page for top in ("Sources", "Plugins") for page in (root / top).glob("**/*.docc/**/*.md")):
        if DESIGN + page.name in pages.values():
            log.warning("'%s' has the name of another DocC page.", page.relative_to(root))
        pages[page] = DESIGN + page.name
    return pages


def name_in_site(file: Path, docs: Path) -> str | None:
    file = Path(os.path.normpath(file))
    return file.relative_to(docs).as_posix() if file.is_relative_to(docs) else outside.get(file)


def contents(docs: Path) -> str:
    """The index, whose items have their names in the site."""

    def rename(item: re.Match[str]) -> str:
        return f"- [{item[1]}]({name_in_site(docs / item[2], docs) or item[2]}):{item[3]}"

    return INDEX_ITEM.sub(rename, (docs / INDEX).read_text("utf-8"))


def anchor(heading: str, _separator: str) -> str:
    """The same anchor as GitHub's, also for a repeated heading."""
    name = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
    anchors[name] += 1
    return name if anchors[name] == 1 else f"{name}-{anchors[name] - 1}"


def navigation(index: str) -> list[Any]:
    """Each `- [Title](folder/page.md): description`, below its `## Part` and `### Group`."""
    top: list[Any] = [{"Contents": INDEX}]
    headings: list[str] = []
    for line in index.splitlines():
        if heading := re.match(r"(###?) (.+)", line):
            headings[len(heading[1]) - 2:] = [heading[2]]
        elif item := INDEX_ITEM.match(line):
            section = top
            for title in headings:
                if not section or not isinstance(section[-1].get(title), list):
                    section.append({title: []})
                section = section[-1][title]
            section.append({item[1].replace("`", ""): item[2]})
    return [*top, {"Changelog": CHANGELOG}]


def on_config(config: Any) -> None:
    docs = Path(config.docs_dir)
    outside.update(find_outside(docs.parent))
    config.nav = navigation(contents(docs))
    config.mdx_configs["toc"]["slugify"] = anchor


def on_files(files: Any, config: Any) -> None:
    for source, name in outside.items():
        files.append(File.generated(config, name, abs_src_path=str(source)))


def from_docc(markdown: str, source: Path) -> str:
    """Turns DocC's links into Markdown. The site has no pages for symbols, so only a module's name becomes a link."""
    pages = {page.stem: page for page in outside if page.name != CHANGELOG}

    def path(name: str) -> str:
        # An unknown page is reported like any dead link.
        return os.path.relpath(pages[name], source.parent) if name in pages else f"{name}.md"

    def symbol(match: re.Match[str]) -> str:
        name = match[1].replace("/", ".")
        return f"[`{name}`]({path(name)})" if name in pages and name != source.stem else f"`{name}`"

    def article(match: re.Match[str]) -> str:
        name, fragment = match.groups("")
        title = pages[name].read_text("utf-8").partition("\n")[0].strip("# `") if name in pages else name
        return f"[{title}]({path(name)}{fragment.lower()})"

    def convert(text: str) -> str:
        text = re.sub(r"\A# ``(\w+)``", r"# \1", text)
        text = re.sub(r"``([^`\s]+)``", symbol, text)
        text = re.sub(r"<doc:([\w-]+)(#[^>]*)?>", article, text)
        return re.sub(r"\(doc:([\w-]+)(#[^)]*)?\)", lambda link: f"({path(link[1])}{(link[2] or '').lower()})", text)

    # Every second part is a block of code.
    parts = re.split(r"(?ms)(^ *```.*?^ *```$)", markdown)
    return "".join(part if place % 2 else convert(part) for place, part in enumerate(parts))


def on_page_markdown(markdown: str, page: Any, config: Any, **_: Any) -> str:
    """Makes links relative to the page's place in the site. A link to a file that the site lacks becomes its path."""
    anchors.clear()
    docs, source = Path(config.docs_dir), Path(page.file.abs_src_path)
    if page.file.src_uri.startswith(DESIGN):
        markdown = from_docc(markdown, source)

    def rewrite(link: re.Match[str]) -> str:
        text, path, fragment = link.groups("")
        target = Path(os.path.normpath(source.parent / path))
        if name := name_in_site(target, docs):
            return f"[{text}]({os.path.relpath(docs / name, (docs / page.file.src_uri).parent)}{fragment})"
        if not target.exists():
            log.warning("'%s' links to '%s', which does not exist.", page.file.src_uri, path)
        name = os.path.relpath(target, docs.parent)
        if page.file.src_uri.startswith(DESIGN) and text.strip("`") in (target.stem, target.name):
            # The text names the file already, and a table of such files has no room for their paths.
            return f'<abbr title="{name}">{text}</abbr>'
        return f"`{name}`" if text.strip("`") == name else f"{text} (`{name}`)"

    return re.sub(r"\[([^\[\]]+)\]\(([\w.][\w./+-]*)(#[^)\s]*)?\)", rewrite, markdown)


def on_page_content(html: str, page: Any, **_: Any) -> str:
    """Gives each setting and rule code a search result of its own. As a word in a long table, it would rank last."""

    def index(row: re.Match[str]) -> str:
        first, *cells = re.findall(r"<td>(.*)</td>", row[1])
        names = re.findall(r"<code>(.*?)</code>", first)
        # `bin_dir` must find `postgresql.bin_dir`.
        title = ", ".join(re.sub(r".*\.(\w+_\w+)$", r"\g<0> (\1)", name) for name in names)
        text = re.sub(r"<(?!/?code>).*?>", "", " | ".join(filter(None, cells)))
        place = anchor(names[0].replace(".", "-"), "-")
        rows.append({"location": f"{page.url}#{place}", "title": title, "text": f"<p>{text}</p>"})
        return f'<tr id="{place}">{row[1]}'

    # In a table, GitHub removes the backslash before a bar, also in code.
    html = re.sub(r"<td.*</td>", lambda cell: cell[0].replace(r"\|", "|"), html)
    return re.sub(r"(?s)<tr>(\n<td><code>.*?</tr>)", index, html) if page.file.src_uri in TABLES else html


def rank(index: dict[str, Any], items: str) -> None:
    """Weights the search results. A page's line in the table of contents counts as much as its title."""
    summaries = {page.replace(".md", ".html"): title + text for title, page, text in INDEX_ITEM.findall(items)}
    # With the theme's weight of 1000, one word in a title would beat all the words in a text.
    index["config"]["fields"].update(title={"boost": 10}, summary={"boost": 10})
    # No stop words: "no" and "not" matter in a symptom.
    index["config"]["pipeline"] = []
    for result in index["docs"]:
        place = result["location"]
        result["boost"] = next((weight for prefix, weight in WEIGHTS.items() if place.startswith(prefix)), 1)
        if place in summaries:
            result["summary"] = summaries[place]


def on_post_build(config: Any) -> None:
    site = Path(config.site_dir)
    index = json.loads((site / "search/search_index.json").read_text("utf-8"))
    index["docs"] += rows
    rank(index, contents(Path(config.docs_dir)))
    (site / "search/search_index.json").write_text(json.dumps(index))
    # From file://, a browser loads scripts, but neither JSON nor a worker. So both are wrapped in scripts.
    (site / "search/search_index.js").write_text(f"var __index = {json.dumps(index)}")
    [worker] = site.glob("assets/javascripts/workers/search.*.js")
    adapter = Path(__file__).with_name("search.js").read_text("utf-8")
    (site / "search/worker.js").write_text(f"const workerSource = {json.dumps(worker.read_text('utf-8'))}\n{adapter}")
    shutil.copy(Path(__file__).with_name("manual.css"), site)
    # Stemmers of other languages, source maps, and what needs the site's address.
    shutil.rmtree(site / "assets/javascripts/lunr")
    for file in (*site.rglob("*.map"), *site.glob("sitemap.*"), site / "404.html"):
        file.unlink()
