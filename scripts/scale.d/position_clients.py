"""The connection of a device or of the dispatcher, in XMPP and in MQTT. After the login, no method waits."""

import importlib
import json
import socket
import ssl
import sys
from typing import Any, NamedTuple, Protocol
from xml.etree.ElementTree import Element, tostring

from bench import Failed
from client import SM, ManagedClient, tls_context

# isort: split
from servers import DOMAIN, PASSWORD

PUBSUB = "http://jabber.org/protocol/pubsub"
NODE_OPTIONS = {"FORM_TYPE": f"{PUBSUB}#node_config", "pubsub#notification_type": "normal", "pubsub#max_items": "1"}
# Smack's default, `Predicate.forMessagesOrAfter5Stanzas`. These clients send no messages.
STANZAS_PER_ACK_REQUEST = 5
# Longer than any connection lasts, so that no pings are needed.
KEEPALIVE_SECONDS = 3600
# A Python other than Debian's does not look there.
DEBIAN_MODULES = "/usr/lib/python3/dist-packages"


class Position(NamedTuple):
    """`node` is the device's node or topic. `fields` are the payload, in which `seq` identifies the position."""

    node: str
    fields: dict[str, float]

    @property
    def number(self) -> int:
        return int(self.fields["seq"])


class Connection(Protocol):
    connection: socket.socket
    # The number of requests that await the server's response.
    pending: int

    def create(self, node: str) -> None: ...

    def subscribe(self, node: str) -> None: ...

    def publish(self, position: Position) -> None: ...

    def poll(self) -> list[Position]:
        """Handles what has arrived, and returns the positions in it."""

    def close(self) -> None: ...


class XmppConnection(ManagedClient):  # type: ignore[misc]
    def __init__(self, server: Any, name: str) -> None:
        self.jid = f"{name}@{DOMAIN}"
        self.pending = 0
        self.sent = 0
        super().__init__(server, name)
        self.connection.setblocking(False)

    def send_presence(self) -> None:
        """Waiting for the reflected presence would skip the queued notifications that precede it."""
        self.send_stanza("<presence/>")

    def send_stanza(self, stanza: str) -> None:
        self.sent += 1
        if self.sent % STANZAS_PER_ACK_REQUEST == 0:
            self.send_with_request(stanza)
        else:
            self.send(stanza)

    def request(self, payload: str) -> None:
        self.pending += 1
        self.send_stanza(f"<iq type='set' id='{next(self.ids)}' to='pubsub.{DOMAIN}'>"
                         f"<pubsub xmlns='{PUBSUB}'>{payload}</pubsub></iq>")

    def create(self, node: str) -> None:
        fields = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in NODE_OPTIONS.items())
        self.request(f"<create node='{node}'/>"
                     f"<configure><x xmlns='jabber:x:data' type='submit'>{fields}</x></configure>")

    def subscribe(self, node: str) -> None:
        self.request(f"<subscribe node='{node}' jid='{self.jid}'/>")

    def publish(self, position: Position) -> None:
        attributes = " ".join(f"{name}='{value}'" for name, value in position.fields.items())
        self.request(f"<publish node='{position.node}'><item id='{position.number}'>"
                     f"<position xmlns='urn:example:gps' {attributes}/></item></publish>")

    def poll(self) -> list[Position]:
        try:
            data = self.connection.recv(1 << 16)
        except ssl.SSLWantReadError:
            return []
        if not data:
            raise Failed(f"the server has closed the connection of {self.jid}")
        positions = []
        for element in self.feed(data):
            positions += self.handle(element)
        return positions

    def handle(self, element: Element) -> list[Position]:
        tag = element.tag.rpartition("}")[2]
        if tag == "error" or element.get("type") == "error":
            raise Failed(f"{self.jid} has received {tostring(element, 'unicode')}")
        if tag == "r":
            self.send(f"<a {SM} h='{self.handled}'/>")
        if tag in ("message", "presence", "iq"):
            self.handled += 1
        if tag == "iq" and element.get("type") == "result":
            self.pending -= 1
        return [Position(items.attrib["node"], {name: float(value) for name, value in payload.items()})
                for items in element.iterfind("{*}event/{*}items") for payload in items.iterfind("{*}item/{*}position")]

    def close(self) -> None:
        self.connection.setblocking(True)
        super().close()


def paho() -> Any:
    """The client library. Its package is installed during the first run, so it cannot be imported earlier."""
    if DEBIAN_MODULES not in sys.path:
        sys.path.append(DEBIAN_MODULES)
    return importlib.import_module("paho.mqtt.client")


class MqttConnection:
    """MQTT 3.1.1 with QoS 1. The library runs no thread, so both protocols are timed by the same event loop."""

    def __init__(self, server: Any, name: str, is_persistent: bool) -> None:
        self.name = name
        self.arrived: list[Position] = []
        self.client = paho().Client(client_id=name, clean_session=not is_persistent)
        self.client.on_connect = self.on_connect
        self.client.on_subscribe = self.client.on_publish = self.on_response
        self.client.on_message = self.on_message
        self.client.username_pw_set(name, PASSWORD)
        self.client.tls_set_context(tls_context())
        self.client.connect("127.0.0.1", server.tls_port, KEEPALIVE_SECONDS)
        self.pending = 1
        self.connection = self.client.socket()
        self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def on_connect(self, _client: object, _data: object, _flags: object, code: int) -> None:
        if code:
            raise Failed(f"{self.name} cannot log in: {paho().connack_string(code)}")
        self.pending -= 1

    def on_response(self, *_arguments: object) -> None:
        self.pending -= 1

    def on_message(self, _client: object, _data: object, message: Any) -> None:
        if message.qos != 1:
            raise Failed(f"{self.name} has received a position with QoS {message.qos}")
        self.arrived.append(Position(message.topic, json.loads(message.payload)))

    def create(self, node: str) -> None:
        """A topic needs no creation."""

    def subscribe(self, node: str) -> None:
        self.pending += 1
        self.client.subscribe(node, qos=1)

    def publish(self, position: Position) -> None:
        self.pending += 1
        self.client.publish(position.node, json.dumps(position.fields, separators=(",", ":")), qos=1, retain=True)

    def poll(self) -> list[Position]:
        # Bytes that TLS has decrypted already do not make the socket readable.
        while not (code := self.client.loop_read()) and self.connection.pending():
            pass
        # The library only queues what becomes due during a callback.
        if code or self.client.loop_write():
            raise Failed(f"the server has closed the connection of {self.name}")
        positions, self.arrived = self.arrived, []
        return positions

    def close(self) -> None:
        self.client.disconnect()
