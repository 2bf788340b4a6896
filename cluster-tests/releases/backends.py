"""A backend as the manual describes it: it calls the API, and gets all types of events."""

import functools
import json
import re
from typing import Any

import meaning
from harness import ADMIN_SETTINGS, BACKEND_URL, DOMAIN, PASSWORD, PING, Person, Server, start_backend
from session import Release, Session

JULIET, ROMEO, NURSE, PARIS = (f"{name}@{DOMAIN}" for name in ["juliet", "romeo", "nurse", "paris"])
ROOM = f"ball@rooms.{DOMAIN}"
NOTE = "<note xmlns='urn:example'>Hello</note>"
# A label, an operation and its input.
CALLS_BEFORE = [
    *((f"add {jid}", "user.add", {"jid": jid, "password": PASSWORD}) for jid in [JULIET, ROMEO, NURSE, PARIS]),
    ("add an account again", "user.add", {"jid": JULIET, "password": PASSWORD}),
    ("unknown key", "user.add", {"jid": JULIET, "colour": "red"}),
    ("missing account", "user.show", {"jid": f"nobody@{DOMAIN}"}),
    ("parameter also in the query", f"user.show?jid={JULIET}", {"jid": JULIET}),
    ("befriend", "user.befriend", {"jid": JULIET, "contact": ROMEO}),
    ("name", "profile.change", {"jid": JULIET, "name": "Juliet"}),
    ("create a room", "room.create", {"room": ROOM, "owner": JULIET}),
    ("configure it", "room.config", {"room": ROOM, "settings": ["roomname=Ball", "whois=anyone"]}),
    ("add a member", "room.affiliate", {"room": ROOM, "person": ROMEO, "affiliation": "member"}),
    ("create a node", "node.create", {"jid": JULIET, "node": "news"}),
    ("too many items", "node.create", {"jid": JULIET, "node": "readings", "options": ["max_items=100000"]}),
]
CALLS_AFTER = [
    ("send", "message.send", {"from": JULIET, "to": NURSE, "text": "Order", "idempotency_key": "order"}),
    ("send again", "message.send", {"from": JULIET, "to": NURSE, "text": "Order", "idempotency_key": "order"}),
    ("post", "room.post", {"room": ROOM, "nickname": "Shop", "text": "Offer"}),
    ("publish", "node.publish", {"from": JULIET, "node": "news", "xml": NOTE}),
    ("accounts", "user.list", {"limit": 2}),
    ("account", "user.show", {"jid": JULIET}),
    ("contacts", "contact.list", {"jid": JULIET}),
    ("rooms", "room.list", {}),
    ("room", "room.show", {"room": ROOM}),
    ("history", "room.history", {"room": ROOM}),
    ("archive", "archive.export", {"jid": NURSE}),
    ("chats", "chat.list", {"jid": NURSE}),
    ("sessions", "session.list", {}),
    ("group", "group.create", {"group": f"team@{DOMAIN}", "members": [JULIET, PARIS]}),
    ("show the group", "group.show", {"group": f"team@{DOMAIN}"}),
    ("invitation", "invite", {}),
    ("disable", "user.disable", {"jid": PARIS}),
    ("enable", "user.enable", {"jid": PARIS}),
    ("remove", "user.remove", {"jid": PARIS}),
    ("destroy the room", "room.destroy", {"room": ROOM}),
    ("caller", "whoami", {}),
    ("status", "status", {}),
]


def event_types(release: Release) -> list[str]:
    """The types in the first column of the manual's tables, each once."""
    cells = re.findall(r"^\| (`[^|]*) \|", release.read("docs/webhooks.md"), re.MULTILINE)
    names = dict.fromkeys(re.findall(r"`(\w+\.[\w.]+)`", "".join(cells)))
    return [name for name in names if not name.startswith("webhook.")]


def chat(juliet: Person, romeo: Person) -> None:
    """The nurse stays offline."""
    juliet.enter(ROOM, "Juliet")
    romeo.enter(ROOM, "Romeo")
    romeo.write(ROOM, "First")
    romeo.send(f"<presence to='{ROOM}/Romeo' type='unavailable'/>")
    romeo.ask(f"type='get' to='{ROOM}'", PING)
    juliet.write(ROOM, "", "<subject>Plans</subject>")
    juliet.write(ROOM, "Second")
    juliet.write(NURSE, "Hello")
    juliet.write(NURSE, "", "<composing xmlns='http://jabber.org/protocol/chatstates'/>")
    juliet.write(NURSE, "Hallo", "<replace xmlns='urn:xmpp:message-correct:0' id='m1'/>")
    juliet.write(NURSE, "", "<x xmlns='jabber:x:oob'><url>https://example.org/a</url></x>")
    invitation = f"<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{NURSE}'/></x>"
    juliet.send(f"<message to='{ROOM}'>{invitation}</message>")
    publish = f"<publish node='urn:example'><item>{NOTE}</item></publish>"
    juliet.ask("type='set'", f"<pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub>")
    report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
    juliet.ask("type='set'", f"<block xmlns='urn:xmpp:blocking'><item jid='pest@far.example'>{report}</item></block>")


def play(session: Session) -> None:
    requests = start_backend("")
    server = Server(session.program, f"""{ADMIN_SETTINGS}
[[webhook]]
name = "backend"
url = "{BACKEND_URL}"
secret_file = "webhook.secret"
events = {json.dumps(event_types(session.release))}
text = true
""")
    server.must("check")

    def events() -> dict[str, list[Any]]:
        by_id = {event["id"]: event for request in requests for event in request["events"]}
        return {"events": [meaning.of_json(event) for event in by_id.values()]}

    for label, operation, fields in CALLS_BEFORE:
        session.step(label, functools.partial(server.call, operation, fields))
    people = [Person(server, "juliet"), Person(server, "romeo")]
    chat(*people)
    for label, operation, fields in CALLS_AFTER:
        only_reads = operation.endswith((".list", ".show", ".history", ".export"))
        session.step(label, functools.partial(server.call, operation, fields), only_reads)
    session.collect(events)
