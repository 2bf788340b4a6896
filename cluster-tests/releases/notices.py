"""Each message that the server itself writes to people, and each type of event. A new one needs a step here."""

import json
from collections.abc import Iterator
from typing import Any
from xml.etree.ElementTree import Element

import meaning
from backends import event_types
from harness import BACKEND_URL, DOMAIN, PASSWORD, PING, Person, start_backend
from session import Session
from tour import Tour, at, room, wait

JULIET, ROMEO = at("juliet"), at("romeo")
BALL = room("ball")
# The least with which a contact's message displaces others.
OFFLINE_MESSAGES_MAX = 100
# A chat app announces its capabilities, and gets the notices of rooms in another form than a program.
CAPABILITIES = "<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example' ver='AAAA'/>"
LATE_PORT = 8001
NOTE = "<note xmlns='urn:example'>Hello</note>"


def bodies(person: Person) -> list[str]:
    person.ask("type='get'", PING)
    return [body.text or "" for stanza in person.received for body in stanza.findall("{*}body")]


def parts_of(element: Element, path: str = "") -> Iterator[str]:
    """The path of each element below this one, and of each attribute with its value."""
    for child in element:
        own = f"{path}/{child.tag}"
        yield own
        yield from (f"{own} {name}={meaning.of_json(value, name)}" for name, value in child.attrib.items())
        yield from parts_of(child, own)


def form_of(message: Element) -> str:
    """The kind of its sender, its type, and whether it has a text, and an element of the room or node."""
    sender = message.get("from", "").rpartition("@")[2].removesuffix(DOMAIN).rstrip(".") or "domain"
    children = [name for name in ["x", "event", "body"] if message.find(f"{{*}}{name}") is not None]
    return " ".join([sender, message.get("type", "normal"), *children])


def expect(tour: Tour, label: str, person: Person, text: str, is_alone: bool = True) -> None:
    """Waits for a message with this text. Records it, or with `is_alone` all messages since the last call."""

    def read() -> dict[str, Any]:
        wait(label, lambda: any(text in body for body in bodies(person)))
        tour.session.reached.update(("notice", body) for body in bodies(person))
        messages = [stanza for stanza in person.received if meaning.name_of(stanza) == "message"]
        person.received.clear()
        if not is_alone:
            messages = [stanza for stanza in messages if text in stanza.findtext("{*}body", "")][:1]
        return {"form": ", ".join(map(form_of, messages)),
                "parts": {part: True for message in messages for part in parts_of(message)}}

    tour.session.step(label, read)


def from_rooms(tour: Tour, kind: str, person: Person) -> None:
    jid, hall = at(person.name), room(f"hall-{person.name}")
    expect(tour, f"{kind}: welcome", person, "Welcome")
    tour.do("room.create", room=hall, owner=JULIET)
    for affiliation, text in [("member", "now a member"), ("admin", "now an admin"), ("owner", "now an owner"),
                              ("outcast", "banned")]:
        tour.do("room.affiliate", room=hall, person=jid, affiliation=affiliation)
        expect(tour, f"{kind}: {affiliation}", person, text)
    tour.do("room.affiliate", room=hall, person=jid, affiliation="member")
    expect(tour, f"{kind}: member again", person, "now a member")
    tour.do("room.affiliate", room=hall, person=jid, affiliation="none")
    expect(tour, f"{kind}: no member", person, "no longer a member")
    tour.do("room.config", room=hall, membersonly=True)
    tour.do("room.affiliate", room=hall, person=jid, affiliation="member")
    expect(tour, f"{kind}: invitation", person, "invited")
    tour.do("room.subscribe", room=hall, jid=jid, nickname="Guest")
    expect(tour, f"{kind}: subscription", person, "now get the messages")
    tour.do("room.unsubscribe", room=hall, jid=jid)
    expect(tour, f"{kind}: end of the subscription", person, "no longer get the messages")
    tour.do("room.destroy", room=hall)
    expect(tour, f"{kind}: end of the room", person, "destroyed")
    tour.do("room.set", room=room(f"desk-{person.name}"), owners=[JULIET], members=[jid], subscribemembers=False,
            notice="Your ticket")
    expect(tour, f"{kind}: a backend's text", person, "Your ticket")


def from_the_domain(tour: Tour, romeo: Person) -> None:
    abuse = Person(tour.server, "abuse")
    tour.do("announce", text="Maintenance", online=True)
    expect(tour, "announcement", romeo, "Maintenance", is_alone=False)
    report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
    items = "".join(f"<item jid='{at('pest-' + letter)}'>{report}</item>" for letter in "abcdefghijk")
    romeo.result("type='set'", f"<block xmlns='urn:xmpp:blocking'>{items}</block>")
    expect(tour, "limit", romeo, "only the first")
    expect(tour, "report", abuse, "pest-a", is_alone=False)
    priority = "<priority xmlns='tigase:push:priority:0'/>"
    enable = f"<enable xmlns='urn:xmpp:push:0' jid='push.example' node='phone'>{priority}</enable>"
    Person(tour.server, "siskin").result("type='set'", enable)
    tour.do("user.passwd", jid=at("siskin"), password=PASSWORD)
    expect(tour, "resumed push", Person(tour.server, "siskin"), "are on again", is_alone=False)


def full_queues(tour: Tour, romeo: Person) -> None:
    def fill(name: str, text: str, more: str = "") -> None:
        """The account has logged in before, so that it does not count as a backend's."""
        Person(tour.server, name).close()
        for _ in range(OFFLINE_MESSAGES_MAX):
            romeo.write(at(name), text, more)

    fill("markers", "", "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/><store xmlns='urn:xmpp:hints'/>")
    romeo.write(at("markers"), "Hello")
    expect(tour, "dropped markers", Person(tour.server, "markers"), "read markers", is_alone=False)

    tour.do("user.befriend", jid=ROMEO, contact=at("texts"))
    fill("texts", "Hello")
    romeo.write(at("texts"), "Hello")
    expect(tour, "dropped texts", Person(tour.server, "texts"), "message archive", is_alone=False)

    fill("notices", "Hello")
    tour.do("room.create", room=room("full"), owner=JULIET)
    tour.do("room.affiliate", room=room("full"), person=at("notices"), affiliation="member")
    wait("the refusal", lambda: at("notices") in str(tour.do("status")["concerns"]))
    tour.do("message.send", from_=at("abuse"), to=at("notices"), text="Hello")
    expect(tour, "dropped notices", Person(tour.server, "notices"), "notices from the server", is_alone=False)

    tour.do("node.create", jid=ROMEO, node="durable", options=["notification_type=normal", "report_outcomes=1"])
    tour.do("node.subscribe", jid=at("reader"), node="durable")
    for _ in range(2 * OFFLINE_MESSAGES_MAX):
        tour.do("node.publish", from_=ROMEO, node="durable", xml=NOTE)
    wait("a full queue", lambda: tour.do("user.show", jid=at("reader"))["offline_messages"] >= OFFLINE_MESSAGES_MAX)
    expect(tour, "skipped notifications", Person(tour.server, "reader"), "PubSub notifications", is_alone=False)


def events(tour: Tour, romeo: Person) -> None:
    """Causes the events that the notices have not."""
    romeo.enter(BALL, "Romeo")
    romeo.write(BALL, "", "<subject>Plans</subject>")
    tour.do("room.config", room=BALL, persistentroom=True)
    tour.do("room.subscribe", room=BALL, jid=JULIET, nickname="Juliet")
    romeo.write(BALL, "Hello")
    romeo.write(JULIET, "Hello")
    romeo.send(f"<presence to='{JULIET}' type='subscribe'/><presence to='{JULIET}' type='unsubscribe'/>")
    romeo.result("type='set'", f"<unblock xmlns='urn:xmpp:blocking'><item jid='{at('pest-a')}'/></unblock>")
    tour.do("node.create", jid=ROMEO, node="news")
    tour.do("node.publish", from_=ROMEO, node="news", xml=NOTE)
    publish = f"<publish node='urn:example'><item>{NOTE}</item></publish>"
    romeo.result("type='set'", f"<pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub>")
    tour.server.add_accounts("paris")
    for operation in ["user.disable", "user.enable", "user.remove"]:
        tour.do(operation, jid=at("paris"))
    tour.do("webhook.test", name="backend")


def dropped_events(tour: Tour) -> None:
    """The second webhook's receiver starts when its backlog has overflowed."""
    wait("a dropped event", lambda: tour.do("webhook.list")["webhooks"][1]["dropped"])
    requests = start_backend("", LATE_PORT)

    def read() -> list[Any]:
        # A reload ends the pause between two attempts.
        tour.server.must("reload")
        return requests

    wait("the late receiver", read)
    record_events(tour, requests, "webhook.dropped")


def record_events(tour: Tour, requests: list[Any], kind: str) -> None:
    """Records the keys of an event. The session "backend" records when events are sent."""

    def read() -> Any:
        found = wait(kind, lambda: [event for one in requests for event in one["events"] if event["type"] == kind])
        tour.session.reached.add(("event", kind))
        return {"keys": sorted(found[0]), "keys of the data": sorted(found[0]["data"])}

    tour.session.step(f"event {kind}", read)


def play(session: Session) -> None:
    requests = start_backend("")
    kinds = event_types(session.release)
    tour = Tour(session, f"""
device_offline_seconds = 1
[host.contact]
abuse = ["xmpp:{at("abuse")}"]

[[webhook]]
name = "backend"
url = "{BACKEND_URL}"
secret_file = "webhook.secret"
events = {json.dumps(kinds)}
text = true

[[webhook]]
name = "late"
url = "http://127.0.0.1:{LATE_PORT}/"
secret_file = "webhook.secret"
events = ["message.sent"]
text = true
backlog_bytes_max = 65_536
""", LIMITS__OFFLINE_MESSAGES_MAX=str(OFFLINE_MESSAGES_MAX))
    tour.server.add_accounts("juliet", "romeo", "abuse", "siskin", "markers", "texts", "notices", "reader")
    tour.do("welcome.change", text="Welcome")
    tour.server.add_accounts("program", "app")
    from_rooms(tour, "program", Person(tour.server, "program"))
    from_rooms(tour, "chat app", Person(tour.server, "app", presence=CAPABILITIES))
    romeo = Person(tour.server, "romeo")
    from_the_domain(tour, romeo)
    events(tour, romeo)
    full_queues(tour, romeo)
    for kind in [*kinds, "webhook.test"]:
        record_events(tour, requests, kind)
    dropped_events(tour)


def play_group(session: Session) -> None:
    tour = Tour(session, "")
    tour.server.add_accounts("romeo")
    romeo = Person(tour.server, "romeo")
    tour.do("group.create", group=at("staff"), name="Staff", room=True, members=[at("romeo")])
    expect(tour, "a group's room", romeo, "“Staff”", is_alone=False)
