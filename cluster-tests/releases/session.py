"""A session that is recorded with the previous release, or is played again with another program."""

import io
import json
import re
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import meaning
from accepted import is_accepted

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
sys.path.append(str(HERE.parent / "sessions"))
# It only catches a hang, or something that never arrives.
TIMEOUT_SECONDS = 60
POLL_SECONDS = 0.1
# A recording cannot know what to wait for. So it pauses after each step, and at the end.
STEP_PAUSE_SECONDS, FINAL_PAUSE_SECONDS = 0.1, 3


class UnsupportedError(Exception):
    """The program does not have this command, operation or protocol."""


def git(*arguments: str) -> bytes:
    return subprocess.check_output(["git", "-c", "safe.directory=*", "-C", ROOT, *arguments])


def has_history() -> bool:
    """True if these sources have the commit of the previous release."""
    try:
        git("rev-parse", "--quiet", f"{previous_release()}^{{commit}}")
    except (OSError, subprocess.CalledProcessError):
        return False
    return True


def previous_release() -> str:
    """The first digits of its commit."""
    return re.findall(r"PREVIOUS=(\w{7})", (ROOT / "scripts/lib/releases.sh").read_text())[0]


class Release:
    """The files of a commit."""

    def __init__(self, commit: str) -> None:
        self.commit = commit

    def files(self, pattern: str) -> list[str]:
        names = git("ls-tree", "-r", "--name-only", self.commit).decode().splitlines()
        return [name for name in names if re.fullmatch(pattern, name)]

    def read(self, name: str) -> str:
        return git("show", f"{self.commit}:{name}").decode()

    def read_all(self, pattern: str) -> dict[str, str]:
        """The text of each file below `crates` whose name matches."""
        with tarfile.open(fileobj=io.BytesIO(git("archive", self.commit, "crates"))) as archive:
            members = [member for member in archive if re.fullmatch(pattern, member.name)]
            return {member.name: file.read().decode() for member in members if (file := archive.extractfile(member))}

    def version(self) -> str:
        """Its name for `written_for`."""
        return re.findall(r'^version = "(\d+\.\d+)', self.read("Cargo.toml"), re.MULTILINE)[0]

    def unpack(self, path: str, folder: Path) -> None:
        subprocess.run(["tar", "-xC", folder], input=git("archive", self.commit, path), check=True)

    def code_blocks(self, page: str) -> list[str]:
        """The blocks of a page that are for a shell."""
        blocks = re.findall(r"^ *```(\w*)\n(.*?)^ *```", self.read(page), re.DOTALL | re.MULTILINE)
        return [text for language, text in blocks if language in ("sh", "console")]


class NextRelease(Release):
    """The files of the working tree."""

    def __init__(self) -> None:
        super().__init__("HEAD")

    def read(self, name: str) -> str:
        return (ROOT / name).read_text()

    def read_all(self, pattern: str) -> dict[str, str]:
        names = (str(file.relative_to(ROOT)) for file in ROOT.glob("crates/*/src/**/*.rs"))
        return {name: self.read(name) for name in names if re.fullmatch(pattern, name)}


class Session:
    """Collects the results of steps, and the streams of what arrives by itself. `recorded` has the release's."""

    # False if only `reached` counts, so that the session need not pause.
    keeps_results = True

    def __init__(self, name: str, release: Release, program: str, recorded: dict[str, Any] | None) -> None:
        self.name, self.release, self.program, self.recorded = name, release, program, recorded
        self.results: dict[str, Any] = {}
        # The kind and the name or text of each operation, event, warning and notice that a step has met.
        self.reached: set[tuple[str, str]] = set()

    def step(self, label: str, action: Callable[[], Any], only_reads: bool = False) -> Any:
        """Runs a step, unless the release does not support it. So the later steps meet the same state.

        Lists follow a change a little later. So a step that only reads is repeated while it differs.
        """
        if label in self.results:
            raise ValueError(f"two steps have the label {label}")
        if self.recorded is not None and label not in self.recorded:
            return None
        try:
            deadline = time.monotonic() + TIMEOUT_SECONDS
            self.results[label] = action()
            while only_reads and not all(map(is_accepted, self.differences_of(label))) and time.monotonic() < deadline:
                time.sleep(POLL_SECONDS)
                self.results[label] = action()
        except UnsupportedError as error:
            if self.recorded is None:
                return None
            self.results[label] = f"unsupported: {error}"
        if self.recorded is None and self.keeps_results:
            time.sleep(STEP_PAUSE_SECONDS)
        return self.results[label]

    def collect(self, read: Callable[[], dict[str, list[Any]]]) -> None:
        """Waits until the streams that `read` returns have all recorded items, or something else already differs."""
        if self.recorded is None:
            time.sleep(FINAL_PAUSE_SECONDS)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            for label, items in read().items():
                self.results[f"all {label}"] = sorted(items, key=lambda item: json.dumps(item, sort_keys=True))
            unexpected = [line for line in self.differences() if not is_accepted(line)]
            if not unexpected or not all(": missing " in line for line in unexpected) or time.monotonic() > deadline:
                return
            time.sleep(POLL_SECONDS)

    def differences(self) -> Iterator[str]:
        for label in self.recorded or {}:
            yield from self.differences_of(label)

    def differences_of(self, label: str) -> Iterator[str]:
        if self.recorded is None:
            return
        path = f"{self.name} > {label}"
        if label not in self.results:
            yield f"{path}: was not played"
        elif label.startswith("all "):
            yield from meaning.stream_differences(self.recorded[label], self.results[label], path)
        else:
            yield from meaning.differences(self.recorded[label], self.results[label], path)
