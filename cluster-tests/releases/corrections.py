"""The accepted differences from the previous release in generated sequences.

A new key is no difference, and no sequence chooses a new option. So each entry corrects a wrong result, and quotes the
rule that the result broke, or it changes a default, and quotes the changelog. Remove all entries after a release.
"""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import permutations
from string import Template
from typing import Any

from changelog import CHANGELOG, is_announced
from session import Release

# isort: split
from vocabulary import PEOPLE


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


DISABLING = r'"user\.(disable|disable-many|ban)"|"disable_missing": true'
# An export has an element with JSON for each cause.
EXPORTED_CAUSE = r'user\.export > .*data(: further \{"#": | > #: was )"\{\\"disabled\\"'
# The first signs of an account that is still disabled.
STILL_DISABLED = [r" > user\.(unban|enable|enable-many) > ", r': further \{"<": "failure", "\S+account-disabled"',
                  r" > (is_)?disabled: was (null|false|\d)", EXPORTED_CAUSE]
# Steps that give an account a cause, and those that no longer lift it.
UNLIFTED = [
    (r'"user\.ban"|"cause": "banned"', r'"user\.enable(-many)?"'),
    (r'"user\.disable"|"cause": "suspended"', r'"user\.enable-many"'),
    (r'"user\.disable(-many)?"', r'"user\.unban"'),
]
RESTRICTING, EVERYBODY = r'"restricted": true', r'"everybody": true'
LEAVING = r"(group\.(remove|delete|move|move-all)|user\.set-groups|sheet\.import)"
# The first signs of an account that is still restricted.
STILL_RESTRICTED = [r': further \{.*("condition": "|xmpp-stanzas\})forbidden"',
                    r"user\.export > .*data: further .*restrict",
                    r'(: missing \{"<": "message", "@from|chat\.list > .*: missing .*"from)": "\w+@rooms\.']
# Before the upgrade is finished, the status is 409.
REFUSED = r"result > (status: was 200, is (409|422)|exit code: was 0, is 1)$"


def naming(person: str, step: str) -> str:
    return rf'^(?=.*"{person}@).*({step})'


CORRECTIONS = [
    Correction("user.disable suspends", CHANGELOG.name, "expect `user disable` to suspend",
               after=[r'"user\.disable", "fields": \{(?![^}]*"cause")'],
               lines=[r' > disabled > cause: was "left", is "suspended"$', EXPORTED_CAUSE]),
    Correction("disable-many means leaving", CHANGELOG.name, "`disable-many` to mean that they have left",
               after=[r'"user\.disable-many", "fields": \{(?![^}]*"cause")[^}]*"reason"'],
               lines=[r' > disabled > cause: was "suspended", is "left"$', EXPORTED_CAUSE,
                      r" > user\.enable-many > result > \w+ > warnings: missing "]),
    Correction("an export names each cause", CHANGELOG.name, "Accounts that an import finds disabled are suspended",
               after=[DISABLING],
               lines=[r'user\.export > .* > #: was ("\{\\"disabled.*)\}\}", is \1,\\"cause\\":\\"\w+\\"\}\}"$']),
    Correction("a member has its true cause", CHANGELOG.name, "can be `left` or `suspended` instead of `banned`",
               after=[DISABLING], lines=[r' > reason: was "banned", is "(left|suspended)"$']),
    Correction("each cause has its reason", CHANGELOG.name, "Each cause keeps its own reason",
               after=[DISABLING, DISABLING], lines=[r" > disabled > reason: was ", EXPORTED_CAUSE]),
    *(Correction("a step lifts only its own cause", CHANGELOG.name, "If a program lifts bans or suspensions",
                 after=[naming(person, step) for step in steps], lines=STILL_DISABLED, diverges=True)
      for steps in UNLIFTED for person in PEOPLE),
    Correction("a restriction stays", CHANGELOG.name, "If leaving the last restricted group should free a person",
               after=[RESTRICTING, f'"{LEAVING}"'], diverges=True,
               lines=[*STILL_RESTRICTED, rf" > ({LEAVING}|room\.subscribe) > {REFUSED}"]),
    Correction("a restricted person goes offline for a former contact", "RFC 6121",
               """MUST send a presence stanza of type "unavailable" from all of the contact's online resources""",
               after=[RESTRICTING, f'"{LEAVING}"'],
               lines=[rf' > {LEAVING} > \S+: further \{{"<": "presence", .*"@type": "unavailable"\}}$']),
    # The release has warned of each such combination.
    *(Correction("everybody leaves restricted accounts out", CHANGELOG.name,
                 "If restricted accounts should share a group with everybody", after=list(after), diverges=True,
                 lines=[rf" > group\.(create|add|change|change-many) > (result > \w+: lacks warnings|{REFUSED})"])
      for after in permutations([RESTRICTING, EVERYBODY])),
    Correction("a move hides the history", CHANGELOG.name, "should read its room's earlier messages",
               after=['"room": true', r'"(group\.(move|move-all|remove)|user\.set-groups|sheet\.import)"'],
               lines=[r'hidehistory', r': further \{.*"@code": "104"'], diverges=True),
    Correction("room.set refuses a user's room", CHANGELOG.name, "calls `room.set` for rooms that users create",
               after=["<presence [^>]*@rooms", r'"room\.set", "fields": \{(?![^}]*"if_user_created")'],
               lines=[rf" > room\.set > {REFUSED}"], diverges=True),
    Correction("room.set keeps a ban", CHANGELOG.name, "The ban now stays", after=['"outcast"', r'"room\.set"'],
               lines=[r' > room\.set > .* > members > affiliation: was "\w+", is "outcast"$'], diverges=True),
]


def misquoted(release: Release) -> Iterator[str]:
    for correction in CORRECTIONS:
        source, quote = correction.source, correction.quote
        if source == CHANGELOG.name:
            if not is_announced(quote):
                yield f'corrections.py: "Action needed" in the changelog does not say: {quote}'
        elif source.endswith(".md") and quote not in " ".join(release.read(source).split()):
            yield f"corrections.py: {source} of {release.commit} does not say: {quote}"
