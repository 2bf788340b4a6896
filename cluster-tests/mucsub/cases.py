"""The stanzas that both servers get. Each case has a new room and new accounts.

A step is a client and what it sends. A client logs in at its first step, and "leave" ends its session. `bob2` is a
second client of Bob, and `remote` is an address at a component. ROOM, SERVICE, BOB and so on stand for addresses.
"""

MUC = "http://jabber.org/protocol/muc"
MUCSUB = "xmlns='urn:xmpp:mucsub:0'"
NODES = "messages presence affiliations subscribers config subject"
ONLINE = "<presence/>"
TYPING = "<message to='ROOM' type='groupchat' id='typing'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>"
SUBJECT = "<message to='ROOM' type='groupchat' id='subject'><subject>Verona</subject></message>"


def iq(payload, kind="set", to="ROOM"):
    return f"<iq type='{kind}' to='{to}' id='request'>{payload}</iq>"


def subscribe(attributes, nodes="messages"):
    events = "".join(f"<event node='urn:xmpp:mucsub:nodes:{node}'/>" for node in nodes.split())
    return iq(f"<subscribe {MUCSUB} {attributes}>{events}</subscribe>")


def unsubscribe(attributes=""):
    return iq(f"<unsubscribe {MUCSUB} {attributes}/>")


def subscriptions(to="ROOM"):
    return iq(f"<subscriptions {MUCSUB}/>", "get", to)


def enter(nick):
    return f"<presence to='ROOM/{nick}'><x xmlns='{MUC}'/></presence>"


def exit_as(nick):
    return f"<presence to='ROOM/{nick}' type='unavailable'/>"


def say(text, to="ROOM", kind="groupchat"):
    return f"<message to='{to}' type='{kind}' id='said'><body>{text}</body></message>"


def configure(**settings):
    fields = "".join(f"<field var='muc#roomconfig_{name}'><value>{value}</value></field>"
                     for name, value in settings.items())
    kind = f"<field var='FORM_TYPE'><value>{MUC}#roomconfig</value></field>"
    return iq(f"<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'>{kind}{fields}</x></query>")


def affiliate(jid, affiliation):
    return iq(f"<query xmlns='{MUC}#admin'><item jid='{jid}' affiliation='{affiliation}'/></query>")


def features(to):
    return iq("<query xmlns='http://jabber.org/protocol/disco#info'/>", "get", to)


ROOM = [("alice", enter("A")), ("alice", configure(persistentroom=1))]
BOB = ("bob", subscribe("nick='B'"))
CASES = {
    "features": [*ROOM, ("bob", features("SERVICE")), ("bob", features("ROOM"))],
    "subscribe": [
        *ROOM, ("bob", subscribe("nick='B'", f"{NODES} system presences unknown")), ("alice", say("one")),
        ("bob", subscribe("nick='Bob'", "subject")), ("alice", say("two")), ("alice", SUBJECT),
        ("alice", subscriptions()), ("bob", subscribe("nick='Bob'", "")),
    ],
    "unsubscribe": [
        *ROOM, BOB, ("carol", unsubscribe("jid='BOB'")), ("bob", unsubscribe()), ("alice", say("one")),
        ("bob", unsubscribe()), BOB, ("alice", unsubscribe("jid='BOB'")), ("alice", say("two")),
    ],
    "refusals": [
        *ROOM, ("bob", subscribe("")), ("bob", subscribe("nick='A'")), ("alice", affiliate("BOB", "outcast")), BOB,
        ("alice", configure(membersonly=1)), ("carol", subscribe("nick='C'")), ("alice", subscriptions()),
    ],
    "somebody else": [
        *ROOM, ("carol", subscribe("nick='B' jid='BOB'")), ("bob", ONLINE), ("alice", subscribe("nick='B' jid='BOB'")),
        ("alice", say("one")),
    ],
    "password": [
        *ROOM, ("alice", configure(passwordprotectedroom=1, roomsecret="open")), BOB,
        ("bob", subscribe("nick='B' password='wrong'")), ("bob", subscribe("nick='B' password='open'")),
    ],
    "new room": [
        ("bob", unsubscribe()), ("bob", subscriptions()), BOB,
        ("bob", iq(f"<query xmlns='{MUC}#admin'><item affiliation='owner'/></query>", "get")),
        ("carol", subscribe("nick='C'")), ("bob", say("one")),
    ],
    "outside": [
        *ROOM, BOB, ("bob", say("one")), ("carol", enter("B")), ("carol", subscribe("nick='B'")),
        ("alice", say("two", "ROOM/B", "chat")), ("bob", say("three", "ROOM/A", "chat")),
    ],
    "enters": [
        *ROOM, BOB, ("bob2", ONLINE), ("alice", say("one")), ("bob", enter("B")), ("alice", say("inside")),
        ("bob", exit_as("B")), ("alice", say("three")),
    ],
    "events": [
        *ROOM, ("bob", subscribe("nick='B'", NODES)), ("alice", TYPING), ("alice", SUBJECT), ("carol", enter("C")),
        ("carol", exit_as("C")), ("alice", configure(roomname="Hall")), ("alice", configure(whois="anyone")),
        ("alice", affiliate("CAROL", "member")),
    ],
    "offline": [
        *ROOM, ("bob", subscribe("nick='B'", NODES)), ("bob", "leave"), ("alice", say("one")), ("alice", TYPING),
        ("alice", SUBJECT), ("carol", enter("C")), ("alice", configure(roomname="Hall")), ("alice", say("two")),
        ("bob", ONLINE), ("bob", iq("<query xmlns='urn:xmpp:mam:2'/>", to="BOB")),
    ],
    "lists": [
        *ROOM, ("bob", subscriptions("SERVICE")), ("bob", subscribe("nick='B'", "messages subject")),
        ("bob", subscriptions("SERVICE")), ("alice", subscriptions()), ("bob", subscriptions()),
        ("carol", subscriptions()), ("alice", configure(whois="anyone")), ("bob", subscriptions()),
    ],
    "ban": [
        *ROOM, ("carol", subscribe("nick='C'", "subscribers")), BOB, ("bob", unsubscribe()), BOB,
        ("alice", affiliate("BOB", "outcast")), ("alice", say("one")), ("bob", subscriptions("SERVICE")),
    ],
    "not allowed": [
        *ROOM, ("alice", configure().replace("</x>", "<field var='allow_subscription'><value>0</value></field></x>")),
        BOB,
    ],
    "remote": [*ROOM, ("remote", subscribe("nick='R'"))],
    "temporary": [
        ("alice", enter("A")), ("alice", configure(persistentroom=0)), BOB, ("alice", exit_as("A")),
        ("bob", subscriptions("SERVICE")),
    ],
}
