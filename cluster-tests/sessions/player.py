"""Plays a generated session on a server, and turns what the clients get into trees that can be compared."""

import hashlib
import itertools
import re
import socket
import ssl
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, ClassVar
from xml.etree.ElementTree import Element

from generator import CLIENTS, DISCO, MUC, PUBSUB, Session, Step

sys.path.extend(str(Path(__file__).resolve().parents[2] / "scripts" / folder) for folder in ("scale.d", "compare.d"))
from client import WAIT_SECONDS, Client, Stream

# isort: split
from servers import DOMAIN

ACCOUNTS_PER_PLAY = 2
COMPONENT_SECRET = "a secret for the components"
# They only catch a hang. ejabberd loses requests that reach a room while it ends.
TIMEOUT_SECONDS, PEER_TIMEOUT_SECONDS = 60, 10
PING = "<ping xmlns='urn:xmpp:ping'/>"
# The attributes that tell an element from its siblings.
IDENTITIES = ["var", "code", "node", "jid", "id", "category"]
# The names of accounts, rooms, nodes and services.
NAME = re.compile(r"\b(load|nobody|room|node|rooms\.|pubsub\.)[\w.@]*\w")
# The ids that the generator chooses. All others are the server's.
GENERATED_ID = re.compile(r"step\d+|first|second|third")
# Attributes and texts that differ in each run.
VARYING_ATTRIBUTES = {"stamp", "ver", "subid"}
VARYING_TEXTS = {"first", "last"}

# The attributes, the text and the children of an element, or the stanzas of a client.
type Tree = dict[str, Tree | str]


def add(tree: Tree, label: str, child: Tree) -> None:
    """Adds a child. If its label is taken, it gets a number."""
    labels = itertools.chain([label], (f"{label} #{number}" for number in itertools.count(2)))
    tree[next(free for free in labels if free not in tree)] = child


def name_of(element: Element) -> str:
    return element.tag.rpartition("}")[2]


class ResumingClient(Client):
    """Resumes a session of TLS 1.2. A full handshake, or one of TLS 1.3, costs OpenSSL several times as much."""

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    # By the server's port.
    sessions: ClassVar[dict[int, ssl.SSLSession | None]] = {}

    def start_tls(self, plain: socket.socket, server: Any) -> ssl.SSLSocket:
        session = self.sessions.get(server.tls_port)
        secured = self.context.wrap_socket(plain, server_hostname=server.domain, session=session)
        if not secured.session_reused:
            self.sessions[server.tls_port] = secured.session
        return secured


class ComponentUser(Stream):
    """A user of a component (XEP-0114) that has this connection for itself. It responds to pings."""

    def __init__(self, server: Any, jid: str) -> None:
        super().__init__(socket.create_connection(("127.0.0.1", server.component_port), WAIT_SECONDS))
        self.jid = jid
        header = self.open("jabber:component:accept", jid.partition("/")[0].partition("@")[2])
        digest = hashlib.sha1(f"{header.get('id')}{COMPONENT_SECRET}".encode()).hexdigest()
        self.send(f"<handshake>{digest}</handshake>")
        super().read()

    def write(self, xml: str) -> None:
        self.send(re.sub(r"<(iq|message|presence) (?![^>]*from=)", rf"<\1 from='{self.jid}' ", xml))

    def read(self) -> Element:
        while True:
            stanza = super().read()
            if stanza.get("type") == "get" and stanza.find("{urn:xmpp:ping}ping") is not None:
                self.send(f"<iq type='result' id='{stanza.get('id')}' from='{stanza.get('to')}' "
                          f"to='{stanza.get('from')}'/>")
            # The others are for the users of earlier plays.
            elif stanza.get("to", "").partition("/")[0] == self.jid.partition("/")[0]:
                return stanza


class Play:
    """One session on one server, with accounts, a room and a node of its own. Clients log in at `members`.

    Bob's account is at the server's peer, if it has one. With `component`, he is a user of that domain instead.
    """

    def __init__(self, session: Session, members: list[Any], number: int, component: str = "") -> None:
        self.session, self.ids = session, itertools.count(1)
        accounts = {"ANN": f"load{number * ACCOUNTS_PER_PLAY}", "BOB": f"load{number * ACCOUNTS_PER_PLAY + 1}"}
        peer = getattr(members[0], "peer", None)
        self.names = {
            "ANN": f"{accounts['ANN']}@{DOMAIN}",
            "BOB": f"{accounts['BOB']}@{component or (peer.domain if peer else DOMAIN)}",
            "NOBODY": f"nobody{number}@{DOMAIN}", "ROOM": f"room{number}@rooms.{DOMAIN}", "NODE": f"node{number}",
            "ROOMS": f"rooms.{DOMAIN}", "NODES": f"pubsub.{DOMAIN}", "DOMAIN": DOMAIN,
        }
        # A room without a title is called by its localpart.
        self.words = {name: word for word, name in self.names.items()} | {f"room{number}": "localpart"}
        # Prosody finishes each stanza before it reads the next one. It leaves some requests without a response.
        self.is_synchronous = members[0].name == "Prosody"
        self.is_peer = members[0].name != "Stentor"
        self.has_component = bool(component)
        self.clients: dict[str, Stream] = {}
        client_kind = Client if self.is_peer else ResumingClient
        for index, client in enumerate(CLIENTS):
            word, resource = client.split("/")
            if word == "BOB" and component:
                self.clients[client] = ComponentUser(members[0], f"{self.names[word]}/{resource}")
            else:
                home = peer if word == "BOB" and peer else members[(number + index) % len(members)]
                self.clients[client] = client_kind(home, accounts[word], resource)
            self.clients[client].connection.settimeout(PEER_TIMEOUT_SECONDS if self.is_peer else TIMEOUT_SECONDS)

    def write(self, client: str, xml: str) -> None:
        stream = self.clients[client]
        write = stream.write if isinstance(stream, ComponentUser) else stream.send
        write(re.sub(r"\b[A-Z]{3,6}\b", lambda word: self.names.get(word[0], word[0]), xml))

    def send(self, steps: list[Step]) -> None:
        """Sends the steps of one client in one write, and waits for the responses to their requests."""
        numbered = {f"step{next(self.ids)}": step for step in steps}
        self.write(steps[0].client, "".join(step.xml.replace("@ID@", name) for name, step in numbered.items()))
        if self.is_synchronous:
            self.barrier([steps[0].client], steps)
        else:
            self.await_responses(steps[0].client, {name for name, step in numbered.items() if step.is_request})

    def await_responses(self, client: str, ids: set[str]) -> None:
        stream = self.clients[client]
        while ids:
            stanza = stream.read()
            name = stanza.get("id", "")
            if name_of(stanza) == "iq":
                ids.discard(name)
            if not name.startswith("barrier"):
                stream.received.append(stanza)

    def barrier(self, clients: Iterable[str], steps: list[Step]) -> None:
        """Each client asks all that the steps can have reached. A response follows all that its sender sent before."""
        xml = "".join(step.xml for step in steps)
        targets = [("NOBODY", PING)] if "NOBODY" in xml else []
        if "ROOM" in xml or "unavailable" in xml and "room" in self.session.subjects:
            targets.append(("ROOM", PING))
        # A node can follow the roster of its owner.
        if "NODES" in xml or re.search("subscri|block", xml) and "pubsub" in self.session.subjects:
            targets.append(("NODES", f"<query xmlns='{DISCO}#items' node='NODE'/>"))
        # Stentor reads the last items for a client that comes online from the store. A ping would overtake them.
        awaits_last_items = not self.is_peer and "pep" in self.session.subjects and "<presence" in xml
        account_request = f"<pubsub xmlns='{PUBSUB}'><items node='urn:example:diary'/></pubsub>"
        if not awaits_last_items:
            account_request = PING
        pending = {}
        for client in clients:
            other_account = "BOB" if client.startswith("ANN") else "ANN"
            requests = [("DOMAIN", PING)] if self.is_synchronous else [(other_account, account_request), *targets]
            if self.has_component and other_account == "BOB":
                # The component is not read meanwhile. Ann's account has sent it everything before this response.
                requests[0] = ("DOMAIN", PING)
            self.write(client, "".join(f"<iq type='get' id='barrier{to}' to='{to}'>{payload}</iq>"
                                       for to, payload in requests))
            pending[client] = {f"barrier{to}" for to, _ in requests}
        for client, ids in pending.items():
            self.await_responses(client, ids)

    def settle(self, steps: list[Step]) -> None:
        """Waits until all clients have what the steps of one client have caused."""
        if not all(step.is_read for step in steps):
            self.barrier([steps[0].client], steps)
            self.barrier(CLIENTS, steps)
            # An invitee's refusal returns through the room, so the invitee's barrier has to finish before the sender's.
            if any(step.name == "invite" for step in steps):
                self.barrier([steps[0].client], steps)

    def take(self) -> Iterator[tuple[str, Element]]:
        """The stanzas that each client got since the last call."""
        for client, stream in self.clients.items():
            received, stream.received = stream.received, []
            yield from ((client, stanza) for stanza in received)

    def close(self) -> None:
        """Removes the room and the node, so that the lists of the services stay short."""
        removals = {
            "room": ("ROOM", f"<query xmlns='{MUC}#owner'><destroy/></query>"),
            "pubsub": ("NODES", f"<pubsub xmlns='{PUBSUB}#owner'><delete node='NODE'/></pubsub>"),
        }
        for client in CLIENTS[1:]:
            for to, payload in (removals[subject] for subject in self.session.subjects if subject in removals):
                self.write(client, f"<iq type='set' id='removal' to='{to}'>{payload}</iq>")
        for stream in self.clients.values():
            stream.close()

    def plain(self, text: str) -> str:
        """The text with the generator's words in place of this play's names."""
        return NAME.sub(lambda name: self.words.get(name[0], name[0]), text)

    def is_of_other_play(self, element: Element) -> bool:
        name = element.get("node") or element.get("jid", "")
        return bool(re.match(r"(room|node)\d", name)) and name.partition("/")[0] not in self.words

    def tree(self, element: Element) -> Tree:
        """An element without the server's ids and times."""
        tree: Tree = {}
        for name, value in element.items():
            is_varying = name in VARYING_ATTRIBUTES or name == "id" and not GENERATED_ID.fullmatch(value)
            tree[f"@{name}"] = "*" if is_varying else self.plain(value)
        if element.text:
            tree["text"] = "*" if name_of(element) in VARYING_TEXTS else self.plain(element.text)
        namespace = element.tag.partition("}")[0]
        for child in element:
            # The choices of a form's field do not depend on the session, and take long to compare.
            if not self.is_of_other_play(child) and child.tag != "{jabber:x:data}option":
                subtree = self.tree(child)
                label = name_of(child) if child.tag.startswith(namespace + "}") else child.tag
                names = [] if label in ("error", "actor") else IDENTITIES
                identity = next((subtree[f"@{name}"] for name in names if f"@{name}" in subtree), None)
                add(tree, f"{label}[{identity}]" if identity else label, subtree)
        if name_of(element) == "items":
            tree["order"] = " ".join(label for label in tree if label.startswith("item"))
        return tree


def written(tree: Tree | str | None) -> str:
    """A tree as text for people."""
    if not isinstance(tree, dict):
        return "nothing" if tree is None else tree
    return "(" + ", ".join(f"{label}={written(child)}" for label, child in sorted(tree.items())) + ")"
