"""Prints the licence notices of the crates in `stentor` and `stentor-load`. Run it at the repository's root."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

NOTICE = re.compile(r"licen[cs]e|copying|copyright|notice|unlicense", re.IGNORECASE)
RULE = "=" * 79

Package = dict[str, Any]


def dependencies() -> list[Package]:
    """The crates of other projects that the programs need on this platform, without those for tests and builds."""
    command = ["cargo", "metadata", "--quiet", "--locked", "--format-version=1", "--filter-platform=host-tuple"]
    metadata = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    packages = {package["id"]: package for package in metadata["packages"]}
    edges = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    waiting = [key for key, package in packages.items() if package["name"] in ("stentor-server", "stentor-load")]
    found = set(waiting)
    while waiting:
        for edge in edges[waiting.pop()]:
            if edge["pkg"] not in found and any(use["kind"] is None for use in edge["dep_kinds"]):
                found.add(edge["pkg"])
                waiting.append(edge["pkg"])
    foreign = [packages[key] for key in found if packages[key]["source"]]
    return sorted(foreign, key=lambda package: (package["name"], package["version"]))


def notices(package: Package) -> list[str]:
    """The texts of the crate's licence files. For a crate without any, a line with its authors."""
    folder = Path(package["manifest_path"]).parent
    named = [path for path in folder.iterdir() if NOTICE.match(path.name)]
    files = sorted(file for path in named for file in (path.rglob("*") if path.is_dir() else [path]) if file.is_file())
    texts = [file.read_text(encoding="utf-8", errors="replace").strip() for file in files]
    authors = ", ".join(package["authors"]) or f"the authors of {package['name']}"
    return texts or [f"By {authors}. The crate has no licence file."]


def main() -> None:
    crates_by_text: dict[str, list[str]] = {}
    for package in dependencies():
        for text in notices(package):
            crates_by_text.setdefault(text, []).append(f"{package['name']} {package['version']} ({package['license']})")
    lines = ["The program stentor contains Rust's standard library (MIT OR Apache-2.0), and the crates below."]
    for text, crates in crates_by_text.items():
        lines += ["", RULE, *crates, RULE, text]
    sys.stdout.buffer.write("\n".join([*lines, "", RULE, ""]).encode())


if __name__ == "__main__":
    main()
