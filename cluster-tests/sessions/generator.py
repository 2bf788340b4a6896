"""Generates client sessions from seeds: random sequences of valid and slightly sloppy stanzas.

Three clients take turns: two of Ann, and one of Bob. A session has only a few subjects, and few names in each, so that
most stanzas depend on earlier ones. Words in capitals, such as ANN and ROOM, are replaced when a session is played.
"""

import itertools
import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass

CLIENTS = ["ANN/phone", "ANN/laptop", "BOB/desk"]
# Each has one of the last turns, in which it reads the final state.
FINAL_READERS = CLIENTS[1:]
PUBSUB = "http://jabber.org/protocol/pubsub"
MUC = "http://jabber.org/protocol/muc"
DISCO = "http://jabber.org/protocol/disco"
MAM = "urn:xmpp:mam:2"
MUCSUB = "urn:xmpp:mucsub:0"
# The share of stanzas that break a rule in a way that real clients do.
SLOPPY = 0.12


@dataclass(frozen=True)
class Step:
    """One stanza. `xml` has `@ID@` in place of its id."""

    client: str
    # What it does, such as "node publish".
    name: str
    xml: str
    is_request: bool = False
    is_read: bool = False


@dataclass(frozen=True)
class Session:
    """The steps of a turn come from one client. The last turns only read the final state."""

    seed: int
    subjects: list[str]
    turns: list[list[Step]]


def form(form_type: str | None, fields: dict[str, str], prefix: str = "") -> str:
    hidden = f"<field var='FORM_TYPE' type='hidden'><value>{form_type}</value></field>" if form_type else ""
    values = "".join(f"<field var='{prefix}{name}'><value>{value}</value></field>" for name, value in fields.items())
    return f"<x xmlns='jabber:x:data' type='submit'>{hidden}{values}</x>"


class Author:
    """Writes the stanzas of one client. Each subject has a method for its changes, and one for its reads."""

    def __init__(self, client: str, chance: random.Random, numbers: Iterable[int]) -> None:
        self.client, self.chance, self.numbers = client, chance, iter(numbers)
        self.own = client.split("/")[0]
        self.other = "BOB" if self.own == "ANN" else "ANN"

    def pick(self, *choices: str) -> str:
        return self.chance.choice(choices)

    def one_of(self, *steps: Step) -> Step:
        return self.chance.choice(steps)

    def is_sloppy(self) -> bool:
        return self.chance.random() < SLOPPY

    def text(self) -> str:
        return f"text{next(self.numbers)}"

    def person(self) -> str:
        return self.pick(self.other, self.other, self.other, self.other, "NOBODY")

    def iq(self, name: str, kind: str, payload: str, to: str = "", is_read: bool = False) -> Step:
        address = f" to='{to}'" if to else ""
        xml = f"<iq type='{kind}' id='@ID@'{address}>{payload}</iq>"
        return Step(self.client, name, xml, is_request=True, is_read=is_read)

    def get(self, name: str, payload: str, to: str = "") -> Step:
        return self.iq(name, "get", payload, to, is_read=True)

    def set(self, name: str, payload: str, to: str = "") -> Step:
        return self.iq(name, "set", payload, to)

    def stanza(self, name: str, element: str, attributes: str, content: str = "") -> Step:
        return Step(self.client, name, f"<{element} id='@ID@' {attributes}>{content}</{element}>")

    def own_address(self) -> str:
        """A request to one's own account may name it."""
        return self.own if self.is_sloppy() else ""

    def roster_change(self) -> Step:
        def change(name: str, items: str) -> Step:
            return self.set(name, f"<query xmlns='jabber:iq:roster'>{items}</query>", self.own_address())

        contact = self.person()
        if self.is_sloppy():
            return self.one_of(
                change("roster set with subscription", f"<item jid='{contact}' subscription='both' ask='subscribe'/>"),
                change("roster set with empty name", f"<item jid='{contact}' name=''/>"),
                change("roster set of two items", f"<item jid='{self.other}'/><item jid='NOBODY'/>"),
                change("roster set with a group twice", f"<item jid='{contact}'>{'<group>A</group>' * 2}</item>"),
                change("roster set without jid", "<item name='Nameless'/>"),
                self.stanza("subscribe to a client", "presence", f"type='subscribe' to='{self.other}/desk'"),
            )
        kind = self.pick("subscribe", "subscribe", "subscribed", "subscribed", "unsubscribe", "unsubscribed")
        subscription = self.stanza(kind, "presence", f"type='{kind}' to='{contact}'")
        group = f"<group>{self.pick('Family', 'Work')}</group>"
        return self.one_of(
            change("roster set", f"<item jid='{contact}' name='{self.text()}'>{group}</item>"),
            change("roster remove", f"<item jid='{contact}' subscription='remove'/>"),
            subscription, subscription, subscription,
        )

    def name_contact(self) -> Step:
        item = f"<item jid='{self.other}' name='{self.text()}'/>"
        return self.set("roster set", f"<query xmlns='jabber:iq:roster'>{item}</query>")

    def roster_reads(self) -> list[Step]:
        return [self.get("roster get", "<query xmlns='jabber:iq:roster'/>")]

    def presence_change(self) -> Step:
        status = f"<status>{self.text()}</status>"
        if self.is_sloppy():
            return self.one_of(
                self.stanza("presence with empty status", "presence", "", "<status/>"),
                self.stanza("presence with own from", "presence", f"from='{self.client}'", status),
                self.stanza("presence to nobody", "presence", "to='NOBODY'"),
            )
        return self.one_of(
            self.stanza("presence", "presence", "", f"<show>{self.pick('away', 'dnd')}</show>{status}"),
            self.stanza("presence", "presence", "", f"<priority>{self.pick('-1', '0', '0')}</priority>"),
            self.stanza("unavailable", "presence", "type='unavailable'"),
            self.stanza("directed presence", "presence", f"to='{self.other}'", status),
            self.stanza("directed unavailable", "presence", f"to='{self.other}' type='unavailable'"),
        )

    def presence_reads(self) -> list[Step]:
        return [self.get("ping", "<ping xmlns='urn:xmpp:ping'/>", "DOMAIN")]

    def blocking_change(self) -> Step:
        def change(name: str, verb: str, items: str) -> Step:
            return self.set(name, f"<{verb} xmlns='urn:xmpp:blocking'>{items}</{verb}>")

        item = f"<item jid='{self.person()}'/>"
        if self.is_sloppy():
            return self.one_of(change("block nothing", "block", ""), change("block twice", "block", item * 2))
        return self.one_of(
            change("block", "block", item), change("unblock", "unblock", item), change("unblock all", "unblock", ""),
            self.chat(),
        )

    def report(self) -> Step:
        report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
        return self.set("report", f"<block xmlns='urn:xmpp:blocking'><item jid='{self.other}'>{report}</item></block>")

    def blocking_reads(self) -> list[Step]:
        return [self.get("blocklist get", "<blocklist xmlns='urn:xmpp:blocking'/>")]

    def vcard_change(self) -> Step:
        card = f"<vCard xmlns='vcard-temp'><FN>{self.text()}</FN><NICKNAME>{self.text()}</NICKNAME></vCard>"
        if self.is_sloppy():
            return self.one_of(
                self.set("vcard set for another", card, self.other),
                self.set("vcard set empty", "<vCard xmlns='vcard-temp'/>"),
                self.get("vcard get of nobody", "<vCard xmlns='vcard-temp'/>", "NOBODY"),
            )
        return self.set("vcard set", card, self.own_address())

    def publish_nickname(self) -> Step:
        node = "http://jabber.org/protocol/nick"
        item = f"<item id='first'><nick xmlns='{node}'>{self.text()}</nick></item>"
        return self.set("nickname", f"<pubsub xmlns='{PUBSUB}'><publish node='{node}'>{item}</publish></pubsub>")

    def vcard_reads(self) -> list[Step]:
        card = "<vCard xmlns='vcard-temp'/>"
        return [self.get("vcard get", card), self.get("vcard get of another", card, self.other)]

    def private_change(self) -> Step:
        def change(name: str, content: str, to: str = "") -> Step:
            return self.set(name, f"<query xmlns='jabber:iq:private'>{content}</query>", to)

        note = f"<note xmlns='urn:example:notes'>{self.text()}</note>"
        if self.is_sloppy():
            return self.one_of(change("private set empty", ""), change("private set for another", note, self.other))
        room = f"<conference jid='{self.pick('tea', 'chess')}@rooms.example' name='{self.text()}' autojoin='true'/>"
        return self.one_of(
            change("private set", note), change("bookmarks set", f"<storage xmlns='storage:bookmarks'>{room}</storage>")
        )

    def private_reads(self) -> list[Step]:
        query = "<query xmlns='jabber:iq:private'>{}</query>"
        return [
            self.get("private get", query.format("<note xmlns='urn:example:notes'/>")),
            self.get("bookmarks get", query.format("<storage xmlns='storage:bookmarks'/>")),
        ]

    def node_options(self, *models: str) -> dict[str, str]:
        return self.chance.choice([
            {"access_model": self.pick(*models)}, {"max_items": self.pick("1", "2", "10")}, {"title": self.text()},
            {"type": "urn:example:label"},
        ])

    def node_change(self, prefix: str, to: str, node: str) -> Step:
        """A request that both an account and a service know."""
        def user(name: str, content: str, to: str = to) -> Step:
            return self.set(f"{prefix} {name}", f"<pubsub xmlns='{PUBSUB}'>{content}</pubsub>", to)

        def owner(name: str, content: str) -> Step:
            return self.set(f"{prefix} {name}", f"<pubsub xmlns='{PUBSUB}#owner'>{content}</pubsub>", to)

        entry = f"<entry xmlns='urn:example:entries'>{self.text()}</entry>"
        item_id = self.pick("first", "second", "third")
        publish = f"<publish node='{node}'><item id='{item_id}'>{entry}</item></publish>"
        config = form(f"{PUBSUB}#node_config", self.node_options("open", "whitelist", "presence"), "pubsub#")
        condition = {"access_model": self.pick("open", "open", "whitelist")}
        if self.is_sloppy():
            untyped = form(None, condition, "pubsub#")
            return self.one_of(
                user("publish with untyped options", f"{publish}<publish-options>{untyped}</publish-options>"),
                user("publish with empty options", f"{publish}<publish-options/>"),
                user("publish without id", f"<publish node='{node}'><item>{entry}</item></publish>"),
                user("publish without node", f"<publish><item id='{item_id}'>{entry}</item></publish>"),
                user("retract without item", f"<retract node='{node}'/>"),
                user("create with empty configure", f"<create node='{node}'/><configure/>"),
                user("subscribe somebody else", f"<subscribe node='{node}' jid='{self.other}'/>"),
                owner("configure untyped", f"<configure node='{node}'>{untyped}</configure>"),
            )
        options = f"<publish-options>{form(f'{PUBSUB}#publish-options', condition, 'pubsub#')}</publish-options>"
        role = f"<affiliation jid='{self.other}' affiliation='{self.pick('publisher', 'member', 'outcast', 'none')}'/>"
        return self.one_of(
            user("create", f"<create node='{node}'/>"),
            user("create configured", f"<create node='{node}'/><configure>{config}</configure>"),
            user("publish", publish), user("publish", publish), user("publish", publish),
            user("publish with options", publish + options),
            user("retract", f"<retract node='{node}' notify='true'><item id='{item_id}'/></retract>"),
            user("subscribe", f"<subscribe node='{node}' jid='{self.own}'/>", to or self.other),
            user("unsubscribe", f"<unsubscribe node='{node}' jid='{self.own}'/>", to or self.other),
            owner("configure", f"<configure node='{node}'>{config}</configure>"),
            owner("affiliate", f"<affiliations node='{node}'>{role}</affiliations>"),
            self.one_of(owner("purge", f"<purge node='{node}'/>"), owner("delete", f"<delete node='{node}'/>")),
        )

    def node_reads(self, prefix: str, to: str, node: str) -> list[Step]:
        owner = f"<pubsub xmlns='{PUBSUB}#owner'><{{}} node='{node}'/></pubsub>"
        return [
            self.get(f"{prefix} items", f"<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>", to),
            self.get(f"{prefix} list", f"<query xmlns='{DISCO}#items'/>", to or self.own),
            self.get(f"{prefix} config", owner.format("configure"), to),
            self.get(f"{prefix} subscribers", owner.format("subscriptions"), to),
            self.get(f"{prefix} affiliates", owner.format("affiliations"), to),
        ]

    def pep_change(self) -> Step:
        return self.node_change("pep", "", "urn:example:diary")

    def pep_reads(self) -> list[Step]:
        items = f"<pubsub xmlns='{PUBSUB}'><items node='urn:example:diary'/></pubsub>"
        return [*self.node_reads("pep", "", "urn:example:diary"), self.get("pep items of another", items, self.other)]

    def pubsub_change(self) -> Step:
        return self.node_change("node", "NODES", "NODE")

    def pubsub_reads(self) -> list[Step]:
        return [
            *self.node_reads("node", "NODES", "NODE"),
            self.get("own subscriptions", f"<pubsub xmlns='{PUBSUB}'><subscriptions/></pubsub>", "NODES"),
            self.get("own affiliations", f"<pubsub xmlns='{PUBSUB}'><affiliations/></pubsub>", "NODES"),
        ]

    def nickname(self) -> str:
        return self.client.split("/")[1].title()

    def join(self) -> Step:
        return self.stanza("join", "presence", f"to='ROOM/{self.nickname()}'", f"<x xmlns='{MUC}'/>")

    def groupchat(self, more: str = "") -> Step:
        return self.stanza("groupchat", "message", "to='ROOM' type='groupchat'", f"<body>{self.text()}</body>{more}")

    def mention(self) -> Step:
        return self.groupchat(f"<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{self.other}'/>")

    def configure_room(self, name: str, form_type: str | None, fields: dict[str, str]) -> Step:
        submitted = form(form_type, fields, "muc#roomconfig_")
        return self.set(name, f"<query xmlns='{MUC}#owner'>{submitted}</query>", "ROOM")

    def room_change(self) -> Step:
        def admin(name: str, item: str) -> Step:
            return self.set(name, f"<query xmlns='{MUC}#admin'><item {item}/></query>", "ROOM")

        body = f"<body>{self.text()}</body>"
        other_nickname = "Desk" if self.own == "ANN" else "Phone"
        flag = self.pick("membersonly", "moderatedroom", "persistentroom", "publicroom", "changesubject")
        fields = self.chance.choice([{flag: self.pick("0", "1")}, {flag: "1"}, {"roomname": self.text()}])
        if self.is_sloppy():
            return self.one_of(
                self.stanza("join without nickname", "presence", "to='ROOM'", f"<x xmlns='{MUC}'/>"),
                self.stanza("join as another", "presence", f"to='ROOM/{other_nickname}'", f"<x xmlns='{MUC}'/>"),
                self.stanza("chat to the room", "message", "to='ROOM' type='chat'", body),
                self.stanza("groupchat to an occupant", "message", f"to='ROOM/{other_nickname}' type='groupchat'",
                            body),
                self.configure_room("room configure untyped", None, fields),
            )
        groupchat = self.stanza("groupchat", "message", "to='ROOM' type='groupchat'", body)
        affiliation = self.pick("member", "admin", "outcast", "none")
        return self.one_of(
            self.join(), self.join(), self.join(), groupchat, groupchat, groupchat,
            self.stanza("leave", "presence", f"to='ROOM/{self.nickname()}' type='unavailable'"),
            self.stanza("subject", "message", "to='ROOM' type='groupchat'", f"<subject>{self.text()}</subject>"),
            self.stanza("private message", "message", f"to='ROOM/{other_nickname}' type='chat'", body),
            self.stanza("invite", "message", "to='ROOM'", f"<x xmlns='{MUC}#user'><invite to='{self.other}'/></x>"),
            self.configure_room("room configure", f"{MUC}#roomconfig", fields),
            admin("room affiliate", f"jid='{self.other}' affiliation='{affiliation}'"),
            admin("room role", f"nick='{other_nickname}' role='{self.pick('none', 'visitor', 'moderator')}'"),
            self.one_of(groupchat, groupchat, self.destroy_room()),
        )

    def destroy_room(self) -> Step:
        return self.set("room destroy", f"<query xmlns='{MUC}#owner'><destroy/></query>", "ROOM")

    def room_reads(self) -> list[Step]:
        admin = f"<query xmlns='{MUC}#admin'><item {{}}/></query>"
        return [
            self.get("room info", f"<query xmlns='{DISCO}#info'/>", "ROOM"),
            self.get("room list", f"<query xmlns='{DISCO}#items'/>", "ROOMS"),
            self.get("room members", admin.format("affiliation='member'"), "ROOM"),
            self.get("room participants", admin.format("role='participant'"), "ROOM"),
            self.archive_query("room archive", "", "ROOM"),
        ]

    def subscribers_change(self) -> Step:
        events = "<event node='urn:xmpp:mucsub:nodes:messages'/>"
        nickname = self.own.title()
        payload = f"<subscribe xmlns='{MUCSUB}' nick='{nickname}'>{events}</subscribe>"
        subscribe = self.set("room subscribe", payload, "ROOM")
        groupchat = self.groupchat()
        return self.one_of(subscribe, subscribe, groupchat, groupchat,
                           self.set("room unsubscribe", f"<unsubscribe xmlns='{MUCSUB}'/>", "ROOM"))

    def subscribers_reads(self) -> list[Step]:
        subscriptions = f"<subscriptions xmlns='{MUCSUB}'/>"
        return [self.get("room subscribers", subscriptions, "ROOM"), self.get("own rooms", subscriptions, "ROOMS")]

    def chat(self) -> Step:
        to = self.pick(self.other, self.other, "BOB/desk" if self.own == "ANN" else "ANN/phone")
        return self.stanza("chat", "message", f"to='{to}' type='chat'", f"<body>{self.text()}</body>")

    def inbox(self) -> Step:
        return self.get("inbox", "<inbox xmlns='urn:xmpp:inbox:1'/>")

    def archive_query(self, name: str, content: str, to: str = "") -> Step:
        return self.iq(name, "set", f"<query xmlns='{MAM}' queryid='@ID@'>{content}</query>", to, is_read=True)

    def archive_change(self) -> Step:
        body = f"<body>{self.text()}</body>"
        if self.is_sloppy():
            return self.one_of(
                self.stanza("chat to nobody", "message", "to='NOBODY' type='chat'", body),
                self.stanza("chat to an absent client", "message", f"to='{self.other}/absent' type='chat'", body),
                self.archive_query("archive with untyped form", form(None, {"with": self.other})),
                self.archive_query("archive of another", "", self.other),
            )
        preferences = f"<prefs xmlns='{MAM}' default='{self.pick('always', 'never')}'><always/><never/></prefs>"
        return self.one_of(
            self.chat(), self.chat(), self.chat(),
            self.stanza("normal message", "message", f"to='{self.other}'", body),
            self.stanza("headline", "message", f"to='{self.other}' type='headline'", body),
            self.stanza("unstored chat", "message", f"to='{self.other}' type='chat'",
                        f"{body}<no-store xmlns='urn:xmpp:hints'/>"),
            self.set("archive preferences set", preferences),
        )

    def archive_reads(self) -> list[Step]:
        last = "<set xmlns='http://jabber.org/protocol/rsm'><max>2</max><before/></set>"
        return [
            self.archive_query("archive", ""),
            self.archive_query("archive last page", form(MAM, {"with": self.other}) + last),
            self.get("archive preferences get", f"<prefs xmlns='{MAM}'/>"),
        ]

    def carbons_change(self) -> Step:
        private = f"<body>{self.text()}</body><private xmlns='urn:xmpp:carbons:2'/><no-copy xmlns='urn:xmpp:hints'/>"
        typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>"
        verb = self.pick("enable", "enable", "disable")
        return self.one_of(
            self.set(f"carbons {verb}", f"<{verb} xmlns='urn:xmpp:carbons:2'/>", self.own_address()),
            self.set("carbons enable", "<enable xmlns='urn:xmpp:carbons:2'/>"),
            self.chat(), self.chat(),
            self.stanza("private chat", "message", f"to='{self.other}' type='chat'", private),
            self.stanza("typing", "message", f"to='{self.other}' type='chat'", typing),
        )

    def carbons_reads(self) -> list[Step]:
        return self.presence_reads()

    def push_change(self) -> Step:
        service = f"xmlns='urn:xmpp:push:0' jid='push.example' node='{self.pick('one', 'two')}'"
        if self.is_sloppy():
            return self.set("push enable without jid", "<enable xmlns='urn:xmpp:push:0' node='one'/>")
        secret = form(f"{PUBSUB}#publish-options", {"secret": self.text()})
        return self.one_of(
            self.set("push enable", f"<enable {service}>{secret}</enable>"),
            self.set("push disable", f"<disable {service}/>"),
            self.set("push disable all", "<disable xmlns='urn:xmpp:push:0' jid='push.example'/>"),
        )

    def push_reads(self) -> list[Step]:
        return self.presence_reads()

    def script_change(self) -> Step:
        return self.set("script set", f"<value xmlns='urn:example:script'>{self.text()}</value>")

    def script_reads(self) -> list[Step]:
        return [self.get("script get", "<value xmlns='urn:example:script'/>")]


# For each subject: its random change, and all its reads.
SUBJECTS: dict[str, tuple[Callable[[Author], Step], Callable[[Author], list[Step]]]] = {
    "roster": (Author.roster_change, Author.roster_reads),
    "presence": (Author.presence_change, Author.presence_reads),
    "blocking": (Author.blocking_change, Author.blocking_reads),
    "vcard": (Author.vcard_change, Author.vcard_reads),
    "private": (Author.private_change, Author.private_reads),
    "pep": (Author.pep_change, Author.pep_reads),
    "pubsub": (Author.pubsub_change, Author.pubsub_reads),
    "room": (Author.room_change, Author.room_reads),
    "archive": (Author.archive_change, Author.archive_reads),
    "carbons": (Author.carbons_change, Author.carbons_reads),
    "push": (Author.push_change, Author.push_reads),
    # Prosody has no subscribers of rooms.
    "subscribers": (Author.subscribers_change, Author.subscribers_reads),
    # It needs the script of order.py.
    "script": (Author.script_change, Author.script_reads),
}
# The subjects that every server has. Those with many kinds of requests are chosen more often.
STANDARD_SUBJECTS = [*(name for name in SUBJECTS if name not in ("subscribers", "script")),
                     "roster", "pep", "pubsub", "room", "room"]


def opening(authors: list[Author], subjects: list[str], chance: random.Random) -> list[list[Step]]:
    """The clients come online. Ann and Bob may become contacts."""
    turns = [[*author.roster_reads(), author.stanza("presence", "presence", "")] for author in authors]
    if {"roster", "presence", "blocking", "pep", "pubsub"} & set(subjects) and chance.random() < 0.5:
        ann, _, bob = authors
        for author, kinds in [(ann, ["subscribe"]), (bob, ["subscribed", "subscribe"]), (ann, ["subscribed"])]:
            turns.append([author.stanza(kind, "presence", f"type='{kind}' to='{author.other}'") for kind in kinds])
    return turns


def foundation(author: Author, subjects: list[str]) -> list[Step]:
    """Creates the room and the node. The first random stanzas follow in the same turn."""
    steps = []
    if "room" in subjects:
        steps += [author.join(), author.configure_room("room unlock", None, {})]
    if "pubsub" in subjects:
        steps.append(author.set("node create", f"<pubsub xmlns='{PUBSUB}'><create node='NODE'/></pubsub>", "NODES"))
    return steps


def generate(seed: int, known_subjects: list[str] = STANDARD_SUBJECTS) -> Session:
    chance, numbers = random.Random(seed), itertools.count()
    authors = [Author(client, chance, numbers) for client in CLIENTS]
    subjects = sorted(set(chance.sample(known_subjects, chance.randint(1, 3))))
    if "subscribers" in subjects:
        subjects = sorted({*subjects, "room"})
    turns = opening(authors, subjects, chance)
    for index in range(4):
        author = chance.choice(authors)
        turn = foundation(author, subjects) if index == 0 and chance.random() < 0.9 else []
        for _ in range(chance.randint(3, 8)):
            change, reads = SUBJECTS[chance.choice(subjects)]
            turn.append(change(author) if chance.random() < 0.65 else chance.choice(reads(author)))
        turns.append(turn)
    for author in (author for author in authors if author.client in FINAL_READERS):
        turns.append([step for subject in subjects for step in SUBJECTS[subject][1](author)])
    return Session(seed, subjects, turns)
