"""The lines that a client or the backend has seen."""

import contextlib
from collections.abc import Callable

from bench import Failed
from deployment import wait_for


class Record:
    """What somebody has seen. The story has to expect each line, so a line too many fails the next expectation."""

    def __init__(self) -> None:
        self.lines: list[str] = []

    def expect(self, *lines: str) -> None:
        with contextlib.suppress(Failed):
            wait_for("the lines", lambda: len(self.lines) >= len(lines))
        seen = self.lines[:len(lines)]
        assert seen == list(lines), f"expected {list(lines)}, but saw {self.lines}"
        del self.lines[:len(lines)]

    def take(self) -> str:
        """The next line, for a text that the story cannot know in full."""
        wait_for("a line", lambda: bool(self.lines))
        return self.lines.pop(0)


def eventually(read: Callable[[], object], expected: object) -> None:
    """Waits until `read` returns `expected`."""
    with contextlib.suppress(Failed):
        wait_for("the state", lambda: read() == expected)
    seen = read()
    assert seen == expected, f"expected {expected}, but saw {seen}"
