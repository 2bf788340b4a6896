"""copy_manual.py FOLDER: copies the manual there, in the layout of the repository, so that its links work.

A link to a source file, which the copy lacks, becomes plain text.
"""

import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ROOT_PAGES = ["README.md", "CHANGELOG.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md"]
LINK = re.compile(r"\[(?P<text>(?:[^\[\]]|\[+[^\[\]]*\]+)*)\]\((?![a-z]+:)(?P<path>[^)#\s]+)[^)\s]*\)")


def unlink_sources(page: Path, original: Path) -> None:
    def replacement(link: re.Match[str]) -> str:
        is_copied = (page.parent / link["path"]).exists()
        is_source = not is_copied and (original.parent / link["path"]).exists()
        return link["text"] if is_source else link[0]

    page.write_text(LINK.sub(replacement, page.read_text(encoding="utf-8")), encoding="utf-8")


def main(folder: Path) -> None:
    files = [*ROOT.glob("docs/*"), *ROOT.glob("docs/decisions/*"), *(ROOT / name for name in ROOT_PAGES)]
    copies = {folder / file.relative_to(ROOT): file for file in files if file.is_file() and file.name != "book.py"}
    for copy, original in copies.items():
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(original, copy)
    for copy, original in copies.items():
        if copy.suffix == ".md":
            unlink_sources(copy, original)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
