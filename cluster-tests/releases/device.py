"""A person's device in a generated sequence. After its login, it never blocks: the player asks it for what has come."""

import contextlib
import socket
import ssl
import struct
from typing import Any
from xml.etree.ElementTree import Element, fromstring
from xml.sax.saxutils import quoteattr

from harness import DOMAIN, client, login_token
from meaning import name_of
from session import TIMEOUT_SECONDS

# isort: split
from vocabulary import PASSWORD

SASL2, SM = "xmlns='urn:xmpp:sasl:2'", client.SM
NONCE = "a-nonce-of-the-device"
STANZAS = ("message", "presence", "iq")
GREETING = ("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>"
            "<iq type='set' id='carbons'><enable xmlns='urn:xmpp:carbons:2'/></iq><presence/>")


class Device(client.Stream):
    """`ann/desk` binds that resource. `ann/phone-1` is an installation that asks for the tag `phone` (XEP-0386).

    It acknowledges what it reads. While it sleeps it reads nothing, as on a failing link, but can still send.
    """

    def __init__(self, server: Any, name: str) -> None:
        self.server, self.name = server, name
        self.person, self.kind = name.split("/")
        self.is_connected = self.is_asleep = False
        # For its last login: "wrong", "old", or `None` for the right ones.
        self.credentials: str | None = None
        self.stream_id: str | None = None
        self.handled = 0
        # The resources that the server has chosen for it.
        self.resources: set[str] = set()
        # The attributes of a message in the same chat, and the id, for the last text that it has read and written.
        self.last_read: tuple[str, str] | None = None
        self.last_written: tuple[str, str] | None = None

    def act(self, step: dict[str, Any]) -> None:
        match step["action"]:
            case "log in":
                self.log_in(step.get("credentials"))
            case "resume":
                self.resume()
            case "log out" if self.is_connected:
                self.write("</stream:stream>")
                self.stream_id = None
            case "lose link":
                self.disconnect()
            case "sleep" | "wake" if self.is_connected:
                self.is_asleep = step["action"] == "sleep"
                self.write(f"<{'inactive' if self.is_asleep else 'active'} xmlns='urn:xmpp:csi:0'/>")
            case "send":
                self.write(step["xml"])
                self.last_written = reference_to(fromstring(step["xml"]), "to") or self.last_written
            case "mark as read" if self.last_read:
                self.write_about(self.last_read, step["id"], "<displayed xmlns='urn:xmpp:chat-markers:0' id={}/>")
            case "correct" if self.last_written:
                correction = "<body>corrected</body><replace xmlns='urn:xmpp:message-correct:0' id={}/>"
                self.write_about(self.last_written, step["id"], correction)
            case "retract" if self.last_written:
                self.write_about(self.last_written, step["id"], "<retract xmlns='urn:xmpp:message-retract:1' id={}/>")

    def write(self, xml: str) -> None:
        if self.is_connected:
            # The server may have closed the connection of a device that sleeps.
            with contextlib.suppress(OSError):
                self.send(xml)

    def write_about(self, message: tuple[str, str], name: str, content: str) -> None:
        self.write(f"<message id='{name}' {message[0]}>{content.format(quoteattr(message[1]))}</message>")

    def disconnect(self) -> None:
        """Resets the connection. What the device has not read is lost."""
        if self.is_connected:
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.connection.close()
        self.is_connected = self.is_asleep = False

    def first_message(self) -> tuple[str, str]:
        """The mechanism, and the first message for it."""
        if not self.server.has_tokens:
            return "SCRAM-SHA-256", f"n,,n={self.person},r={NONCE}"
        issued = self.server.now() - (7200 if self.credentials == "old" else 0)
        token = login_token({"sub": self.person, "iat": issued, "exp": issued + 3600})
        return "PLAIN", f"\0{self.person}\0{token.swapcase() if self.credentials == 'wrong' else token}"

    def connect(self, credentials: str | None, request: str) -> None:
        """Authenticates by SASL2 (XEP-0388) with this inline request. All further input is left for `take`."""
        self.disconnect()
        plain = socket.create_connection(("127.0.0.1", self.server.tls_port), TIMEOUT_SECONDS)
        super().__init__(client.tls_context().wrap_socket(plain, server_hostname=DOMAIN))
        self.open("jabber:client", DOMAIN)
        self.read()
        self.connection.setblocking(False)
        self.is_connected, self.credentials = True, credentials
        mechanism, message = self.first_message()
        initial = f"<initial-response>{client.in_base64(message.encode())}</initial-response>"
        agent = "" if self.kind == "desk" else f"<user-agent id='{self.installation()}'/>"
        self.write(f"<authenticate {SASL2} mechanism='{mechanism}'>{initial}{agent}{request}</authenticate>")

    def installation(self) -> str:
        return f"0000000{self.kind[-1]}-0000-4000-8000-000000000000"

    def binding(self) -> str:
        tag = f"<bind xmlns='urn:xmpp:bind:0'><tag>phone</tag><enable {SM} resume='true'/></bind>"
        return "" if self.kind == "desk" else tag

    def log_in(self, credentials: str | None = None) -> None:
        self.stream_id = None
        self.connect(credentials, self.binding())

    def resume(self) -> None:
        """Logs in anew if there is no stream to resume."""
        resumption = f"<resume {SM} previd='{self.stream_id}' h='{self.handled}'/>" if self.stream_id else ""
        self.connect(None, resumption + self.binding())

    def take(self) -> list[Element]:
        """Reads and handles what has come. A closed connection is an element `end`."""
        elements: list[Element] = []
        while self.is_connected and not self.is_asleep:
            try:
                data = self.connection.recv(1 << 16)
            except ssl.SSLWantReadError:
                break
            except OSError:
                data = b""
            for element in self.feed(data):
                elements.append(element)
                self.handle(element)
            if not data or self.depth < 0:
                elements.append(Element("end"))
                self.disconnect()
        return elements

    def handle(self, element: Element) -> None:
        name = name_of(element)
        self.handled += name in STANZAS
        if name == "challenge":
            first, password = f"n={self.person},r={NONCE}", "wrong" if self.credentials else PASSWORD
            self.write(f"<response {SASL2}>{client.scram_response(first, element.text, password)}</response>")
        elif name == "success":
            self.begin(element)
        elif name == "failure":
            self.write("</stream:stream>")
        elif name == "enabled":
            self.stream_id, self.handled = element.get("id"), 0
        elif name == "r":
            self.write(f"<a {SM} h='{self.handled}'/>")
        elif name == "iq" and element.get("type") in ("get", "set"):
            sender = f" to={quoteattr(element.attrib['from'])}" if "from" in element.attrib else ""
            self.write(f"<iq type='result' id={quoteattr(element.attrib['id'])}{sender}/>")
        elif name == "message":
            self.write(f"<a {SM} h='{self.handled}'/>")
            self.last_read = reference_to(element, "from") or self.last_read

    def begin(self, success: Element) -> None:
        """Goes on after the authentication."""
        if success.find("{*}resumed") is not None:
            return
        if self.kind == "desk":
            self.write(f"<iq type='set' id='bind'><bind {client.BIND}><resource>desk</resource></bind></iq>"
                       f"<enable {SM} resume='true'/>")
        elif (enabled := success.find(".//{*}enabled")) is not None:
            self.handle(enabled)
            self.resources.add(success.findtext("{*}authorization-identifier", "").partition("/")[2])
        self.write(GREETING)


def reference_to(stanza: Element, attribute: str) -> tuple[str, str] | None:
    """The attributes of a message in the same chat as a text, and the text's id. It may be wrapped for a subscriber."""
    message = next((one for one in stanza.iter() if one.find("{*}body") is not None), None)
    if message is None or message.get("type") not in ("chat", "groupchat") or attribute not in message.attrib:
        return None
    by_room = message.find("{*}stanza-id") if message.get("type") == "groupchat" else None
    name = (message if by_room is None else by_room).get("id")
    return (f"to='{message.attrib[attribute].partition('/')[0]}' type='{message.get('type')}'", name) if name else None
