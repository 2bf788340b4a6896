"""A blocking client for the servers of scripts/compare.d. It sends stanzas as they are written."""

import base64
import functools
import hashlib
import hmac
import itertools
import secrets
import socket
import ssl
import sys
from collections.abc import Iterator
from typing import Any, cast
from xml.etree.ElementTree import Element, XMLPullParser, tostring

from servers import PASSWORD, in_base64

WAIT_SECONDS = 200
BIND = "xmlns='urn:ietf:params:xml:ns:xmpp-bind'"
SASL = "xmlns='urn:ietf:params:xml:ns:xmpp-sasl'"
SM = "xmlns='urn:xmpp:sm:3'"


class Stream:
    """An XML stream. `received` collects the stanzas that arrive while it waits for another one."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection, self.ids = connection, itertools.count()
        self.received: list[Element] = []
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def open(self, namespace: str, domain: str) -> Element:
        """Returns the header of the server."""
        self.parser: XMLPullParser[Element] = XMLPullParser(["start", "end"])
        self.send(f"<stream:stream xmlns='{namespace}' xmlns:stream='http://etherx.jabber.org/streams' to='{domain}' "
                  "version='1.0'>")
        self.events = self.parse()
        self.root = next(self.events)[1]
        # The number of open elements below the root, for `feed`. It is negative after the end of the stream.
        self.depth = 0
        return self.root

    def parse(self) -> Iterator[tuple[str, Element]]:
        while True:
            yield from cast(Iterator[tuple[str, Element]], self.parser.read_events())
            if not (data := self.connection.recv(1 << 16)):
                sys.exit("the server has closed the connection")
            self.parser.feed(data)
            # Newer parsers otherwise hold a stanza back until more bytes come.
            getattr(self.parser, "flush", lambda: None)()

    def feed(self, data: bytes) -> list[Element]:
        """The stanzas that these bytes complete, for a caller that reads the connection itself instead of `read`."""
        self.parser.feed(data)
        getattr(self.parser, "flush", lambda: None)()
        stanzas = []
        for event, element in cast(Iterator[tuple[str, Element]], self.parser.read_events()):
            self.depth += 1 if event == "start" else -1
            if self.depth == 0:
                self.root.remove(element)
                stanzas.append(element)
        return stanzas

    def send(self, text: str) -> None:
        self.connection.sendall(text.encode())

    def read(self) -> Element:
        stanza = next(self.events)[1]
        for _, element in self.events:
            if element is stanza:
                break
        self.root.remove(stanza)
        return stanza

    def ask(self, attributes: str, payload: str) -> Element:
        """The result or the error that answers a request."""
        name = f"request-{next(self.ids)}"
        self.send(f"<iq id='{name}' {attributes}>{payload}</iq>")
        return self.read_until(name)

    def read_until(self, name: str) -> Element:
        """The stanza with this id."""
        while (stanza := self.read()).get("id") != name:
            self.received.append(stanza)
        return stanza

    def result(self, attributes: str, payload: str) -> Element:
        if (answer := self.ask(attributes, payload)).get("type") != "result":
            sys.exit(f"{payload} was refused: {tostring(answer, 'unicode')}")
        return answer

    def close(self) -> None:
        """Waits until the server has closed its stream too."""
        with self.connection:
            self.send("</stream:stream>")
            while self.connection.recv(1 << 16):
                pass


class Client(Stream):
    """It logs in by SCRAM-SHA-256 (RFC 5802), and sends no presence."""

    def __init__(self, server: Any, name: str, resource: str = "phone") -> None:
        plain = socket.create_connection(("127.0.0.1", server.tls_port), WAIT_SECONDS)
        super().__init__(self.start_tls(plain, server))
        self.open("jabber:client", server.domain)
        self.read()
        self.authenticate(name)
        self.open("jabber:client", server.domain)
        self.read()
        self.bind(resource)

    def bind(self, resource: str) -> None:
        self.result("type='set'", f"<bind {BIND}><resource>{resource}</resource></bind>")

    def start_tls(self, plain: socket.socket, server: Any) -> ssl.SSLSocket:
        return tls_context().wrap_socket(plain, server_hostname=server.domain)

    def authenticate(self, name: str) -> None:
        first = f"n={name},r={secrets.token_hex()}"
        self.send(f"<auth {SASL} mechanism='SCRAM-SHA-256'>{in_base64(f'n,,{first}'.encode())}</auth>")
        self.send(f"<response {SASL}>{scram_response(first, self.read().text or '', PASSWORD)}</response>")
        if not self.read().tag.endswith("success"):
            sys.exit(f"{name} cannot log in")


class ManagedClient(Client):
    """A client with stream management. It resumes the stream of `previous`, if there is one."""

    def __init__(self, server: Any, name: str, previous: ManagedClient | None = None) -> None:
        self.handled: int = previous.handled if previous else 0
        self.stream_id: str | None = previous.stream_id if previous else None
        super().__init__(server, name)

    def bind(self, resource: str) -> None:
        if self.stream_id:
            self.send(f"<resume {SM} previd='{self.stream_id}' h='{self.handled}'/>")
            self.read_until_tag("resumed")
            return
        super().bind(resource)
        self.send(f"<enable {SM} resume='true'/>")
        self.stream_id, self.handled = self.read_until_tag("enabled").get("id"), 0
        self.send_presence()

    def send_presence(self) -> None:
        self.send("<presence/>")
        self.receive("presence")

    def read_until_tag(self, name: str) -> Element:
        while (tag := (element := self.read()).tag.rpartition("}")[2]) != name:
            if tag == "failed":
                sys.exit(f"stream management has failed instead of <{name}/>")
            self.handled += tag in ("message", "presence", "iq")
        return element

    def send_with_request(self, stanza: str) -> None:
        self.send(f"{stanza}<r {SM}/>")

    def receive(self, name: str) -> None:
        """Waits for a stanza, and acknowledges it."""
        self.read_until_tag(name)
        self.handled += 1
        self.send(f"<a {SM} h='{self.handled}'/>")


@functools.cache
def tls_context() -> ssl.SSLContext:
    """The server runs on this machine, with a certificate that was just made."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def scram_response(first: str, encoded_challenge: str, password: str) -> str:
    """The client's final message of SCRAM-SHA-256, after its first one without the header."""
    challenge = base64.b64decode(encoded_challenge).decode()
    nonce, salt, iterations = (field[2:] for field in challenge.split(",")[:3])
    key, final = client_key(password, salt, int(iterations)), f"c=biws,r={nonce}"
    signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{final}".encode(), "sha256")
    proof = in_base64(bytes(one ^ other for one, other in zip(key, signature, strict=True)))
    response: str = in_base64(f"{final},p={proof}".encode())
    return response


@functools.cache
def client_key(password: str, salt: str, iterations: int) -> bytes:
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(salt), iterations)
    return hmac.digest(salted, b"Client Key", "sha256")
