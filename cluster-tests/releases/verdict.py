"""Ends a check with its problems, unless a list has their reasons."""

import re
import sys


def conclude(problems: list[str]) -> None:
    print(*problems, f"{int(not problems)} passed, {len(problems)} failed, 0 skipped", sep="\n")
    sys.exit(bool(problems))


def unexplained(lines: list[str], reasons: list[tuple[str, str]], file: str) -> list[str]:
    """The lines that no pattern matches, and a line for each pattern that matches none."""
    patterns = [pattern for pattern, _ in reasons]
    unused = [pattern for pattern in patterns if not any(re.search(pattern, line) for line in lines)]
    return [line for line in lines if not any(re.search(pattern, line) for pattern in patterns)] + [
        f"{file}: nothing matches {pattern}" for pattern in unused]
