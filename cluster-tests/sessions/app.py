"""A chat app: what it sends by itself, and what it shows its user.

It announces its interest in OMEMO device lists (XEP-0115), and remembers them while it is offline. It joins its rooms
after each login, configures a room that its own join has created, and then reads the room's archive (XEP-0313).
"""

import hashlib
import itertools
from dataclasses import dataclass, field
from typing import Any
from xml.etree.ElementTree import Element
from xml.sax.saxutils import quoteattr

from generator import DISCO, MAM, MUC, PUBSUB, form
from linked import ASSIGNED_SUFFIX
from player import PING, ResumingClient, name_of

# isort: split
from client import Client
from servers import in_base64

DEVICES = "eu.siacs.conversations.axolotl.devicelist"
FEATURES = sorted([DISCO + "#info", f"{DEVICES}+notify", "http://jabber.org/protocol/caps", MUC])
INFO = "<identity category='client' type='phone' name='App'/>" + "".join(f"<feature var='{var}'/>" for var in FEATURES)
HASH = in_base64(hashlib.sha1("".join(f"{part}<" for part in ["client/phone//App", *FEATURES]).encode()).digest())
CAPS = f"<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example:app' ver='{HASH}'/>"


@dataclass
class RoomView:
    """A room as an app shows it."""

    jid: str
    is_persistent: bool
    # The texts that any app has seen since the room was created. All apps share this set.
    posted: set[str]
    # True from the user's join until the user leaves, or is kicked.
    is_wanted: bool = False
    is_joining: bool = False
    # The app's own address in the room, while the room says that it is in.
    address: str = ""
    # The nicknames that the other occupants have asked for.
    occupants: set[str] = field(default_factory=set)
    texts: set[str] = field(default_factory=set)


class App:
    def __init__(self, server: Any, localpart: str, resource: str, rooms: list[RoomView]) -> None:
        self.server, self.localpart, self.resource = server, localpart, resource
        self.account, self.nickname = f"{localpart}@{server.domain}", resource.title()
        self.rooms = {room.jid: room for room in rooms}
        self.client: Client | None = None
        self.is_closing = False
        self.ids = itertools.count()
        self.responses: dict[str, Element] = {}
        # The full addresses of the contact's clients that it shows as online.
        self.online: set[str] = set()
        # The ids in each account's last device list.
        self.devices: dict[str, list[str]] = {}
        # The texts of the chat messages that it has received, and the ids of its own that came back as errors.
        self.chats: set[str] = set()

    def send(self, xml: str) -> None:
        if self.client and not self.is_closing:
            self.client.send(xml)

    def request(self, kind: str, payload: str, to: str = "") -> str:
        """Returns the id under which the response appears in `responses`."""
        name = f"app-{next(self.ids)}"
        address = f" to='{to}'" if to else ""
        self.send(f"<iq type='{kind}' id='{name}'{address}>{payload}</iq>")
        return name

    def ping(self, to: str) -> str:
        return self.request("get", PING, to)

    def log_in(self) -> None:
        kind = ResumingClient if self.server.name == "Stentor" else Client
        self.client = kind(self.server, self.localpart, self.resource)
        self.request("get", "<query xmlns='jabber:iq:roster'/>")
        self.show_status("here")
        self.handle(b"")

    def log_out(self) -> None:
        """The app is offline once the server has closed its stream too."""
        self.send("</stream:stream>")
        self.is_closing = True

    def disconnect(self) -> None:
        """The connection ends without a word."""
        if self.client:
            self.client.connection.close()
        self.client, self.is_closing = None, False
        self.online.clear()
        for room in self.rooms.values():
            room.is_joining, room.address = False, ""

    def show_status(self, text: str) -> None:
        self.send(f"<presence><status>{text}</status>{CAPS}</presence>")

    def publish_devices(self, ids: list[str]) -> None:
        devices = "".join(f"<device id='{device}'/>" for device in ids)
        item = f"<item id='current'><list xmlns='eu.siacs.conversations.axolotl'>{devices}</list></item>"
        self.request("set", f"<pubsub xmlns='{PUBSUB}'><publish node='{DEVICES}'>{item}</publish></pubsub>")

    def join(self, room: RoomView) -> None:
        room.is_wanted, room.is_joining, room.address = True, True, ""
        room.occupants.clear()
        self.send(f"<presence to='{room.jid}/{self.nickname}'><x xmlns='{MUC}'/></presence>")

    def leave(self, room: RoomView) -> None:
        self.send(f"<presence type='unavailable' to='{room.address or f'{room.jid}/{self.nickname}'}'/>")
        room.is_wanted, room.address = False, ""

    def receive(self) -> None:
        """Handles what the connection has to read. The app is offline after the end of the stream."""
        assert self.client
        data = self.client.connection.recv(1 << 16)
        self.handle(data)
        if not data or self.client.depth < 0:
            self.disconnect()

    def handle(self, data: bytes) -> None:
        assert self.client
        handlers = {"iq": self.on_iq, "message": self.on_message, "presence": self.on_presence}
        for element in self.client.feed(data):
            if handler := handlers.get(name_of(element)):
                handler(element, element.get("from", self.account))

    def on_iq(self, iq: Element, sender: str) -> None:
        if iq.get("type") in ("result", "error"):
            self.responses[iq.get("id", "")] = iq
            return
        payload = ""
        if (query := iq.find(f"{{{DISCO}#info}}query")) is not None:
            node = f" node={quoteattr(query.get('node', ''))}" if query.get("node") else ""
            payload = f"<query xmlns='{DISCO}#info'{node}>{INFO}</query>"
        self.send(f"<iq type='result' id={quoteattr(iq.get('id', ''))} to={quoteattr(sender)}>{payload}</iq>")

    def on_message(self, message: Element, sender: str) -> None:
        body = message.findtext(".//{jabber:client}body")
        if message.get("type") == "error":
            self.chats.add(message.get("id", ""))
        elif room := self.rooms.get(sender.partition("/")[0]):
            if body:
                room.texts.add(body)
                room.posted.add(body)
        elif message.find(f"{{*}}event/{{*}}items[@node='{DEVICES}']") is not None:
            self.devices[sender] = [device.get("id", "") for device in message.iterfind(".//{*}device")]
        elif body:
            self.chats.add(body)

    def on_presence(self, presence: Element, sender: str) -> None:
        bare, _, resource = sender.partition("/")
        kind = presence.get("type", "available")
        if room := self.rooms.get(bare):
            self.on_room_presence(room, presence, sender)
        elif kind == "subscribe":
            self.send(f"<presence type='subscribed' to='{bare}'/>")
        elif kind == "available":
            self.online.add(sender)
        elif kind == "unavailable":
            self.online = {other for other in self.online
                           if other != sender and (resource or not other.startswith(f"{bare}/"))}

    def on_room_presence(self, room: RoomView, presence: Element, sender: str) -> None:
        kind = presence.get("type", "available")
        codes = {status.get("code") for status in presence.iterfind(f"{{{MUC}#user}}x/{{*}}status")}
        nickname = sender.partition("/")[2].removesuffix(ASSIGNED_SUFFIX)
        if kind == "error":
            return
        if nickname != self.nickname:
            if kind == "available":
                room.occupants.add(nickname)
            else:
                room.occupants.discard(nickname)
        elif kind == "unavailable":
            room.address = ""
            room.occupants.clear()
            if "307" in codes and "333" not in codes and not room.is_joining:
                room.is_wanted = False
        elif "110" in codes:
            room.address = sender
            if room.is_joining:
                self.finish_join(room, "201" in codes)

    def finish_join(self, room: RoomView, has_created: bool) -> None:
        room.is_joining = False
        if has_created:
            room.posted.clear()
            fields = {"persistentroom": str(int(room.is_persistent))}
            options = form(f"{MUC}#roomconfig", fields, "muc#roomconfig_")
            self.request("set", f"<query xmlns='{MUC}#owner'>{options}</query>", room.jid)
        page = "<set xmlns='http://jabber.org/protocol/rsm'><max>250</max></set>"
        self.request("set", f"<query xmlns='{MAM}'>{page}</query>", room.jid)
