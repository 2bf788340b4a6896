"""The responses to a client's requests."""

import functools
from typing import Any

import meaning
from harness import DOMAIN, Person, Server, verdict
from session import Session, UnsupportedError

JULIET, ROMEO = f"juliet@{DOMAIN}", f"romeo@{DOMAIN}"
ROOM, NODES = f"ball@rooms.{DOMAIN}", f"pubsub.{DOMAIN}"
PROTOCOL = "http://jabber.org/protocol"
INFO, ITEMS = f"<query xmlns='{PROTOCOL}/disco#info'/>", f"<query xmlns='{PROTOCOL}/disco#items'/>"
ITEM = "<item id='first'><note xmlns='urn:example'>Hello</note></item>"
# The errors of a release that lacks a protocol or a service.
UNSUPPORTED = ["service-unavailable", "feature-not-implemented", "remote-server-not-found"]


def pubsub(children: str, part: str = "") -> str:
    return f"<pubsub xmlns='{PROTOCOL}/pubsub{part}'>{children}</pubsub>"


def form(kind: str, **fields: str) -> str:
    named = {"FORM_TYPE": kind} | {name.replace("__", "#"): value for name, value in fields.items()}
    children = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in named.items())
    return f"<x xmlns='jabber:x:data' type='submit'>{children}</x>"


def room(part: str, children: str = "") -> str:
    return f"<query xmlns='{PROTOCOL}/muc#{part}'>{children}</query>"


# A label, the sender, the type, the recipient and the payload.
REQUESTS = [
    ("server's features", "juliet", "get", DOMAIN, INFO),
    ("services", "juliet", "get", DOMAIN, ITEMS),
    ("account's features", "juliet", "get", JULIET, INFO),
    ("version", "juliet", "get", DOMAIN, "<query xmlns='jabber:iq:version'/>"),
    ("add a contact", "juliet", "set", JULIET,
     f"<query xmlns='jabber:iq:roster'><item jid='{ROMEO}' name='Romeo'><group>Friends</group></item></query>"),
    ("roster", "juliet", "get", JULIET, "<query xmlns='jabber:iq:roster'/>"),
    ("remove a stranger", "juliet", "set", JULIET,
     f"<query xmlns='jabber:iq:roster'><item jid='paris@{DOMAIN}' subscription='remove'/></query>"),
    ("carbons", "juliet", "set", JULIET, "<enable xmlns='urn:xmpp:carbons:2'/>"),
    ("block", "juliet", "set", JULIET, "<block xmlns='urn:xmpp:blocking'><item jid='spam.example'/></block>"),
    ("block list", "juliet", "get", JULIET, "<blocklist xmlns='urn:xmpp:blocking'/>"),
    ("set a vCard", "juliet", "set", JULIET, "<vCard xmlns='vcard-temp'><FN>Juliet</FN></vCard>"),
    ("vCard", "romeo", "get", JULIET, "<vCard xmlns='vcard-temp'/>"),
    ("store", "juliet", "set", JULIET, "<query xmlns='jabber:iq:private'><n xmlns='urn:example'>Tea</n></query>"),
    ("private storage", "juliet", "get", JULIET, "<query xmlns='jabber:iq:private'><n xmlns='urn:example'/></query>"),
    ("archive", "juliet", "set", JULIET, "<query xmlns='urn:xmpp:mam:2'/>"),
    ("archive's form", "juliet", "get", JULIET, "<query xmlns='urn:xmpp:mam:2'/>"),
    ("another's archive", "romeo", "set", JULIET, "<query xmlns='urn:xmpp:mam:2'/>"),
    ("chat list", "juliet", "get", JULIET, "<inbox xmlns='urn:xmpp:inbox:1'/>"),
    ("publish at the account", "juliet", "set", JULIET, pubsub(f"<publish node='urn:example'>{ITEM}</publish>")),
    ("personal items", "juliet", "get", JULIET, pubsub("<items node='urn:example'/>")),
    ("a stranger's items", "romeo", "get", JULIET, pubsub("<items node='urn:example'/>")),
    ("push", "juliet", "set", JULIET, "<enable xmlns='urn:xmpp:push:0' jid='push.example' node='phone'/>"),
    ("upload slot", "juliet", "get", f"upload.{DOMAIN}",
     "<request xmlns='urn:xmpp:http:upload:0' filename='a.txt' size='5'/>"),
    ("create a node", "juliet", "set", NODES, pubsub("<create node='news'/><configure>{}</configure>".format(
        form(f"{PROTOCOL}/pubsub#node_config", pubsub__title="News", pubsub__max_items="100000")))),
    ("create it again", "romeo", "set", NODES, pubsub("<create node='news'/>")),
    ("node's settings", "juliet", "get", NODES, pubsub("<configure node='news'/>", "#owner")),
    ("subscribe", "romeo", "set", NODES, pubsub(f"<subscribe node='news' jid='{ROMEO}'/>")),
    ("publish", "juliet", "set", NODES, pubsub(f"<publish node='news'>{ITEM}</publish>")),
    ("publish without the right", "romeo", "set", NODES, pubsub(f"<publish node='news'>{ITEM}</publish>")),
    ("items", "romeo", "get", NODES, pubsub("<items node='news'/>")),
    ("subscribers", "juliet", "get", NODES, pubsub("<subscriptions node='news'/>", "#owner")),
    ("missing node", "romeo", "get", NODES, pubsub("<items node='missing'/>")),
]
ROOM_REQUESTS = [
    ("room's settings", "juliet", "get", ROOM, room("owner")),
    ("settings without the right", "romeo", "get", ROOM, room("owner")),
    ("add a member", "juliet", "set", ROOM, room("admin", f"<item jid='paris@{DOMAIN}' affiliation='member'/>")),
    ("members", "juliet", "get", ROOM, room("admin", "<item affiliation='member'/>")),
    ("room's archive", "romeo", "set", ROOM, "<query xmlns='urn:xmpp:mam:2'/>"),
    ("only members", "juliet", "set", ROOM,
     room("owner", form(f"{PROTOCOL}/muc#roomconfig", muc__roomconfig_membersonly="1"))),
    ("room's features", "juliet", "get", ROOM, INFO),
    ("archive without the right", "romeo", "set", ROOM, "<query xmlns='urn:xmpp:mam:2'/>"),
]


def request(person: Person, kind: str, to: str, payload: str) -> dict[str, Any]:
    """The response, and the results of an archive that precede it."""
    person.received.clear()
    response = person.ask(f"type='{kind}' to='{to}'", payload)
    if verdict(response) in UNSUPPORTED:
        raise UnsupportedError(verdict(response))
    results = [meaning.of_xml(stanza) for stanza in person.received if stanza.find("{*}result") is not None]
    return {"response": meaning.of_xml(response), "results": results}


def play(session: Session) -> None:
    server = Server(session.program)
    server.add_accounts("juliet", "romeo")
    people = {name: Person(server, name) for name in ["juliet", "romeo"]}

    def send_all(requests: list[tuple[str, str, str, str, str]]) -> None:
        for label, name, *arguments in requests:
            session.step(label, functools.partial(request, people[name], *arguments))

    people["romeo"].write(JULIET, "Hello")
    send_all(REQUESTS)
    session.step("create a room", lambda: people["juliet"].enter(ROOM, "Juliet"))
    people["juliet"].write(ROOM, "Hello")
    session.step("take a nickname", lambda: people["romeo"].enter(ROOM, "Juliet"))
    send_all(ROOM_REQUESTS)
    session.step("enter without the right", lambda: people["romeo"].enter(ROOM, "Romeo"))
