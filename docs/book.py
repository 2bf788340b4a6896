"""A preprocessor for mdBook, which book.toml names.

It moves the pages of the repository's root into the site, and lists the decisions. A link to a source file, which the
site does not have, becomes the file's path. It fails if a page is missing in SUMMARY.md, or if a link or a
redirect leads nowhere.
"""

import json
import posixpath
import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

DOCS = Path(__file__).resolve().parent
LINK = re.compile(r"\[(?P<text>(?:[^\[\]]|\[+[^\[\]]*\]+)*)\]\((?![a-z]+:)(?P<path>[^)#\s]+)(?P<anchor>[^)\s]*)\)")

Chapter = dict[str, Any]


def chapters(items: list[Any]) -> Iterator[Chapter]:
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def add_decisions(parent: Chapter) -> None:
    for number, file in enumerate(sorted(DOCS.glob("decisions/*.md")), 1):
        content, path = file.read_text(encoding="utf-8"), f"decisions/{file.name}"
        parent["sub_items"].append({"Chapter": {
            "name": content.splitlines()[0].removeprefix("# "), "content": content, "path": path, "source_path": path,
            "number": [*parent["number"], number], "sub_items": [], "parent_names": [parent["name"]],
        }})


def in_site(path: str) -> str:
    """The place of a file in the site, for its path from docs/."""
    return path.removeprefix("../docs/").removeprefix("../")


def move(page: Chapter, pages: set[str]) -> None:
    """Gives the page and its links their places in the site."""
    source = page["path"]
    page["path"] = in_site(source)

    def moved(link: re.Match[str]) -> str:
        text, anchor = link["text"], link["anchor"]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(source), link["path"])).removeprefix("../docs/")
        if target == "decisions":
            # The site has no list of a folder's files. Its menu has the others beside the first.
            target = min(name for name in pages if name.startswith("decisions/"))
        is_outside = target.startswith("../")
        is_copied = not is_outside and not target.endswith(".md") and (DOCS / target).is_file()
        if target in pages or is_copied:
            return f"[{text}]({posixpath.relpath(in_site(target), posixpath.dirname(page['path']) or '.')}{anchor})"
        if not is_outside or not (DOCS / target).exists():
            sys.exit(f"{source}: the site does not have {link['path']}")
        path = f"`{target.removeprefix('../')}`"
        return text if text == path else f"{text} ({path})"

    page["content"] = LINK.sub(moved, page["content"])


def anchors(content: str) -> set[str]:
    """The names of the page's headings in links."""
    headings = re.findall(r"^#+ (.*)", content, re.MULTILINE)
    return {re.sub(r"[^\w-]", "", heading.lower().replace(" ", "-")) for heading in headings}


def check_redirects(pages: dict[str, Chapter]) -> None:
    """Fails if a redirect of book.toml leads to a page or a heading that the site does not have."""
    settings = tomllib.loads((DOCS.parent / "book.toml").read_text(encoding="utf-8"))
    contents = {in_site(path): page["content"] for path, page in pages.items()}
    for source, target in settings["output"]["html"]["redirect"].items():
        file, _, anchor = target.partition("#")
        content = contents.get(file.removesuffix(".html") + ".md")
        if content is None or (anchor and anchor not in anchors(content)):
            sys.exit(f"book.toml: {source} leads to {target}, which the site does not have")


def main() -> None:
    _, book = json.load(sys.stdin.buffer)
    add_decisions(next(chapter for chapter in chapters(book["items"]) if chapter["name"] == "Decisions"))
    pages = {chapter["path"]: chapter for chapter in chapters(book["items"]) if chapter["path"]}
    missing = {file.name for file in DOCS.glob("*.md")} - {"SUMMARY.md", *pages}
    if missing:
        sys.exit(f"SUMMARY.md lacks {', '.join(sorted(missing))}")
    check_redirects(pages)
    for page in pages.values():
        move(page, set(pages))
    json.dump(book, sys.stdout)


# mdBook first asks, by arguments, whether its renderer is supported.
if __name__ == "__main__" and len(sys.argv) == 1:
    main()
