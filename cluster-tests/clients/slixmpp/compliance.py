"""All that the XMPP Compliance Suites 2023 (XEP-0479, version 0.1.0) ask of an Advanced Server: each line is checked by what the
server answers. Prints a row of a table for each that it has, and ends with 1 if one is missing.

compliance.py HOST STARTTLS_PORT TLS_PORT WEB_PORT COMPONENT_PORT DOMAIN CA_FILE

Alice and bob are accounts with their names as passwords, who see each other's presence. The secret of the component
bridge.DOMAIN is "secret".
"""

import asyncio
import base64
import hashlib
import logging
import os
import socket
import ssl
import sys
import traceback
import urllib.request
from xml.etree import ElementTree as ET

import slixmpp
from slixmpp.exceptions import IqError
from slixmpp.xmlstream.handler import Callback
from slixmpp.xmlstream.matcher import MatchXPath

HOST, CA_FILE, DOMAIN = sys.argv[1], sys.argv[7], sys.argv[6]
STARTTLS, TLS, WEB, COMPONENT = (int(port) for port in sys.argv[2:6])
DEADLINE = 20
TUNE = "http://jabber.org/protocol/tune"
PUBSUB, DISCO = "http://jabber.org/protocol/pubsub", "http://jabber.org/protocol/disco#info"
PICTURE = base64.b64decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==")
CHECKS = []


def check(category, specifications, how):
    """Declares a line of the suites, and how it is checked."""
    return lambda function: CHECKS.append((category, specifications, how, function))


class Client(slixmpp.ClientXMPP):
    """Asks by stanzas as they are, and keeps what comes."""

    def __init__(self, name, resource):
        super().__init__(f"{name}@{DOMAIN}/{resource}", name)
        self.ca_certs, self.heard, self.features_seen = CA_FILE, [], []
        self.register_plugin("xep_0198")
        self.register_plugin("xep_0199")
        self.register_plugin("xep_0163")
        self.plugin["xep_0163"].add_interest(TUNE)
        for name in ["message", "presence"]:
            self.register_handler(Callback(name, MatchXPath("{jabber:client}" + name), self.heard.append))
        features = MatchXPath("{http://etherx.jabber.org/streams}features")
        self.register_handler(Callback("all features", features, self.features_seen.append))

    async def log_in(self):
        managed = asyncio.ensure_future(self.wait_until("sm_enabled", timeout=DEADLINE))
        self.connect(HOST, STARTTLS)
        await self.wait_until("session_start", timeout=DEADLINE)
        await managed
        await self.ask("get", None, "<query xmlns='jabber:iq:roster'/>")
        self.send_presence()
        return self

    async def ask(self, kind, to, payload):
        """The payload of the answer, if it has one."""
        iq = self.make_iq(itype=kind, ito=to)
        iq.append(ET.fromstring(payload))
        return next(iter((await iq.send(timeout=DEADLINE)).xml), None)

    async def refused(self, kind, to, payload):
        """The condition of the error."""
        try:
            await self.ask(kind, to, payload)
        except IqError as error:
            return error.condition
        raise AssertionError(f"{payload} is not refused")

    async def knows(self, to, *features):
        info = await self.ask("get", to, f"<query xmlns='{DISCO}'/>")
        has = {feature.get("var") for feature in info.iter(f"{{{DISCO}}}feature")}
        assert has.issuperset(features), f"{to} has {has}"

    async def hears(self, text):
        """The first stanza with this in it, and nothing of what came before it."""
        async with asyncio.timeout(DEADLINE):
            while True:
                for number, stanza in enumerate(self.heard):
                    if text in str(stanza):
                        del self.heard[: number + 1]
                        return stanza
                # Whatever the server has sent comes before the answer.
                await self.plugin["xep_0199"].ping(DOMAIN)

    def says(self, to, text, more="", kind="chat"):
        self.send_raw(f"<message to='{to}' type='{kind}'><body>{text}</body>{more}</message>")

    @property
    def bare(self):
        return self.boundjid.bare

    def publishes(self, node, item, options=""):
        publish = f"<publish node='{node}'><item id='current'>{item}</item></publish>{options}"
        return self.ask("set", None, f"<pubsub xmlns='{PUBSUB}'>{publish}</pubsub>")


def trusting():
    return ssl.create_default_context(cafile=CA_FILE)


def exchange(port, tls, sent, until):
    """What a server writes, up to this text, to a client that writes that."""
    with socket.create_connection((HOST, port), DEADLINE) as connection:
        if tls:
            connection = trusting().wrap_socket(connection, server_hostname=tls)
        connection.sendall(sent)
        got = b""
        while until not in got:
            piece = connection.recv(65536)
            assert piece, got
            got += piece
        return got


HEADER = (
    f"<stream:stream to='{DOMAIN}' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>"
).encode()


@check("Core", "RFC 6120", "A client logs in. It gets a resource, and the list of the stream's features.")
async def core(alice, phone, bob):
    assert alice.boundjid.resource and len(alice.features_seen) >= 2


@check("Core", "RFC 7590", "Without TLS, the server only offers to start TLS. It accepts TLS 1.2 or newer.")
async def tls(alice, phone, bob):
    features = await asyncio.to_thread(exchange, STARTTLS, None, HEADER, b"</stream:features>")
    assert b"<required/>" in features and b"mechanism" not in features, features
    assert alice.transport.get_extra_info("ssl_object").version() in ["TLSv1.2", "TLSv1.3"]


@check("Core", "XEP-0368", "A stream starts on a connection that uses TLS from the first byte.")
async def direct_tls(alice, phone, bob):
    features = await asyncio.to_thread(exchange, TLS, DOMAIN, HEADER, b"</stream:features>")
    assert b"<mechanism>SCRAM-SHA-256" in features, features


@check("Core", "XEP-0030", "The server answers which features and services it has.")
async def discovery(alice, phone, bob):
    info = await alice.ask("get", DOMAIN, f"<query xmlns='{DISCO}'/>")
    assert info.find(f"{{{DISCO}}}identity").attrib.items() >= {"category": "server", "type": "im"}.items()
    services = await alice.ask("get", DOMAIN, "<query xmlns='http://jabber.org/protocol/disco#items'/>")
    assert {f"rooms.{DOMAIN}", f"upload.{DOMAIN}", f"pubsub.{DOMAIN}"} <= {item.get("jid") for item in services}


@check("Core", "XEP-0115", "The stream's features have a hash of the server's capabilities. It matches the server's answer.")
async def capabilities(alice, phone, bob):
    caps = alice.features_seen[-1].xml.find("{http://jabber.org/protocol/caps}c")
    node = f"{caps.get('node')}#{caps.get('ver')}"
    info = await alice.ask("get", DOMAIN, f"<query xmlns='{DISCO}' node='{node}'/>")
    assert info.get("node") == node and len(info) > 10


@check("Core", "XEP-0114", "A component connects, and a user reaches it.")
async def component(alice, phone, bob):
    bridge = slixmpp.ComponentXMPP(f"bridge.{DOMAIN}", "secret", HOST, COMPONENT)
    bridge.register_plugin("xep_0199")
    bridge.connect()
    await bridge.wait_until("session_start", timeout=DEADLINE)
    await alice.ask("get", f"bridge.{DOMAIN}", "<ping xmlns='urn:xmpp:ping'/>")
    await bridge.disconnect()


@check("Core", "XEP-0163", "A user publishes an item at a node of the account. An interested contact is notified.")
async def personal_events(alice, phone, bob):
    await alice.publishes(TUNE, f"<tune xmlns='{TUNE}'><title>Heart of Sunrise</title></tune>")
    await bob.hears("Heart of Sunrise")


@check("Web", "RFC 7395", "A stream starts on a WebSocket.")
async def websocket(alice, phone, bob):
    head = [
        "GET /ws HTTP/1.1", f"Host: {DOMAIN}", "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13",
        "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Protocol: xmpp", "", "",
    ]
    text = f"<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='{DOMAIN}' version='1.0'/>".encode()
    # Masked by zeros (RFC 6455 5.2).
    frame = bytes([0x81, 0x80 | len(text), 0, 0, 0, 0]) + text
    got = await asyncio.to_thread(exchange, WEB, DOMAIN, "\r\n".join(head).encode() + frame, b"</stream:features>")
    assert got.startswith(b"HTTP/1.1 101 ") and b"<open " in got, got


@check("Web", "XEP-0206, XEP-0124", "A session starts over BOSH.")
async def bosh(alice, phone, bob):
    body = (
        f"<body xmlns='http://jabber.org/protocol/httpbind' xmlns:xmpp='urn:xmpp:xbosh' xmpp:version='1.0' to='{DOMAIN}' "
        "rid='1573741820' wait='60' hold='1' ver='1.6'/>"
    )
    head = f"POST /bosh HTTP/1.1\r\nHost: {DOMAIN}\r\nContent-Type: text/xml\r\nContent-Length: {len(body)}\r\n\r\n"
    got = await asyncio.to_thread(exchange, WEB, DOMAIN, (head + body).encode(), b"</body>")
    assert b" sid=" in got and b"mechanism" in got, got


@check("IM", "RFC 6121", "A contact is on the roster, is shown as online, and gets a message.")
async def messaging(alice, phone, bob):
    roster = await alice.ask("get", None, "<query xmlns='jabber:iq:roster'/>")
    assert [(item.get("jid"), item.get("subscription")) for item in roster] == [(bob.bare, "both")]
    bob.send_raw("<presence><status>at the balcony</status></presence>")
    await alice.hears("at the balcony")
    alice.says(bob.bare, "hello")
    await bob.hears("hello")


@check("IM", "XEP-0398, XEP-0153", "The vCard has the published picture, and presence has its hash.")
async def pictures(alice, phone, bob):
    await alice.knows(alice.bare, "urn:xmpp:pep-vcard-conversion:0")
    digest, data = hashlib.sha1(PICTURE).hexdigest(), base64.b64encode(PICTURE).decode()
    item = "<item id='{}'>{}</item>"
    for node, payload in [
        ("data", f"<data xmlns='urn:xmpp:avatar:data'>{data}</data>"),
        ("metadata", f"<metadata xmlns='urn:xmpp:avatar:metadata'><info id='{digest}' type='image/png' bytes='{len(PICTURE)}'/></metadata>"),
    ]:
        publish = f"<publish node='urn:xmpp:avatar:{node}'>{item.format(digest, payload)}</publish>"
        await alice.ask("set", None, f"<pubsub xmlns='{PUBSUB}'>{publish}</pubsub>")
    await bob.hears(f"<photo>{digest}</photo>")
    card = await bob.ask("get", alice.bare, "<vCard xmlns='vcard-temp'/>")
    assert card.findtext("{vcard-temp}PHOTO/{vcard-temp}BINVAL").strip() == data


@check("IM", "XEP-0054", "The server stores a vCard, and shows it to others.")
async def cards(alice, phone, bob):
    await bob.ask("set", None, "<vCard xmlns='vcard-temp'><FN>Bob</FN></vCard>")
    card = await alice.ask("get", bob.bare, "<vCard xmlns='vcard-temp'/>")
    assert card.findtext("{vcard-temp}FN") == "Bob"


@check("IM", "XEP-0280", "The account's other client gets a copy of a sent message.")
async def carbons(alice, phone, bob):
    await phone.ask("set", None, "<enable xmlns='urn:xmpp:carbons:2'/>")
    alice.says(bob.bare, "copied")
    assert "<sent " in str(await phone.hears("copied"))


@check("IM", "XEP-0191", "A blocked contact gets an error for a message, until the user unblocks him.")
async def blocking(alice, phone, bob):
    item = f"<item jid='{bob.bare}'/>"
    await alice.ask("set", None, f"<block xmlns='urn:xmpp:blocking'>{item}</block>")
    bob.says(alice.bare, "do you hear me?")
    await bob.hears("<service-unavailable ")
    await alice.ask("set", None, f"<unblock xmlns='urn:xmpp:blocking'>{item}</unblock>")
    bob.says(alice.bare, "and now?")
    await alice.hears("and now?")


ROOM = f"garden@rooms.{DOMAIN}"


@check("IM", "XEP-0045, XEP-0249", "A user invites another one to a room, and they chat there.")
async def rooms(alice, phone, bob):
    enter = "<presence to='{}/{}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    alice.send_raw(enter.format(ROOM, "alice"))
    await alice.hears("code=\"110\"")
    await alice.ask(
        "set", ROOM, "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>"
    )
    alice.send_raw(f"<message to='{bob.bare}'><x xmlns='jabber:x:conference' jid='{ROOM}'/></message>")
    await bob.hears("jabber:x:conference")
    bob.send_raw(enter.format(ROOM, "bob"))
    await bob.hears("code=\"110\"")
    alice.says(ROOM, "welcome", kind="groupchat")
    await bob.hears("welcome")


@check("IM", "XEP-0048, XEP-0402", "Old and new clients see the same bookmarks.")
async def bookmarks(alice, phone, bob):
    await alice.knows(alice.bare, "urn:xmpp:bookmarks:1#compat")
    storage = f"<storage xmlns='storage:bookmarks'><conference jid='{ROOM}' name='Garden'/></storage>"
    await alice.ask("set", None, f"<query xmlns='jabber:iq:private'>{storage}</query>")
    items = await alice.ask("get", None, f"<pubsub xmlns='{PUBSUB}'><items node='urn:xmpp:bookmarks:1'/></pubsub>")
    assert [item.get("id") for item in items.iter(f"{{{PUBSUB}}}item")] == [ROOM]


@check("IM", "XEP-0313 of rooms", "The room's archive has a message that was sent in the room.")
async def room_archive(alice, phone, bob):
    await bob.ask("set", ROOM, "<query xmlns='urn:xmpp:mam:2'/>")
    assert "<result " in str(await bob.hears("welcome"))


@check("IM", "XEP-0410", "An occupant asks whether he is still in the room, and gets the right answer.")
async def self_ping(alice, phone, bob):
    ping = "<ping xmlns='urn:xmpp:ping'/>"
    await alice.ask("get", f"{ROOM}/alice", ping)
    assert await phone.refused("get", f"{ROOM}/alice", ping) == "not-acceptable"


@check("IM", "XEP-0223", "The server stores a private item, and nobody else can read it.")
async def private_nodes(alice, phone, bob):
    fields = [
        ("FORM_TYPE", f"{PUBSUB}#publish-options"), ("pubsub#persist_items", "true"), ("pubsub#access_model", "whitelist"),
    ]
    fields = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in fields)
    options = f"<publish-options><x xmlns='jabber:x:data' type='submit'>{fields}</x></publish-options>"
    await alice.publishes("urn:example:diary", "<entry xmlns='urn:example'>dear diary</entry>", options)
    read = f"<pubsub xmlns='{PUBSUB}'><items node='urn:example:diary'/></pubsub>"
    assert "dear diary" in ET.tostring(await phone.ask("get", None, read), "unicode")
    assert await bob.refused("get", alice.bare, read) in ["forbidden", "not-allowed"]


@check("IM", "XEP-0049", "The server stores private data of a client.")
async def private_storage(alice, phone, bob):
    await alice.ask("set", None, "<query xmlns='jabber:iq:private'><notes xmlns='urn:example'>buy milk</notes></query>")
    notes = await phone.ask("get", None, "<query xmlns='jabber:iq:private'><notes xmlns='urn:example'/></query>")
    assert notes.findtext("{urn:example}notes") == "buy milk"


@check("IM", "XEP-0198", "The server acknowledges the stanzas that it has handled.")
async def stream_management(alice, phone, bob):
    acknowledged = asyncio.ensure_future(alice.wait_until("stanza_acked", timeout=DEADLINE))
    alice.send_message(mto=bob.bare, mbody="counted")
    # slixmpp queues the message, but writes the request at once.
    await alice.waiting_queue.join()
    alice.plugin["xep_0198"].request_ack()
    await acknowledged


@check("IM", "XEP-0313", "The account's archive has a message that was sent.")
async def archive(alice, phone, bob):
    await phone.ask("set", None, "<query xmlns='urn:xmpp:mam:2'/>")
    assert "<result " in str(await phone.hears("<body>hello</body>"))


@check("IM", "XEP-0363", "A client uploads a file, and downloads it from its address.")
async def uploads(alice, phone, bob):
    request = f"<request xmlns='urn:xmpp:http:upload:0' filename='a.png' size='{len(PICTURE)}'/>"
    slot = await alice.ask("get", f"upload.{DOMAIN}", request)
    put, get = (slot.find(f"{{urn:xmpp:http:upload:0}}{name}").get("url") for name in ["put", "get"])

    def transfer():
        request = urllib.request.Request(put, data=PICTURE, method="PUT", headers={"Content-Type": "image/png"})
        assert urllib.request.urlopen(request, context=trusting()).status == 201
        return urllib.request.urlopen(get, context=trusting()).read()

    assert await asyncio.to_thread(transfer) == PICTURE


@check("Mobile", "XEP-0198", "A client loses its connection, and resumes its stream on a new one.")
async def resumption(alice, phone, bob):
    resumed = asyncio.ensure_future(phone.wait_until("session_resumed", timeout=DEADLINE))
    phone.abort()
    bob.says(phone.boundjid.full, "while you were away")
    phone.connect(HOST, STARTTLS)
    await resumed
    await phone.hears("while you were away")


@check("Mobile", "XEP-0352", "A client that says it is inactive still gets a message at once.")
async def client_state(alice, phone, bob):
    assert alice.features_seen[-1].xml.find("{urn:xmpp:csi:0}csi") is not None
    alice.send_raw("<inactive xmlns='urn:xmpp:csi:0'/>")
    bob.says(alice.boundjid.full, "wake up")
    await alice.hears("wake up")
    alice.send_raw("<active xmlns='urn:xmpp:csi:0'/>")


@check("Mobile", "XEP-0357", "A client turns push notifications on and off.")
async def push(alice, phone, bob):
    await phone.knows(phone.bare, "urn:xmpp:push:0")
    await phone.ask("set", None, f"<enable xmlns='urn:xmpp:push:0' jid='{bob.bare}' node='app'/>")
    await phone.ask("set", None, f"<disable xmlns='urn:xmpp:push:0' jid='{bob.bare}'/>")


@check("Calls", "XEP-0215", "A client gets the address of a TURN server, with a user name and a password.")
async def call_servers(alice, phone, bob):
    services = await alice.ask("get", DOMAIN, "<services xmlns='urn:xmpp:extdisco:2'/>")
    turn = next(service for service in services if service.get("type") == "turn")
    assert turn.get("host") and turn.get("username") and turn.get("password")


async def main():
    alice, phone = await Client("alice", "laptop").log_in(), await Client("alice", "phone").log_in()
    bob = await Client("bob", "pc").log_in()
    missing = 0
    for category, specifications, how, function in CHECKS:
        try:
            await function(alice, phone, bob)
            print(f"| {category} | {specifications} | {how} |", flush=True)
        except Exception as error:
            missing += 1
            print(f"missing: {category}, {specifications}: {error!r}", flush=True)
            traceback.print_exc()
    # At once: nobody waits for what the connections still have to say.
    os._exit(1 if missing else 0)


logging.basicConfig(level=logging.DEBUG, stream=sys.stderr)
asyncio.run(main())
