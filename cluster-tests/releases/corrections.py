"""The accepted differences from the previous release in generated sequences.

A new key is no difference, and no sequence chooses a new option. So each entry corrects a wrong result, and quotes the
rule that the result broke, or it changes a default, and quotes the changelog. Remove all entries after a release.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import permutations
from string import Template
from typing import Any

from changelog import CHANGELOG, is_announced
from session import Release

# isort: split
from vocabulary import PEOPLE


@dataclass(frozen=True)
class History:
    """The steps up to the one that differs, with the results of the release and of today's program."""

    steps: list[Any]
    old: list[Any]
    new: list[Any]


@dataclass(frozen=True)
class Correction:
    name: str
    # A page of the previous release, a specification, or "CHANGELOG.md" for an action or a default in it.
    source: str
    quote: str
    # Patterns that steps must have matched in this order, up to the one that differs. In them, `$text` stands for what
    # the group `text` has matched in the line.
    after: list[str]
    # Patterns for the lines that report the difference.
    lines: list[str]
    # True if the two servers hold different data from then on. The comparison of that sequence ends with the step.
    diverges: bool = False
    # A further condition, about the match in the line and the history.
    holds: Callable[[re.Match[str], History], bool] = lambda _match, _history: True

    def explains(self, line: str, history: History) -> bool:
        matches = (re.search(pattern, line) for pattern in self.lines)
        return any(match and self.is_caused_by(history.steps, match) and self.holds(match, history)
                   for match in matches)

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
UNAVAILABLE_RULE = """MUST send a presence stanza of type "unavailable" from all of the contact's online resources"""
FAILURE_KEYS = ["skipped", "bad_rows", "failure"]


def naming(person: str, step: str) -> str:
    return rf'^(?=.*"{person}@).*({step})'


def objects_in(value: Any) -> Iterator[dict[str, Any]]:
    """The JSON objects at each depth. A command nests its result in another way than the API."""
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from objects_in(item)


def is_difference_in(key: str, match: re.Match[str], history: History) -> bool:
    """True if the new result has this key once, and its value is the old count minus the new one."""
    values = re.findall(rf'"{key}": (\d+)', json.dumps(history.new[-1]["result"]))
    return values == [str(int(match["old"]) - int(match["new"]))]


def are_failures_reported(_match: re.Match[str], history: History) -> bool:
    """True if each audit entry that is no longer done has a call of its own whose result reports a failure."""
    done = {entry["id"] for entry in objects_in(history.old[-1]["result"]) if entry.get("outcome") == "done"}
    failed = Counter(entry["operation"] for entry in objects_in(history.new[-1]["result"])
                     if entry.get("outcome") == "failed" and entry["id"] in done)
    reported = Counter(step["operation"] for step, observed in zip(history.steps, history.old, strict=True)
                       if any(one.get(key) for one in objects_in(observed["result"]) for key in FAILURE_KEYS))
    return bool(failed) and failed <= reported


def are_repeats_omitted(match: re.Match[str], history: History) -> bool:
    """True if the audit log lacks no more entries than the token has repeated calls for a target."""
    calls = [(step["operation"], step["fields"].get("jid") or step["fields"].get("room"))
             for step in history.steps if "operation" in step and not step.get("is_command")]
    targeted = [call for call in calls if call[1]]
    return 0 < int(match["old"]) - int(match["new"]) <= len(targeted) - len(set(targeted))


def is_group_only_in_bad_rows(match: re.Match[str], history: History) -> bool:
    """True if the release's own preview has bad rows, and puts nobody into the group."""
    objects = list(objects_in(history.old[-1]["result"]))
    is_joined = any(match["group"] in one.get(key, []) for one in objects for key in ("groups", "joins"))
    return any(one.get("bad_rows") for one in objects) and not is_joined


def is_sender_blocked(match: re.Match[str], history: History) -> bool:
    """True if the export's own block list has the sender."""
    items = objects_in(history.new[-1]["result"])
    return any(item.get("@action") == "deny" and item.get("@value") == match["sender"] for item in items)


def is_sender_asleep(_match: re.Match[str], history: History) -> bool:
    """True if the last step's device reads nothing, and so cannot show the error that it was sent."""
    sender = history.steps[-1]["device"]
    actions = [step["action"] for step in history.steps if step.get("device") == sender and step["action"] != "send"]
    return actions[-1:] == ["sleep"]


def is_desk_online(results: list[Any], person: str) -> bool:
    """What the events so far say."""
    types = [event["type"] for observed in results for event in observed["events"]
             if event["type"].startswith("device.") and event["data"]["account"].startswith(f"{person}@")
             and event["data"]["resource"] == "desk"]
    return types[-1:] == ["device.online"]


def was_desk_held_back(match: re.Match[str], history: History) -> bool:
    """True if the event is right, and the release has not yet reported the desk's login.

    The release delays a login while a resource is missing, even a phone whose tag is connected.
    """
    person, desk = match["person"], f"{match['person']}/desk"
    was_online = is_desk_online(history.new[:-1], person)
    if is_desk_online(history.old, person):
        return False
    if match["state"] == "online":
        return not was_online and any(element["<"] == "success" for element in history.new[-1].get(desk, []))
    received = [element["<"] for observed in history.new for element in observed.get(desk, [])]
    actions = [step["action"] for step in history.steps if step.get("device") == desk]
    return was_online and (received[-1:] == ["end"] or actions[-1:] == ["lose link"])


def has_phone_gone(match: re.Match[str], history: History) -> bool:
    """True if an event has this cause for the phones' tag."""
    return any(one.get("resource") == "phone" and one.get("cause") == match["cause"]
               for one in objects_in(history.new[-1]["events"]))


def has_unstamped_placeholder(match: re.Match[str], history: History) -> bool:
    """True if the device has got an empty message without a delay, in place of one that a block withdrew."""
    return any(element["<"] == "message" and all(key[0] in "<@" for key in element)
               for element in history.new[-1][match["device"]])


CORRECTIONS = [
    Correction("user.disable suspends", CHANGELOG.name, "`user disable` suspends",
               after=[r'"user\.disable", "fields": \{(?![^}]*"cause")'],
               lines=[r' > disabled > cause: was "left", is "suspended"$', EXPORTED_CAUSE]),
    Correction("disable-many means leaving", CHANGELOG.name, "`disable-many` means that people have left",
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
    *(Correction("a step lifts only its own cause", CHANGELOG.name, "`user unban` lifts only a ban",
                 after=[naming(person, step) for step in steps], lines=STILL_DISABLED, diverges=True)
      for steps in UNLIFTED for person in PEOPLE),
    Correction("a restriction stays", CHANGELOG.name, "A restriction stays when a person leaves",
               after=[RESTRICTING, f'"{LEAVING}"'], diverges=True,
               lines=[*STILL_RESTRICTED, rf" > ({LEAVING}|room\.subscribe) > {REFUSED}",
                      r' > sheet\.import > result > body > kind: was "conflict", is "unavailable"$']),
    Correction("a restriction stays for a sleeping sender", CHANGELOG.name, "A restriction stays when a person leaves",
               after=[RESTRICTING, f'"{LEAVING}"'], holds=is_sender_asleep, diverges=True,
               lines=[r' > send > events: missing .*"message\.received"\}$']),
    Correction("a restricted person goes offline for a former contact", "RFC 6121", UNAVAILABLE_RULE,
               after=[RESTRICTING, f'"{LEAVING}"'],
               lines=[rf' > {LEAVING} > \S+: further \{{"<": "presence", .*"@type": "unavailable"\}}$']),
    Correction("an acknowledgement waits with that presence for a sleeping client", "RFC 6121", UNAVAILABLE_RULE,
               after=[RESTRICTING, '"sleep"', f'"{LEAVING}"', '"wait"'], diverges=True,
               lines=[r' > sessions > peer: was null, is "<random>"$']),
    # The release has warned of each such combination.
    *(Correction("everybody leaves restricted accounts out", CHANGELOG.name,
                 "leaves restricted accounts out", after=list(after), diverges=True,
                 lines=[rf" > group\.(create|add|change|change-many) > (result > \w+: lacks warnings|{REFUSED})"])
      for after in permutations([RESTRICTING, EVERYBODY])),
    Correction("a move hides the history", CHANGELOG.name, "hide the history of the group's room",
               after=['"room": true', r'"(group\.(move|move-all|remove)|user\.set-groups|sheet\.import)"'],
               lines=[r'hidehistory', r': further \{.*"@code": "104"'], diverges=True),
    Correction("room.set refuses a user's room", CHANGELOG.name, "refuses a room that a user has created",
               after=["<presence [^>]*@rooms", r'"room\.set", "fields": \{(?![^}]*"if_user_created")'],
               lines=[rf" > room\.set > {REFUSED}"], diverges=True),
    Correction("counts are of what has changed", CHANGELOG.name, "Add `unchanged` to get the old number", after=[],
               lines=[r" > (user\.(enable-many|disable-many|trash|restore)|group\.move) > result"
                      r" > \w+ > changed: was (?P<old>\d+), is (?P<new>\d+)$"],
               holds=partial(is_difference_in, "unchanged")),
    Correction("room.set keeps a ban", CHANGELOG.name, "`room.set` keeps the ban of a person whom it lists",
               after=['"outcast"', r'"room\.set"'],
               lines=[r' > room\.set > .* > members > affiliation: was "\w+", is "outcast"$'], diverges=True),
    Correction("a device has the name of its tag", CHANGELOG.name, "of a client with Bind 2 is its tag",
               after=[], lines=[r' > events > data > resource: was "phone/\w+", is "phone"$']),
    *(Correction("phones with one tag are one device", CHANGELOG.name, "Clients that share a tag are one device",
                 after=[f'"{person}/{phone}"' for phone in phones],
                 lines=[rf' > events: missing .*"resource": "phone/{person}\d".*"device\.o(n|ff)line"'])
      for phones in permutations(["phone-1", "phone-2"]) for person in PEOPLE),
    *(Correction("the last phone decides the cause", CHANGELOG.name, "Clients that share a tag are one device",
                 after=[f'"{person}/{phone}"' for phone in phones], holds=has_phone_gone,
                 lines=[r' > events > data > cause: was "\w+", is "(?P<cause>\w+)"$'])
      for phones in permutations(["phone-1", "phone-2"]) for person in PEOPLE),
    *(Correction("a second phone delays no login", CHANGELOG.name, "Clients that share a tag are one device",
                 after=[f'"$person/{phone}"' for phone in phones], holds=was_desk_held_back,
                 lines=[r' > events: further \{"data": \{"account": "(?P<person>\w+)@[^}]*"resource": "desk"\}'
                        r'.*"device\.(?P<state>online|offline)"\}$'])
      for phones in permutations(["phone-1", "phone-2"])),
    *(Correction("a moved registration outlasts its first phone", CHANGELOG.name,
                 "To silence one of two such phones, register the new phone's token",
                 after=[f'"$person/{first}"', r'"push\.register".*"$person@.*"resource": "phone"',
                        f'"$person/{second}"', r'"client\.remove"'],
                 lines=[r' > (push_resources: further |push\.test > .*: further .*"resource": )'
                        r'"phone/(?P<person>[a-z]+)\d"'], diverges=True)
      for first, second in permutations(["phone-1", "phone-2"])),
    Correction("Android counts its notifications", CHANGELOG.name, "has no `notification_count`", after=[],
               lines=[r" > pushes > android > notification: lacks notification_count: \d+$"]),
    Correction("a reported failure is audited as one", CHANGELOG.name, "has the outcome `failed` in the audit log",
               after=[], holds=are_failures_reported,
               lines=[r' > audit > result > (body > entries|output) > '
                      r'(outcome: was "done", is "failed"|error: was null, is "<sentence>")$']),
    Correction("a token's repeated read is audited once", CHANGELOG.name, "only the first of a day for each target",
               after=[], holds=are_repeats_omitted, diverges=True,
               lines=[r" > audit > result > \w+ > (entries > )?id: was (?P<old>\d+), is (?P<new>\d+)$"]),
    Correction("online means connected", CHANGELOG.name, "Online means connected",
               after=['"restart"|"lose link"', '"announce".*"online": true'], diverges=True,
               lines=[r" > announce > result > \w+ > sent: was (?P<old>\d+), is (?P<new>\d+)$"],
               holds=lambda match, _history: int(match["new"]) < int(match["old"])),
    Correction("a count has the resumable accounts apart", CHANGELOG.name,
               "Add `resumable` to `online` to get the old number", after=[],
               lines=[r" > user\.count > result > \w+ > online: was (?P<old>\d+), is (?P<new>\d+)$"],
               holds=partial(is_difference_in, "resumable")),
    Correction("a request is listed", CHANGELOG.name, "`contact.list` also lists contact requests",
               after=["type='subscribe'"],
               lines=[r' > contact\.list > result > .*: further .*"is_request_only": true']),
    Correction("a room's last message is reported as missed", "docs/webhooks.md",
               "If none of the person's clients is connected, the event is sent within 5 seconds",
               after=["<message id='$id'"],
               lines=[r' > room\.destroy > events: further .*"message_id": "(?P<id>step\d+)"'
                      r'.*"room\.message\.missed"\}$']),
    Correction("friends have no request waiting", "docs/accounts.md", "(contact list) without a request",
               after=["<presence id='$id' type='subscribe'", r'"user\.befriend"'],
               lines=[r': (missing |lacks \S+presence: \[)\{"<": "presence", [^}]*"@id": "(?P<id>step\d+)",'
                      r' [^}]*"@type": "subscribe"\}\]?$']),
    Correction("a bad row creates no group", CHANGELOG.name, "leaves out a group that only bad rows name", after=[],
               lines=[r' > sheet\.import > result > \w+ > new_groups: missing "(?P<group>\w+)"$'],
               holds=is_group_only_in_bad_rows),
    Correction("a block holds messages back", CHANGELOG.name, "holds back the sender's offline messages",
               after=["<message id='$id'", "<block [^>]*>.*jid='$sender'"], holds=is_sender_blocked,
               lines=[r' > user\.export > .* > offline-messages > \S+message: further '
                      r'\{"<": "message", "@from": "(?P<sender>[^"/]+)[^"]*", "@id": "(?P<id>step\d+)"']),
    Correction("a held message is replaced at the resumption", CHANGELOG.name,
               "holds back the sender's offline messages", after=['"lose link"', "<block "],
               lines=[r" > (?P<device>\w+/[\w-]+): lacks \{urn:xmpp:delay\}delay: "], holds=has_unstamped_placeholder),
    Correction("a held message is bounced when its account is erased", CHANGELOG.name,
               "holds back the sender's offline messages", diverges=True,
               after=["<message id='$id'", r"""(<block |"block\.add").*['"]$sender"""],
               lines=[r' > user\.delete(-many)? > \S+: further \{"<": "message", [^}]*"@id": "(?P<id>step\d+)",'
                      r' "@to": "(?P<sender>[^"/]+)[^"]*", "@type": "error"']),
]


def misquoted(release: Release) -> Iterator[str]:
    for correction in CORRECTIONS:
        source, quote = correction.source, correction.quote
        if source == CHANGELOG.name:
            if not is_announced(quote):
                yield f"corrections.py: the changelog does not announce: {quote}"
        elif source.endswith(".md") and quote not in " ".join(release.read(source).split()):
            yield f"corrections.py: {source} of {release.commit} does not say: {quote}"
