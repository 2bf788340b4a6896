"""Juliet and Romeo chat, as any clients that know no more than an address and a password.

    chat.py both        both log in, and each reads a message of the other
    chat.py to-absent   Juliet writes while Romeo is away
    chat.py catch-up    Romeo logs in and reads it
    chat.py stay FILE   both stay, and chat on until FILE is removed; neither may lose its connection
    chat.py invited URL Paris follows the invitation of docs/family.md, and finds the group's contacts and room
    chat.py register    Mercutio signs up from his client, as docs/public.md allows
    chat.py meeting     the steps of a meeting, on the hosts of docs/jitsi.md
    chat.py share       Tybalt uploads a file, and sends himself its link, which is printed
    chat.py fetch URL   Tybalt logs in, prints his mechanism, and downloads that file
    chat.py plain ADDRESS PASSWORD   prints the outcome of one login as Juliet from this IP address

The server is found by DNS, and its certificate must be for the domain and of an authority that the system trusts.
"""

import asyncio
import base64
import os
import socket
import ssl
import sys
from urllib.parse import urlencode
from urllib.request import Request, urlopen
from xml.etree import ElementTree

from slixmpp import JID, ClientXMPP
from slixmpp.exceptions import PresenceError

DOMAIN = "example.org"
DEADLINE = 30


class Client(ClientXMPP):
    def __init__(self, name, domain=DOMAIN):
        """Without a name, the client is a guest."""
        address = f"{name}@{domain}" if name else domain
        super().__init__(address, f"secret of {address}", sasl_mech=None if name else "ANONYMOUS")
        self.register_plugin("xep_0045")
        self.bodies = asyncio.Queue()
        self.is_lost = False
        self.add_event_handler("message", lambda message: self.bodies.put_nowait(message["body"]))
        self.add_event_handler("disconnected", self.lost)

    def lost(self, _):
        self.is_lost = True

    async def enter(self, address=None):
        started = asyncio.ensure_future(self.wait_until("session_start", DEADLINE))
        self.connect(address)
        await started
        self.send_presence()
        return self

    async def leave(self):
        self.disconnect()
        await self.disconnected

    async def join(self, room: str, nickname: str) -> None:
        await self["xep_0045"].join_muc_wait(JID(room), nickname, timeout=DEADLINE)

    async def read(self, expected):
        while await asyncio.wait_for(self.bodies.get(), DEADLINE) != expected:
            pass

    async def tell(self, other, body):
        self.send_message(mto=other.boundjid.bare, mbody=body)
        await other.read(body)


async def both():
    juliet, romeo = await Client("juliet").enter(), await Client("romeo").enter()
    await juliet.tell(romeo, "What's in a name?")
    await romeo.tell(juliet, "Call me but love.")
    await juliet.leave()
    await romeo.leave()


async def to_absent():
    juliet = await Client("juliet").enter()
    juliet.send_message(mto=f"romeo@{DOMAIN}", mbody="Good night.")
    # Requests are answered in order, so the server has the message before this.
    await juliet.get_roster()
    await juliet.leave()


async def catch_up():
    romeo = await Client("romeo").enter()
    await romeo.read("Good night.")
    await romeo.leave()


async def stay(file):
    juliet, romeo = await Client("juliet").enter(), await Client("romeo").enter()
    number = 0
    with open(file, "w"):
        pass
    while os.path.exists(file):
        number += 1
        await juliet.tell(romeo, f"message {number}")
        await asyncio.sleep(0.05)
    assert not juliet.is_lost and not romeo.is_lost, "a connection was lost"
    print(f"{number} messages, and nobody lost the connection")
    await juliet.leave()
    await romeo.leave()


async def invited(link: str) -> None:
    password = f"secret of paris@{DOMAIN}"
    urlopen(link, urlencode({"username": "paris", "password": password, "repeated": password}).encode()).close()
    paris = await Client("paris").enter()
    await paris.read(f"Welcome! If you need help, write to juliet@{DOMAIN}.")
    # The group's members reach a new account a moment after it was created.
    async with asyncio.timeout(DEADLINE):
        while not {f"juliet@{DOMAIN}", f"romeo@{DOMAIN}"} <= set(paris.client_roster):
            await paris.get_roster()
        while not await may_join(paris, f"family@rooms.{DOMAIN}"):
            await asyncio.sleep(0.1)
    await paris.leave()


async def may_join(client: Client, room: str) -> bool:
    try:
        await client.join(room, client.boundjid.user)
    except PresenceError as error:
        assert error.condition == "registration-required", error.condition
        return False
    return True


async def register() -> None:
    mercutio = Client("mercutio")
    mercutio.register_plugin("xep_0077", {"force_registration": True})

    async def sign_up(_form: object) -> None:
        request = mercutio.make_iq_set()
        request["register"]["username"] = mercutio.boundjid.user
        request["register"]["password"] = mercutio.password
        await request.send()

    mercutio.add_event_handler("register", sign_up)
    # slixmpp would hold back the requests of the registration until a session has started.
    mercutio._always_send_everything = True
    await mercutio.enter()
    await mercutio.leave()


async def enter_jitsi_host(name: str | None, domain: str) -> Client:
    """These hosts are not in DNS, and have self-signed certificates."""
    client = Client(name, domain)
    client.ssl_context.check_hostname = False
    client.ssl_context.verify_mode = ssl.CERT_NONE
    return await client.enter(("127.0.0.1", 5222))


async def meeting() -> None:
    host = f"meet.{DOMAIN}"
    room, brewery = f"standup@conference.{host}", f"jvbbrewery@internal.auth.{host}"
    focus = await enter_jitsi_host("focus", f"auth.{host}")
    bridge = await enter_jitsi_host("jvb", f"auth.{host}")
    guest = await enter_jitsi_host(None, host)
    assert await may_join(focus, brewery) and await may_join(bridge, brewery)
    assert not await may_join(guest, brewery)

    # A participant first sends a request to jicofo's full JID. jicofo then creates the room.
    await guest["xep_0030"].get_info(focus.boundjid, timeout=DEADLINE)
    await focus.join(room, "focus")
    await guest.join(room, "guest")
    guest.send_message(mto=room, mbody="Can you hear me?", mtype="groupchat")
    await focus.read("Can you hear me?")
    info = await guest["xep_0030"].get_info(room, timeout=DEADLINE)
    assert {"muc_temporary", "muc_hidden"} <= set(info["disco_info"]["features"]), info
    for client in (focus, bridge, guest):
        await client.leave()


FILE = b"Peace? I hate the word."
UPLOAD = "urn:xmpp:http:upload:0"


async def share() -> None:
    tybalt = await Client("tybalt").enter()
    tybalt.register_plugin("xep_0066")
    request = tybalt.make_iq_get(ito=f"share.{DOMAIN}")
    request.append(ElementTree.Element(f"{{{UPLOAD}}}request", filename="a.txt", size=str(len(FILE))))
    slot = (await request.send()).xml
    put, get = (slot.find(f".//{{{UPLOAD}}}{name}") for name in ("put", "get"))
    urlopen(Request(put.get("url"), FILE, {header.get("name"): header.text for header in put}, method="PUT")).close()
    message = tybalt.make_message(tybalt.boundjid.bare, get.get("url"), mtype="chat")
    message["oob"]["url"] = get.get("url")
    message.send()
    await tybalt.read(get.get("url"))
    await tybalt.leave()
    print(get.get("url"))


async def fetch(link: str) -> None:
    tybalt = await Client("tybalt").enter()
    print(tybalt["feature_mechanisms"].mech.name)
    await tybalt.leave()
    assert urlopen(link).read() == FILE


async def plain(source: str, password: str) -> None:
    try:
        reader, writer = await asyncio.open_connection(DOMAIN, 5223, ssl=True, family=socket.AF_INET, local_addr=(source, 0))
    except ConnectionRefusedError:
        print("unreachable")
        return
    writer.write(f"<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='{DOMAIN}' "
                 "version='1.0'>".encode())
    await reader.readuntil(b"</stream:features>")
    credentials = base64.b64encode(f"\0juliet\0{password}".encode())
    writer.write(b"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>" + credentials + b"</auth>")
    element = await reader.readuntil(b">")
    if not element.startswith(b"<success"):
        # The condition of a failure or of a stream error.
        element = await reader.readuntil(b">")
    print(element.strip(b"</>").split()[0].decode())
    writer.close()


WAYS = {"both": both, "to-absent": to_absent, "catch-up": catch_up, "stay": stay, "invited": invited, "register": register,
        "meeting": meeting, "share": share, "fetch": fetch, "plain": plain}
asyncio.get_event_loop().run_until_complete(WAYS[sys.argv[1]](*sys.argv[2:]))
