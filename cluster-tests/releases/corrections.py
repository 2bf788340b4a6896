"""The accepted differences from the previous release in generated sequences.

A new key is no difference, and no sequence chooses a new option. So each entry corrects a wrong result, and quotes the
rule that the result broke. Remove all entries after a release.
"""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from string import Template
from typing import Any

from session import Release


@dataclass(frozen=True)
class Correction:
    name: str
    # A page of the previous release, or a specification.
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


def was_never_delivered(match: re.Match[str], results: list[Any]) -> bool:
    """Otherwise the further message is a duplicate."""
    received = [stanzas for result in results for name, stanzas in result.items() if name == match["device"]]
    return f'"{match["text"]}"' not in json.dumps(received)


def was_never_reported(match: re.Match[str], results: list[Any]) -> bool:
    """Otherwise the further event is a duplicate."""
    events = [event for result in results for event in result.get("events", [])]
    missed = [event["data"] for event in events if event["type"] == "room.message.missed"]
    return all((data["account"], data["body"]) != (match["account"], match["text"]) for data in missed)


def lacks_only_returned_changes(match: re.Match[str], results: list[Any]) -> bool:
    """Otherwise a lower count of offline messages is a loss."""
    if "was" not in match.groupdict():
        return True
    returned = re.findall(RETURNED_CHANGE, json.dumps(results, sort_keys=True))
    return 0 < int(match["was"]) - int(match["now"]) <= len(returned)


def has_removed_a_marker(_match: re.Match[str], results: list[Any]) -> bool:
    """Otherwise the missing retraction is that of a real message."""
    text = json.dumps(results, sort_keys=True)
    markers = re.findall(r'"@id": "(step\d+)"[^\[]*chat-markers:0\}displayed', text)
    return any(f'"is_removed": true, "kind": "message", "message_id": "{marker}"' in text for marker in markers)


GROUP_GETS_ROOM = r'"group\.(create|change|change-many)".*"room": true'
RETURNED_CHANGE = r'"@from": "\+groups@[^"]+", "@to": "[^"]+", "@type": "error"'
OFFLINE_COUNT = r"> user\.show > result > .*offline_messages: was (?P<was>\d+), is (?P<now>\d+)$"
CONTACT_NAME = r"(roster\}query > item > @name|contact\.list > result > .* > name)"
# A contact has a name from the sequence, in place of another one.
CONTACT_HAS_GIVEN_NAME = rf'{CONTACT_NAME}: was "\w+", is "(?P<text>text\d+)"$'

CORRECTIONS = [
    Correction(
        "a ban is known as one, also without a reason",
        "docs/spreadsheet.md", "the preview warns about those that were banned or disabled with a reason",
        after=[r'"user\.ban"'],
        lines=[r'data > #: was "(?P<same>.*)\}\}", is "(?P=same),\\"cause\\":\\"banned\\"\}\}"$',
               r"> user\.enable-many > result > (output|body) > warnings: further "]),
    Correction(
        "a disabling without a reason keeps the earlier reason",
        "docs/spreadsheet.md", "the preview warns about those that were banned or disabled with a reason",
        after=[r'"user\.(disable|disable-many|ban)".*"reason"', r'"(user\.(disable|disable-many|ban)|sheet\.import)"'],
        lines=[r'> disabled > reason: was null, is "text\d+"$',
               r"> user\.enable-many > result > (output|body) > warnings: further ",
               r'> #: was .*"reason\\":null.*, is .*"reason\\":\\"text\d+']),
    Correction(
        "a message that a reply has crossed is delivered",
        "docs/promise.md", "Each message reaches at least one of the recipient's clients",
        after=[r"type='(chat|groupchat)'><body>|message\.send|stanza\.send"] * 2,
        lines=[r'^app.* > (?P<device>\w+/[\w-]+): further \{"<": "message", .*"#": "(?P<text>text\d+)", "<": "body"'],
        holds=was_never_delivered),
    Correction(
        "a marker that a reply has crossed is delivered",
        "docs/promise.md", "Each message reaches at least one of the recipient's clients",
        after=[r"mark as read", r"type='chat'><body>|message\.send|stanza\.send"],
        lines=[r'^app.* > (?P<device>\w+/[\w-]+): further \{"<": "message", .*"@id": "(?P<text>step\d+)"'
               r".*chat-markers:0\}displayed"],
        holds=was_never_delivered),
    Correction(
        "a room's message that a reply has crossed, and that no device has received, is reported as missed",
        "docs/webhooks.md", "an occupant who has lost the connection, does not acknowledge the message",
        after=[r"type='groupchat'><body>|message\.send|stanza\.send"] * 2,
        lines=[r'^app.* > events: further \{"data": \{"account": "(?P<account>[^"]+)".*"body": "(?P<text>text\d+)"'
               r'.*"type": "room\.message\.missed"'],
        holds=was_never_reported),
    Correction(
        "the id of a push registration belongs to one device token",
        "docs/app-push.md", "It works for as long as the registration exists.",
        after=[r'"push\.register".*"resource"'],
        # The audit log has the id that a removal was given.
        lines=[r'> (id|audit > .* > detail): was "(?P<name>/\w+)", is "(?P=name)~[\w-]{12}"$']),
    Correction(
        "the id of a replaced push registration removes nothing",
        "docs/app-push.md", "It works for as long as the registration exists.",
        after=[r'"push\.register".*"resource"', r'"push\.register".*"resource"', r'"client\.remove"'],
        lines=[r"> client\.remove > result > (status: was 200, is 404|exit code: was 0, is 1)$"], diverges=True),
    Correction(
        "room.set adds a person whose account was deleted",
        "docs/app-rooms.md", "The account does not exist yet, or was deleted. | When it is restored or created",
        after=[r'"user\.(remove|delete-many)"(?!.*"everywhere": true)', r'"room\.set"'],
        lines=[r'> room\.set > result > \w+ > members > affiliation: was "none", is "(member|admin|owner)"$',
               # The call may now be refused because of that person, as for a nickname that is taken.
               r'> room\.set > result > \w+: (lacks members:|missing) .*"affiliation": "none", [^}]*"no_account"'],
        diverges=True),
    Correction(
        "a dormant colleague is a contact for a script",
        "docs/groups.md", "Messages that still reach it are stored.",
        after=[r'"user\.(disable|disable-many|trash|ban)"'],
        lines=[r"> hooks > is_contact: was false, is true$"]),
    Correction(
        "a colleague returns with the name that the person gave them",
        "docs/groups.md", "When you enable or restore the account, it is an ordinary member again.",
        after=[r"jabber:iq:roster'><item [^>]*name=", r'"user\.(disable|disable-many|trash|ban)"',
               r'"(user\.(enable|enable-many|restore|unban)|sheet\.import)"'],
        lines=[rf'{CONTACT_NAME}: was (null|"\w+"), is "\w+"$']),
    Correction(
        "chat.read accepts the empty id that chat.list returns",
        "docs/api.md", "It also appears as `id` or `last_id` in lists",
        after=[r'"chat\.list"', r'"chat\.read".*"last_id"'],
        lines=[r"> chat\.read > result > (status: was 404, is 200|body: lacks (error|kind): )",
               r"> chat\.read > result > (exit code: was 1, is 0|errors: missing .*not-found|output: further )",
               r'> audit > result > .*entries > (error: was "<sentence>", is null|outcome: was "failed", is "done")$']),
    Correction(
        "a repeated node.subscribe does not send the last item again",
        "docs/nodes.md", "`on_sub` sends it to each new subscriber.",
        after=[r'"node\.subscribe"|<subscribe ', r'"node\.subscribe"'],
        lines=[r'> node\.subscribe > [\w/-]+: missing \{"<": "message", .*pubsub#event\}event.*urn:xmpp:delay']),
    Correction(
        "a node's form has a number as max_payload_size",
        "docs/nodes.md", "`max_payload_size` | 196,608 | The maximum size of an item in bytes.",
        after=[r"<(configure|default)\b"],
        lines=[r'> field pubsub#max_payload_size > value > #: was "max", is "\d+"$',
               # A PEP node has no limit of its own by default.
               r'> field pubsub#max_payload_size: lacks value: \[\{"#": "max"']),
    Correction(
        "those with whom a group's room begins are told of it, since some apps have no bookmarks",
        "docs/groups.md", "To make users join a default room automatically (autojoin), give their group a room.",
        after=[GROUP_GETS_ROOM],
        lines=[r': further \{.*"@from": "\w+@rooms\..*"body": .*"@affiliation": "member", .*"@code": "101"',
               r'> group\.[\w-]+ > events: further .*"body": "<sentence>[^"]*", "from": "\w+@rooms\.',
               r'> group\.[\w-]+ > pushes: further .*"last-message-sender": "\w+@rooms\.',
               OFFLINE_COUNT],
        holds=lambda match, _: "was" not in match.groupdict() or int(match["now"]) > int(match["was"])),
    Correction(
        "an offline member gets the notice of a group's room before that of the membership's end",
        "docs/groups.md", "To make users join a default room automatically (autojoin), give their group a room.",
        after=[GROUP_GETS_ROOM, r'"group\.(change|change-many)".*"no_room": true|"group\.(remove|move|move-all)"'],
        # The comparison pairs the new notice with the only one of the release.
        lines=[r'muc#user\}x > item > @affiliation: was "none", is "member"$',
               r': further \{.*"@from": "\w+@rooms\..*"body": .*"@affiliation": "none", .*"@code": "101"']),
    Correction(
        "an app that saves its bookmarks does not delete a group's room that it has not known",
        "docs/groups.md", "bookmarks (saved rooms), and their apps join it.",
        after=[GROUP_GETS_ROOM, r"<storage xmlns='storage:bookmarks'>"],
        lines=[r'> items > item: further \{"<": "item", "@id": "\w+@rooms\.example\.org".*"@autojoin": "true"',
               r'storage > conference: further \{"<": "conference", "@autojoin": "true", '
               r'"@jid": "\w+@rooms\.example\.org"']),
    Correction(
        "the notices of a group's room have the group's name",
        "docs/groups.md", "`--name` sets the name that users see",
        after=[r'"group\.(create|change)".*"name"'],
        lines=[r'> (body( > #)?|last-message-body): was "<sentence>", is "<sentence> text\d+"$']),
    Correction(
        "a further common group does not replace or hide the name from group.add",
        "docs/groups.md", "`--name` sets the name under which the other members see it.",
        after=[r'"group\.add".*"name": "$text"'],
        lines=[CONTACT_HAS_GIVEN_NAME]),
    Correction(
        "the name from group.add returns after the upgrade, if a nickname has replaced it through a further group",
        "docs/groups.md", "`--name` sets the name under which the other members see it.",
        after=[r'"group\.add".*"name": "$text"', r"protocol/nick'", r'"restart"'],
        lines=[r': further \{"<": "iq", .*"@type": "set", "\{jabber:iq:roster\}query".*"@name": "(?P<text>text\d+)"']),
    Correction(
        "a nickname does not replace the name from a spreadsheet",
        "docs/spreadsheet.md", "The person's full name.",
        after=[r'"sheet\.import".*\b$text\b', r"protocol/nick'"],
        lines=[CONTACT_HAS_GIVEN_NAME]),
    Correction(
        "a profile does not replace the name from a spreadsheet, so a repeated import has nothing to change",
        "docs/spreadsheet.md", "The person's full name.",
        after=[r'"sheet\.import"', r"protocol/nick'|<vCard ", r'"sheet\.import"'],
        lines=[r"> sheet\.import > result > (status: was 409, is 200|exit code: was 1, is 0)$"], diverges=True),
    Correction(
        "the exported list has an administrator's name, so its import does not replace that with the profile's",
        "docs/spreadsheet.md", "The person's full name.",
        after=[r'"(profile\.change|sheet\.import)".*\b$text\b', r"protocol/nick'|<vCard "],
        lines=[r'> sheet\.export > result > body > csv: was "(?P<start>.*)text\d+(?P<end>\\".*)", '
               r'is "(?P=start)(?P<text>text\d+)(?P=end)"$']),
    Correction(
        "a group member's change is not returned with an error after a crash",
        "docs/groups.md", "A member appears under the nickname in their profile, and a later change of it reaches",
        after=[r'"group\.|"sheet\.import"', r'"restart": "SIGKILL"'],
        lines=[rf": (missing|lacks) .*{RETURNED_CHANGE}", OFFLINE_COUNT], holds=lacks_only_returned_changes,
        diverges=True),
    Correction(
        "an account whose session has ended in a crash has been seen",
        "docs/accounts.md", "with their state and when each was last seen",
        after=[r'"restart": "SIGKILL"'],
        lines=[r'> seen_seconds: was null, is "<number>"$']),
    Correction(
        "a ban does not announce a read marker as a removed message",
        "docs/moderate.md", "A ban deletes the spammer's messages",
        after=[r"mark as read", r'"user\.ban"'],
        lines=[r"> user\.ban > result > \w+ > room_messages: was (?P<was>\d+), is (?P<now>\d+)$"],
        holds=lambda match, _: int(match["now"]) < int(match["was"]), diverges=True),
    Correction(
        "an erasure does not announce a read marker as a removed message",
        "docs/accounts.md", "Also the person's traces in other accounts, rooms and nodes",
        after=[r"mark as read", r'"user\.remove".*"(everywhere|room_messages)": true'],
        lines=[r'> user\.remove > events: missing .*"kind": "retraction"'], holds=has_removed_a_marker, diverges=True),
    Correction(
        "a contact that the server has added has an administrator's name, or else the current one of its profile",
        "docs/accounts.md", "The user's contacts are notified of the change.",
        after=[r'"user\.befriend"|"profile\.change".*"name"'],
        lines=[rf'{CONTACT_NAME}: was (null|"\w+"), is "\w+"$',
               r'> [\w/-]+: (further|missing) \{"<": "iq", .*"@type": "set", "\{jabber:iq:roster\}query".*"@name": ']),
    Correction(
        "a nickname that does not replace an administrator's name causes no push before that of a renamed group",
        "docs/accounts.md", "The user's contacts are notified of the change.",
        after=[r'"profile\.change".*"name"', r"protocol/nick'", r'"group\.change".*"name": "$text"'],
        # The comparison pairs the only new push with the first of the release.
        lines=[r'roster\}query > item > group > #: was "\w+", is "(?P<text>text\d+)"$']),
]


def misquoted(release: Release) -> Iterator[str]:
    for correction in CORRECTIONS:
        is_page = correction.source.endswith(".md")
        if is_page and correction.quote not in " ".join(release.read(correction.source).split()):
            yield f"corrections.py: {correction.source} of {release.commit} does not say: {correction.quote}"
