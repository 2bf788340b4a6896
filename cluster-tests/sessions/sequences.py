"""Generates sequences from seeds: an operator, a backend and some devices take turns on one server.

A sequence has three people, two rooms and two groups, and only a few subjects, so that most steps depend on earlier
ones. The inputs of operations come from a release's OpenAPI file, and the stanzas from `generator.py`. A step is JSON:

    {"operation": NAME, "fields": {...}}      a call, or with "is_command" the same as a command
    {"device": NAME, "action": NAME, ...}     see `Device` in ../releases/device.py
    {"wait": SECONDS}
    {"restart": SIGNAL}

A call's "source" names earlier calls, whose results supply further fields when it is played.
"""

import itertools
import random
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import generator
import vocabulary
from vocabulary import DOMAIN, GROUPS, PEOPLE, ROOMS, Vocabulary

Step = dict[str, Any]
# The steps between the opening and the final reads.
LENGTH = 60
# An old and a new phone log in by Bind 2 with the same tag.
DEVICE_KINDS = ["phone-1", "phone-2", "desk"]
COMMAND_SHARE = 0.12
# So many calls are followed by a copy in which a required field is null, as if a variable of the backend were unset.
NULL_SHARE = 0.08


@dataclass(frozen=True)
class Subject:
    """Its operations, and what devices send. A name that is listed twice is chosen twice as often."""

    operations: str
    stanzas: str = ""


SUBJECTS = {
    "accounts": Subject(
        "user.add user.add user.remove user.remove user.disable user.disable user.enable user.enable user.trash "
        "user.restore user.disable-many user.enable-many user.delete-many user.deleted user.list user.show "
        "user.count user.passwd check.login", "chat"),
    "arrivals": Subject(
        "user.bulk user.onboard sheet.import sheet.import sheet.export invite invitation.list invitation.links "
        "invitation.revoke user.search user.select user.reset welcome.change welcome.show user.trash user.remove"),
    "groups": Subject(
        "group.create group.add group.add group.remove group.change group.change-many group.delete group.move "
        "group.move-all group.list group.search group.show user.groups user.set-groups user.unrestrict contact.list",
        "name_contact nickname chat private"),
    "contacts": Subject(
        "contact.add contact.remove contact.list user.befriend block.add block.remove block.list profile.change "
        "profile.show profile.list profile.list.page", "name_contact nickname roster roster presence blocking vcard"),
    "chats": Subject(
        "message.send message.send stanza.send chat.list chat.list chat.read chat.read chat.mute chat.messages "
        "chat.delete chat.delete-message archive.search archive.export archive.delete announce trace user.export",
        "chat chat chat marker amend inbox archive carbons"),
    "rooms": Subject(
        "room.create room.config room.affiliate room.affiliate room.destroy room.list room.show room.post "
        "room.history room.message room.retract room.clear-history room.defaults room.set-defaults user.rooms "
        "user.owned-rooms", "room room room join groupchat mention amend"),
    "tickets": Subject(
        "room.set room.set room.set room.subscribe room.unsubscribe room.subscribers room.post room.message "
        "chat.list chat.list chat.read user.rooms user.export",
        "groupchat groupchat groupchat mention marker inbox subscribers"),
    "devices": Subject(
        "push.register push.register push.register client.list client.remove client.remove client.list.page "
        "check.push check.push.page push.test session.list session.kick message.send", "chat chat"),
    "nodes": Subject(
        "node.create node.delete node.list node.publish node.publish node.subscribe node.unsubscribe node.set "
        "node.show node.items", "pubsub pep"),
    "moderation": Subject(
        "user.ban user.unban user.banned report.list report.show report.dismiss admin.grant admin.revoke admin.list "
        "audit user.ban-many user.cleanups user.mute user.unmute user.muted", "report chat groupchat"),
}
# The configuration for an app has no passwords and no PubSub.
APP_SUBJECTS = ["accounts", "accounts", "chats", "contacts", "devices", "devices", "groups", "moderation", "rooms",
                "tickets", "tickets", "tickets"]
# Each other operation: a pattern for its name, and the reason. `operations.py` and `alerts.py` call each of them once.
NOT_STEPS = [
    (r"^(status|overview|warnings|settings|space\..*|backups\..*|clock\.confirm)$",
     "it describes the machine, or the program's version"),
    (r"^(cluster|s2s|ldap|certificate|component|file)\.|^check\.dns", "it needs a further server or service"),
    (r"^domain\.", "no other step could use a further domain"),
    (r"^(token\..*|whoami|webhook\..*|script\.list|push\.list)$", "its result depends on no other step"),
]


def unplayed(description: Any) -> list[str]:
    """A line for each operation that no subject has."""
    played = {name for subject in SUBJECTS.values() for name in subject.operations.split()}
    return [name for path in description["paths"] if (name := path.removeprefix("/api/v1/")) not in played]


class Writer:
    """Writes the steps of one sequence."""

    def __init__(self, seed: int, description: Any, is_for_app: bool) -> None:
        self.chance, self.numbers = random.Random(seed), itertools.count(1)
        self.words = Vocabulary(self.chance, self.numbers, description, has_passwords=not is_for_app)
        subjects = APP_SUBJECTS if is_for_app else [*SUBJECTS, "accounts", "groups", "groups"]
        self.subjects = self.chance.sample(subjects, self.chance.randint(2, 3))

    def device(self) -> str:
        return f"{self.words.person()}/{self.chance.choices(DEVICE_KINDS, [3, 1, 1])[0]}"

    def call(self, operation: str) -> Step:
        step: Step = {"operation": operation, "fields": self.words.fields(operation)}
        if source := self.words.source(operation):
            step["source"] = source
        # A command reads all pages, and that for an export is another operation.
        if self.chance.random() < COMMAND_SHARE and "limit" not in step["fields"] and operation != "user.export":
            step["is_command"] = True
        return step

    def stanza(self, kind: str) -> Step:
        device = self.device()
        if kind in ("marker", "amend"):
            action = "mark as read" if kind == "marker" else self.chance.choice(["correct", "retract"])
            return {"device": device, "action": action, "id": f"step{next(self.numbers)}"}
        own = device.partition("/")[0]
        author = generator.Author(f"ANN/{own}", self.chance, self.numbers)
        writers: dict[str, Callable[[], generator.Step]] = {
            "chat": author.chat, "join": author.join, "groupchat": author.groupchat, "mention": author.mention,
            "name_contact": author.name_contact, "nickname": author.publish_nickname, "inbox": author.inbox,
            "report": author.report,
        }
        if kind in writers:
            step = writers[kind]()
        else:
            change, reads = generator.SUBJECTS[kind]
            step = change(author) if self.chance.random() < 0.8 else self.chance.choice(reads(author))
        other = self.chance.choice([person for person in PEOPLE if person != own])
        names = {"ANN": f"{own}@{DOMAIN}", "BOB": f"{other}@{DOMAIN}", "NOBODY": f"nobody@{DOMAIN}",
                 "ROOM": self.words.room(), "ROOMS": f"rooms.{DOMAIN}", "NODES": f"pubsub.{DOMAIN}",
                 "NODE": vocabulary.NODE, "DOMAIN": DOMAIN, "Desk": other.title(), "@ID@": f"step{next(self.numbers)}"}
        xml = re.sub(r"@ID@|\bDesk\b|\b[A-Z]{3,6}\b", lambda word: names.get(word[0], word[0]), step.xml)
        return {"device": device, "action": "send", "xml": xml}

    def connection(self) -> Step:
        action = self.chance.choice(["log in", "log in", "log out", "log out", "sleep", "sleep", "wake", "lose link",
                                     "lose link", "resume", "resume"])
        step = {"device": self.device(), "action": action}
        if action == "log in" and self.chance.random() < 0.3:
            step["credentials"] = self.chance.choice(["wrong", "old"])
        return step

    def step(self) -> Step:
        subject, draw = SUBJECTS[self.chance.choice(self.subjects)], self.chance.random()
        if draw < 0.01:
            return {"restart": self.chance.choice(["SIGTERM", "SIGKILL"])}
        if draw < 0.06:
            return {"wait": self.chance.choice([2, 16, 40])}
        if draw < 0.24:
            return self.connection()
        if draw < 0.54 and subject.stanzas:
            return self.stanza(self.chance.choice(subject.stanzas.split()))
        return self.call(self.chance.choice(subject.operations.split()))

    def opening(self) -> list[Step]:
        """Creates most of what the subjects need."""
        accounts = [f"{person}@{DOMAIN}" for person in PEOPLE]
        password = {"password": vocabulary.PASSWORD} if self.words.has_passwords else {}
        steps = [call("user.add", jid=jid, **password) for jid in accounts]
        if "groups" in self.subjects:
            steps.append(call("group.create", group=GROUPS[0], members=accounts, room=self.chance.random() < 0.5))
        if {"tickets", "moderation"} & {*self.subjects}:
            steps.append(call("room.set", room=ROOMS[0], members=accounts[:2]))
        elif "rooms" in self.subjects:
            steps.append(call("room.create", room=ROOMS[0], owner=accounts[0]))
        if "nodes" in self.subjects:
            steps.append(call("node.create", jid=accounts[0], node=vocabulary.NODE))
        return steps + [{"device": self.device(), "action": "log in"} for _ in range(3)]

    def closing(self) -> list[Step]:
        """Reads the final state, and lets each person fetch what waits."""
        steps: list[Step] = [{"wait": 40}]
        reads = ["user.show", "contact.list", "user.groups", "user.rooms", "chat.list", "client.list", "user.export"]
        for person in PEOPLE:
            steps.append({"device": f"{person}/desk", "action": "log in"})
            steps += [call(operation, jid=f"{person}@{DOMAIN}") for operation in reads]
        steps += [call(operation, room=ROOMS[0]) for operation in ["room.show", "room.subscribers", "room.history"]]
        return [*steps, call("group.show", group=GROUPS[0]), call("user.list")]


def call(operation: str, /, **fields: Any) -> Step:
    return {"operation": operation, "fields": fields}


def with_null_fields(steps: list[Step], words: Vocabulary, seed: int) -> Iterator[Step]:
    """The copies are drawn separately, so that they change no other step of a seed."""
    chance = random.Random(f"null {seed}")
    for step in steps:
        yield step
        if "operation" in step and (required := words.required(step["operation"])) and chance.random() < NULL_SHARE:
            yield call(step["operation"], **step["fields"] | {chance.choice(required): None})


def generate(seed: int, description: Any) -> dict[str, Any]:
    """A sequence for the release with this OpenAPI file. Four seeds in a row have the four setups."""
    is_for_app = seed % 2 == 1
    writer = Writer(seed, description, is_for_app)
    opening, middle = writer.opening(), [writer.step() for _ in range(LENGTH)]
    steps = [*opening, *with_null_fields(middle, writer.words, seed), *writer.closing()]
    known = [step for step in steps if "operation" not in step or writer.words.has(step["operation"])]
    return {"seed": seed, "is_for_app": is_for_app, "has_script": seed % 4 >= 2, "steps": known}
