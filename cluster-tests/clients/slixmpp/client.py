"""A slixmpp client driven over standard input and output; ../README.md describes the exchange."""

import asyncio
import json
import logging
import sys

import slixmpp
from slixmpp.xmlstream.handler import Callback
from slixmpp.xmlstream.matcher import MatchXPath

SUBSCRIPTIONS = {"subscribe", "subscribed", "unsubscribe", "unsubscribed"}


def emit(event, **fields):
    print(json.dumps({"event": event, **fields}), flush=True)


class Client(slixmpp.ClientXMPP):
    def __init__(self, host, port, jid, password, ca_file, tls):
        # slixmpp creates its queue in there, and may reset it.
        self.unsent = []
        super().__init__(jid, password)
        self.address = (host, int(port))
        self.ca_certs = ca_file
        self.enable_direct_tls = tls == "direct"
        self.enable_starttls = tls == "starttls"
        self.enable_plaintext = False
        self.roster.auto_authorize = None
        self.roster.auto_subscribe = False
        self.leaving = False
        self.register_plugin("xep_0045")
        self.register_plugin("xep_0198")
        self.register_plugin("xep_0199")
        self.register_plugin("xep_0280")
        self.register_plugin("xep_0313")
        self.add_event_handler("session_start", self.on_online)
        self.add_event_handler("session_resumed", self.on_resumed)
        self.add_event_handler("disconnected", self.on_disconnected)
        self.add_event_handler("failed_all_auth", lambda _: emit("error", text="authentication failed"))
        self.add_event_handler("message", self.on_message)
        self.add_event_handler("carbon_received", lambda message: self.on_copy(message["carbon_received"]))
        self.add_event_handler("carbon_sent", lambda message: self.on_copy(message["carbon_sent"]))
        self.register_handler(Callback("driver", MatchXPath("{jabber:client}presence"), self.on_presence))

    def _reset_sendq(self):
        """slixmpp drops all queued stanzas when the connection ends. A person would send those messages again."""
        while not self.waiting_queue.empty():
            stanza, _ = self.waiting_queue.get_nowait()
            if isinstance(stanza, slixmpp.Message):
                self.unsent.append(stanza)
        super()._reset_sendq()

    def send_unsent(self):
        unsent, self.unsent = self.unsent, []
        for message in unsent:
            self.send(message)

    def on_resumed(self, _):
        emit("resumed")
        self.send_unsent()

    async def on_online(self, _):
        await self.get_roster()
        self.send_presence()
        await self["xep_0199"].ping(self.boundjid.domain)
        emit("online", jid=str(self.boundjid))
        self.send_unsent()

    def on_disconnected(self, _):
        if not self.leaving:
            emit("disconnected")
            self.connect(*self.address)

    def on_message(self, message):
        if message["type"] == "groupchat" and message["body"]:
            emit("said", **{"from": str(message["from"])}, body=message["body"])
        elif message["body"]:
            emit("message", **{"from": str(message["from"])}, body=message["body"])

    def on_copy(self, message):
        if message["body"]:
            emit("copy", **{"from": str(message["from"])}, body=message["body"])

    def on_presence(self, presence):
        sender = {"from": str(presence["from"])}
        kind = presence.xml.get("type")
        if kind in SUBSCRIPTIONS:
            emit("subscription", **sender, type=kind)
        elif kind in (None, "unavailable", "error"):
            emit("presence", **sender, show=kind or presence["show"] or "available")

    async def join(self, room, nick):
        rooms = self["xep_0045"]
        presence = (await rooms.join_muc_wait(room, nick, timeout=60))[0]
        if 201 in presence["muc"]["status_codes"]:
            form = await rooms.get_room_config(room)
            form["type"] = "submit"
            await rooms.set_room_config(room, form)
        emit("joined", room=room)

    async def read_history(self, jid):
        messages = []
        async for result in self["xep_0313"].iterate(with_jid=slixmpp.JID(jid), rsm={"max": 2}):
            message = result["mam_result"]["forwarded"]["stanza"]
            if message["body"]:
                messages.append(message["body"])
        emit("history", jid=jid, messages=messages)

    async def ping_server(self, number):
        await self["xep_0199"].ping(self.boundjid.domain)
        emit("pong", id=number)

    async def obey(self, command):
        jid = command.get("jid")
        match command["do"]:
            case "subscribe":
                self.send_presence_subscription(pto=jid, ptype="subscribe")
            case "accept":
                self.send_presence_subscription(pto=jid, ptype="subscribed")
            case "send":
                self.send_message(mto=jid, mbody=command["text"], mtype="chat")
            case "presence":
                show = command["show"]
                self.send_presence(pshow=None if show == "available" else show)
            case "ping":
                await self.ping_server(command["id"])
            case "flush":
                await self.waiting_queue.join()
                emit("flushed")
            case "share":
                await self["xep_0280"].enable()
                emit("shares")
            case "read history":
                await self.read_history(jid)
            case "join":
                await self.join(command["room"], command["nick"])
            case "say":
                self.send_message(mto=command["room"], mbody=command["text"], mtype="groupchat")
            case "leave":
                self["xep_0045"].leave_muc(command["room"], command["nick"])
                emit("left", room=command["room"])
            case other:
                raise ValueError(f"no such command: {other}")


async def main():
    client = Client(*sys.argv[1:7])
    emit("hello", client="slixmpp", version=slixmpp.__version__, cannot=[])
    client.connect(*client.address)
    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    while line := await lines.readline():
        command = json.loads(line)
        if command["do"] == "quit":
            break
        await client.obey(command)
    client.leaving = True
    if client["xep_0198"].enabled_in:
        # XEP-0198 4: otherwise the server may send what came last to another client of the account.
        client["xep_0198"].send_ack()
    await client.disconnect()


logging.basicConfig(level=logging.DEBUG, stream=sys.stderr)
asyncio.run(main())
