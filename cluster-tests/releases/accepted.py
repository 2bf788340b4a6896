"""The intended differences from what the previous release has recorded. Each must still occur.

Each entry is a pattern for the line that reports a difference, and the reason. Remove all entries after a release.
"""

import re
from collections.abc import Iterator

from changelog import is_announced

# Results that were wrong. The reason names the rule that they broke.
CORRECTED_RESULTS: list[tuple[str, str]] = [
    (r'^warnings > name beside a first name: was "Ann Lee", is "Annie Ann Lee"$',
     "A row means the same whatever the other rows are, and no first name is dropped."),
    (r'^(alerts|cluster) > alert (backup|component|group|member|queue) > API \w+ > subject: was "other", is "\2"$',
     "A warning has its true subject."),
    (r"^manual with --json > export.md: export juliet@example.org > output > left_out: lacks admin roles: ",
     "A person's export is complete, and so has their role."),
    (r'^operations > audit > entries > (account: was "nurse@example.org"|operation: was "push.test"), is ',
     "A `push.test` that has reached no device is recorded as failed, so no entry equals the old one."),
]
# Results of a changed default. The reason quotes its line under "Action needed" or "Safer defaults" in the changelog.
CHANGED_DEFAULTS: list[tuple[str, str]] = [
    (r"^(commands|manual with --json|backend(, declared)?) > (\S+: )?status > (output|body) > backups: was null, is \{|"
     r"^manual( with --json)? > \S+ backups create > "
     r'(exit code: was 1, is 0$|errors: lacks .*"unavailable"|output: was \[\], is \{"bytes")|'
     r"^manual with --json > \S+ backups list > output > (schedule|status): was null, is \{",
     "An embedded store is backed up each night"),
    # `settings` omits a value that is the default.
    (r'^operations > settings > entries > name: was "admin.undo_delete_days"', "can be undone for 30 days"),
    (r"^(commands > user (list|show tybalt\S+) > output|warnings > group.show, [\w ]+ > members) > "
     r'disabled > cause: was "left", is "suspended"$', "`user disable` suspends"),
    (r"^warnings > user.enable-many, disabled for a reason > warnings: lacks ",
     "`enable-many` and `--enable-listed` only leaving"),
    (r"^warnings > room.set, without an action > (status: was 200, is 422$|body: lacks )",
     "refuses a room that a user has created"),
    (r"^warnings > group.(create, everybody beside a restriction|change, no longer everybody): lacks warnings$|"
     r'^warnings > group.show, everybody beside a restriction > members > jid: was "pupil@',
     "leaves restricted accounts out"),
    (r"^notices > skipped notifications > (form: was |parts: lacks )",
     "reports the gap in a headline of its own"),
]
# The differences between the OpenAPI files.
DESCRIPTIONS: list[tuple[str, str]] = [
    (r"removed the enum constraint from the `\S*(/subject|members/items/state|UnsubscribedReason\])` response property",
     "These lists can grow, so they are strings with known values."),
    (r"/(room\.retract|group\.change-many): removed the optional property `warnings` from the response",
     "The first never had a warning. The second warned of restricted accounts, which a group of everybody leaves out."),
    (r"/user\.(un)?ban: the `jid` request property `format` changed from `account` to `address`",
     "It still takes an account, and now also another server's domain."),
]
PATTERNS = [pattern for pattern, _ in CORRECTED_RESULTS + CHANGED_DEFAULTS]


def is_accepted(difference: str) -> bool:
    return any(re.search(pattern, difference) for pattern in PATTERNS)


def misquoted() -> Iterator[str]:
    for _, quote in CHANGED_DEFAULTS:
        if not is_announced(quote):
            yield f"accepted.py: the changelog does not announce: {quote}"
