"""Finds each operation, event, warning and notice that no session reaches."""

import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

import inventory
from session import Release

# What no session has to reach: a pattern for its line, and the reason. Each must still be needed.
EXEMPTIONS = [
    (r"the alert: load$", "it needs a server that is too busy to empty a mailbox"),
    (r"the command: admin.reset$", "it needs a second factor, which only the console sets up; its refusal is recorded"),
    (r"the warning: (the deleted accounts stay in|it is not known whether|the account did not respond|"
     r"the account is removed, but not yet erased|"
     r"an interrupted attempt|\{from\} was not moved|the cluster member \{name\} does not respond)",
     "a part of the server has to fail at one moment within the operation"),
    (r"the warning: (unused invitations keep their old|the group \{group\} was deleted)",
     "they need a store of 0.3.0"),
    (r"the warning: \{account\} stays disabled by its login provider",
     "a login provider has to disable an account that is also banned"),
    (r"the warning: the clean-up \{\} erases the person", "it needs 100 accounts, which would change each list"),
    (r"the notice: Your offline storage was full, so PubSub notifications", "in 0.5.0, they have to wait for 30 days"),
    (r"the notice: Your offline storage was full, so PubSub notifications", "they have to wait for 30 days"),
    (r"the notice: \{count\} of the people whom you mentioned", "it needs 1,000 mentions that cannot be delivered"),
]


def unreached(release: Release, description: Any, reached: Iterable[list[str]]) -> Iterator[str]:
    """`reached` has the kind and the text of all that the sessions have met."""
    texts: dict[str, list[str]] = {}
    for kind, text in reached:
        texts.setdefault(kind, []).append(text)
    for kind, patterns in inventory.of(release, description).items():
        if not patterns:
            yield f"inventory.py finds no {kind} in the sources"
        for name, pattern in sorted(patterns.items()):
            if not any(re.search(pattern, text, re.DOTALL) for text in texts.get(kind, [])):
                yield f"{kind}: {name}"


def unlisted(release: Release, reached: Iterable[list[str]]) -> Iterator[str]:
    """The warnings that a session has met, and that are not recognized in the sources."""
    patterns = inventory.warnings(inventory.sources(release)).values()
    for kind, text in reached:
        if kind == "warning" and not any(re.search(pattern, text, re.DOTALL) for pattern in patterns):
            yield f"inventory.py does not find the warning {json.dumps(text)}"
