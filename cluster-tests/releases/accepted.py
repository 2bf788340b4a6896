"""The intended differences from what the previous release has recorded. Each must still occur.

Each entry is a pattern for the line that reports a difference, and the reason. Remove all entries after a release.
"""

import re
from collections.abc import Iterator

from changelog import is_announced

# Results that were wrong. The reason names the rule that they broke.
CORRECTED_RESULTS: list[tuple[str, str]] = []
# Results of a changed default. The reason quotes its line under "Action needed" in the changelog.
CHANGED_DEFAULTS: list[tuple[str, str]] = []
# The differences between the OpenAPI files.
DESCRIPTIONS: list[tuple[str, str]] = []
PATTERNS = [pattern for pattern, _ in CORRECTED_RESULTS + CHANGED_DEFAULTS]


def is_accepted(difference: str) -> bool:
    return any(re.search(pattern, difference) for pattern in PATTERNS)


def misquoted() -> Iterator[str]:
    for _, quote in CHANGED_DEFAULTS:
        if not is_announced(quote):
            yield f'accepted.py: "Action needed" in the changelog does not say: {quote}'
