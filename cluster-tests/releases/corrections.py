"""The accepted differences from the previous release in generated sequences.

A new key is no difference, and no sequence chooses a new option. So each entry corrects a wrong result, and quotes the
rule that the result broke, or it changes a default, and quotes the changelog. Remove all entries after a release.
"""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from string import Template
from typing import Any

from changelog import CHANGELOG, is_announced
from session import Release


@dataclass(frozen=True)
class Correction:
    name: str
    # A page of the previous release, a specification, or "CHANGELOG.md" for a line under today's "Action needed".
    source: str
    quote: str
    # Patterns that steps must have matched in this order, up to the one that differs. In them, `$text` stands for what
    # the group `text` has matched in the line.
    after: list[str]
    # Patterns for the lines that report the difference.
    lines: list[str]
    # True if the two servers hold different data from then on. The comparison of that sequence ends with the step.
    diverges: bool = False
    # A further condition, about the match in the line and all results of the release.
    holds: Callable[[re.Match[str], list[Any]], bool] = lambda _match, _results: True

    def explains(self, line: str, steps: list[Any], results: list[Any]) -> bool:
        matches = (re.search(pattern, line) for pattern in self.lines)
        return any(match and self.holds(match, results) and self.is_caused_by(steps, match) for match in matches)

    def is_caused_by(self, steps: list[Any], match: re.Match[str]) -> bool:
        patterns = (Template(pattern).safe_substitute(match.groupdict()) for pattern in self.after)
        remaining = iter(map(json.dumps, steps))
        return all(any(re.search(pattern, step) for step in remaining) for pattern in patterns)


CORRECTIONS: list[Correction] = []


def misquoted(release: Release) -> Iterator[str]:
    for correction in CORRECTIONS:
        source, quote = correction.source, correction.quote
        if source == CHANGELOG.name:
            if not is_announced(quote):
                yield f'corrections.py: "Action needed" in the changelog does not say: {quote}'
        elif source.endswith(".md") and quote not in " ".join(release.read(source).split()):
            yield f"corrections.py: {source} of {release.commit} does not say: {quote}"
