"""A run of stentor-load during which something else happens."""

import contextlib
import json
import re
import subprocess

from bench import Bench, Failed, Report, child
from deployment import wait_for

# The last progress lines are within so many characters.
TAIL_CHARACTERS = 2_000


class Generator:
    """It ends with `ending`. Its progress goes to a file, so that it never waits for a reader."""

    def __init__(self, bench: Bench, ending: contextlib.ExitStack, command: list[str]) -> None:
        folder = bench.place()
        self.output, self.errors = folder / "report", folder / "progress"
        with open(self.output, "w") as output, open(self.errors, "w") as errors:
            self.process = ending.enter_context(child(command, stdin=subprocess.PIPE, stdout=output, stderr=errors))

    def count(self, name: str) -> int:
        """A number of the last progress line, such as `sent`."""
        numbers = re.findall(rf" {name} (\d+)\b", self.errors.read_text()[-TAIL_CHARACTERS:])
        return int(numbers[-1]) if numbers else 0

    def has_ended(self) -> bool:
        return self.process.poll() is not None

    def is_working(self) -> bool:
        """Whether the logins are over."""
        if self.has_ended() and not self.count("sent"):
            raise Failed(f"stentor-load has ended: {self.errors.read_text()[-500:]}{self.output.read_text()[-1000:]}")
        return self.count("sent") > 0

    def wait_until_working(self) -> None:
        wait_for("the first message", self.is_working)

    def is_ready(self) -> bool:
        """Whether one with --start-on-input waits for its input."""
        if self.has_ended():
            raise Failed(f"stentor-load has ended: {self.errors.read_text()[-500:]}")
        return "ready" in self.errors.read_text().splitlines()

    def wait_until_ready(self) -> None:
        wait_for("the logins", self.is_ready)

    def end_input(self) -> None:
        if self.process.stdin:
            self.process.stdin.close()

    def report(self) -> Report:
        """Waits for its end."""
        self.process.wait()
        if not self.output.read_text().startswith("{"):
            raise Failed(f"stentor-load: {self.errors.read_text()[-2000:]}")
        return dict(json.loads(self.output.read_text()))
