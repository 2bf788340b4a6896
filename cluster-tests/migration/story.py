"""What people do at their old server, with slixmpp, and what they and a stranger then see at any server."""

import asyncio
import base64
import contextlib
import urllib.request

import slixmpp
from omemo.storage import Just, Nothing, Storage
from servers import DOMAIN
from slixmpp.exceptions import IqError
from slixmpp.plugins import register_plugin
from slixmpp.xmlstream import ET
from slixmpp.xmlstream.handler import Callback
from slixmpp.xmlstream.matcher import MatchXPath
from slixmpp_omemo import XEP_0384

DEADLINE = 30
PUBSUB = "http://jabber.org/protocol/pubsub"
MUC = "http://jabber.org/protocol/muc"
JULIET, ROMEO, NURSE, TYBALT = (f"{name}@{DOMAIN}" for name in ["juliet", "romeo", "nurse", "tybalt"])
HALL, TOMB, NODES = f"hall@conference.{DOMAIN}", f"tomb@conference.{DOMAIN}", f"pubsub.{DOMAIN}"
PICTURE = b"\x89PNG\r\n\x1a\n" + bytes(range(256))
FILE = bytes(range(256)) * 3_000
TEXT = "Grüße, 雪 🌹 \"quoted\" \\ <&>\nsecond line"
WEB = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Keys(Storage):
    """The OMEMO state of a device. It outlives the servers."""

    def __init__(self):
        super().__init__()
        self.values = {}

    async def _load(self, key):
        return Just(self.values[key]) if key in self.values else Nothing()

    async def _store(self, key, value):
        self.values[key] = value

    async def _delete(self, key):
        self.values.pop(key, None)


class Omemo(XEP_0384):
    default_config = {"fallback_message": "encrypted", "keys": None}
    storage = property(lambda self: self.keys)
    _btbv_enabled = True

    async def _prompt_manual_trust(self, manually_trusted, identifier):
        raise AssertionError("a device is not trusted")


register_plugin(Omemo)


class Client(slixmpp.ClientXMPP):
    def __init__(self, server, name, keys=None, registers=False, password=None):
        super().__init__(f"{name}@{DOMAIN}/phone", password or f"{name}'s wörd")
        self.address, self.ca_certs = ("127.0.0.1", server.port), server.authority
        self.enable_direct_tls = False
        self.auto_authorize, self.auto_subscribe = None, False
        self.messages, self.presences = asyncio.Queue(), asyncio.Queue()
        for name, queue in [("message", self.messages), ("presence", self.presences)]:
            self.register_handler(Callback(name, MatchXPath(f"{{jabber:client}}{name}"), queue.put_nowait))
        if keys:
            self.register_plugin("xep_0384", {"keys": keys})
        if registers:
            self.register_plugin("xep_0077", {"force_registration": True})
            self.add_event_handler("register", self.register)

    async def register(self, _):
        await self.ask("set", f"<query xmlns='jabber:iq:register'><username>{self.boundjid.user}</username>"
                              f"<password>{self.password}</password></query>")

    async def __aenter__(self):
        self._always_send_everything = True
        self.connect(*self.address)
        await self.wait_until("session_start", timeout=DEADLINE)
        return self

    async def __aexit__(self, *_):
        await self.disconnect()

    async def ask(self, kind, xml, to=None):
        request = self.make_iq(itype=kind, ito=to)
        request.append(ET.fromstring(xml))
        return (await request.send(timeout=DEADLINE)).xml

    async def settle(self):
        await self.ask("get", "<ping xmlns='urn:xmpp:ping'/>", DOMAIN)

    async def tell(self, xml):
        self.send_raw(xml)
        await self.settle()

    async def gets(self, queue, is_meant):
        async with asyncio.timeout(DEADLINE):
            while not is_meant(stanza := await queue.get()):
                pass
        return stanza

    async def enter(self, room, nick, password=""):
        """Returns the own presence, or the error."""
        self.send_raw(f"<presence to='{room}/{nick}'><x xmlns='{MUC}'><password>{password}</password></x></presence>")
        return await self.gets(self.presences, lambda it: it["from"] == f"{room}/{nick}" or it["type"] == "error")

    async def say(self, room, text):
        self.send_message(room, text, mtype="groupchat")
        await self.gets(self.messages, lambda it: it["body"] == text)

    async def archive(self, to=None, after=None):
        page = f"<set xmlns='http://jabber.org/protocol/rsm'><after>{after}</after></set>" if after else ""
        await self.ask("set", f"<query xmlns='urn:xmpp:mam:2'>{page}</query>", to)
        got = [self.messages.get_nowait().xml for _ in range(self.messages.qsize())]
        found = []
        for result in (result for message in got for result in message.findall("{urn:xmpp:mam:2}result")):
            message = result.find(".//{jabber:client}message")
            if message.findtext("{jabber:client}body"):
                found.append({
                    "id": result.get("id"), "time": result.find(".//{urn:xmpp:delay}delay").get("stamp")[:19],
                    "from": message.get("from"), "text": message.findtext("{jabber:client}body"),
                    "author": [item.get("jid").split("/")[0] for item in message.iter(f"{{{MUC}#user}}item")
                               if item.get("jid")],
                })
        return found

    async def items(self, to, node):
        try:
            answer = await self.ask("get", f"<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>", to)
        except IqError:
            return "refused"
        return sorted((item.get("id"), ET.canonicalize(ET.tostring(item[0]), rewrite_prefixes=True))
                      for item in answer.iter(f"{{{PUBSUB}}}item"))

    async def send_encrypted(self, to, text):
        await self["xep_0384"].refresh_device_lists({slixmpp.JID(to)}, force_download=True)
        message, _ = await self["xep_0384"].encrypt_message(self.make_message(to, text, mtype="chat"), slixmpp.JID(to))
        message.send()
        await self.settle()

    async def read_encrypted(self):
        message = await self.gets(self.messages, lambda it: self["xep_0384"].is_encrypted(it) and it["body"])
        return (await self["xep_0384"].decrypt_message(message))[0]["body"]


def form(about, fields):
    written = (f"<field var='{name}'><value>{value}</value></field>"
               for name, value in {"FORM_TYPE": about, **fields}.items())
    return f"<x xmlns='jabber:x:data' type='submit'>{''.join(written)}</x>"


async def make_node(client, to, node, access, items):
    settings = form(f"{PUBSUB}#node_config", {"pubsub#access_model": access, "pubsub#max_items": 10})
    await client.ask("set", f"<pubsub xmlns='{PUBSUB}'><create node='{node}'/><configure>{settings}</configure>"
                            "</pubsub>", to)
    for name in items:
        await client.ask("set", f"<pubsub xmlns='{PUBSUB}'><publish node='{node}'><item id='{name}'>"
                                f"<note xmlns='urn:example:note' xml:lang='it'>{name}"
                                " <b>and</b> more</note></item></publish></pubsub>", to)


async def make_room(owner, room, **settings):
    await owner.enter(room, "Jule")
    fields = {f"muc#roomconfig_{name}": value for name, value in {"persistentroom": 1, **settings}.items()}
    await owner.ask("set", f"<query xmlns='{MUC}#owner'>{form(f'{MUC}#roomconfig', fields)}</query>", room)


async def fill(server, keys):
    """Returns the address of an uploaded file."""
    async with contextlib.AsyncExitStack() as stack:
        juliet, romeo, nurse, tybalt, _, gone = [
            await stack.enter_async_context(Client(server, name, registers=True))
            for name in ["juliet", "romeo", "nurse", "tybalt", "stranger", "mercutio"]]
        await juliet.ask("set", f"<query xmlns='jabber:iq:roster'><item jid='{ROMEO}' name='Roméo'>"
                                "<group>Friends</group><group>Véróna</group></item></query>")
        for one, other in [(juliet, romeo), (romeo, juliet)]:
            await one.tell(f"<presence type='subscribe' to='{other.boundjid.bare}'/>")
            await other.tell(f"<presence type='subscribed' to='{one.boundjid.bare}'/>")
        await nurse.tell(f"<presence type='subscribe' to='{ROMEO}'><status>It is me</status></presence>")
        await juliet.ask("set", f"<block xmlns='urn:xmpp:blocking'><item jid='{TYBALT}'/></block>")
        await juliet.ask("set", "<vCard xmlns='vcard-temp'><FN>Juliet Cápulet</FN><PHOTO><TYPE>image/png</TYPE>"
                                f"<BINVAL>{base64.b64encode(PICTURE).decode()}</BINVAL></PHOTO></vCard>")
        await juliet.ask("set", "<query xmlns='jabber:iq:private'><look xmlns='urn:example:look'>dark</look></query>")
        await juliet.ask("set", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'>"
                                f"<conference jid='{HALL}' name='Hall' autojoin='true'><nick>Jule</nick></conference>"
                                "</storage></query>")
        await juliet.ask("set", f"<prefs xmlns='urn:xmpp:mam:2' default='always'><always/><never><jid>{NURSE}</jid>"
                                "</never></prefs>")
        with contextlib.suppress(IqError):
            # Prosody 0.12 has no push of its own.
            secret = form(f"{PUBSUB}#publish-options", {"secret": "hush"})
            await nurse.ask("set", f"<enable xmlns='urn:xmpp:push:0' jid='push.{DOMAIN}' node='n1'>{secret}</enable>")
        for access in ["open", "presence", "whitelist"]:
            await make_node(juliet, None, f"urn:example:{access}", access, ["one", "two"])
        await make_node(juliet, NODES, "News/é", "open", ["first", "second"])
        await romeo.ask("set", f"<pubsub xmlns='{PUBSUB}'><subscribe node='News/é' jid='{ROMEO}'/></pubsub>", NODES)

        for client in [juliet, romeo]:
            await client.tell("<presence/>")
        for sender, recipient, text in [(juliet, romeo, "one"), (romeo, juliet, TEXT), (juliet, romeo, "three")]:
            sender.send_message(recipient.boundjid.bare, text, mtype="chat")
            await recipient.gets(recipient.messages, lambda it, text=text: it["body"] == text)

        await make_room(juliet, HALL, roomname="The Hall", roomdesc="Für alle", publicroom=1)
        await make_room(juliet, TOMB, membersonly=1, publicroom=0, whois="anyone", passwordprotectedroom=1,
                        roomsecret="poison")
        for room, person, affiliation in [(HALL, TYBALT, "outcast"), (HALL, NURSE, "admin"), (TOMB, ROMEO, "member"),
                                          (TOMB, gone.boundjid.bare, "member")]:
            await juliet.ask("set", f"<query xmlns='{MUC}#admin'><item jid='{person}' affiliation='{affiliation}'/>"
                                    "</query>", room)
        for room in [HALL, TOMB]:
            await romeo.enter(room, "Masked", "poison")
            await gone.enter(room, "Mab", "poison")
            for client, text in [(juliet, "welcome"), (romeo, TEXT), (gone, "a plague"), (juliet, "good night")]:
                await client.say(room, f"{text} in {room}")
        gone.send_raw("<iq type='set' id='end'><query xmlns='jabber:iq:register'><remove/></query></iq>")
        await gone.wait_until("disconnected", timeout=DEADLINE)
        juliet.send_raw(f"<message to='{HALL}' type='groupchat'><subject>The féast</subject></message>")
        await juliet.gets(juliet.messages, lambda it: it["subject"] == "The féast")

        slot = await juliet.ask("get", f"<request xmlns='urn:xmpp:http:upload:0' filename='my picture é.png' "
                                       f"size='{len(FILE)}' content-type='image/png'/>", f"upload.{DOMAIN}")
        put, get = (slot.find(f".//{{urn:xmpp:http:upload:0}}{name}") for name in ["put", "get"])
        headers = {"Content-Type": "image/png", **{header.get("name"): header.text for header in put}}
        WEB.open(urllib.request.Request(put.get("url"), FILE, headers, method="PUT")).close()

    if keys:
        # One after the other: ejabberd fails if two nodes are created at the same moment.
        for jid, own in keys.items():
            async with Client(server, jid.split("@")[0], own) as client:
                await client["xep_0384"].get_session_manager()
        async with Client(server, "juliet", keys[JULIET]) as juliet:
            async with Client(server, "romeo", keys[ROMEO]) as romeo:
                for client in [juliet, romeo]:
                    await client["xep_0384"].get_session_manager()
                    await client.tell("<presence/>")
                await juliet.send_encrypted(ROMEO, "before the move")
                assert await romeo.read_encrypted() == "before the move"
                await romeo.settle()
            await juliet.send_encrypted(ROMEO, "while you are away")
    async with Client(server, "juliet") as juliet:
        juliet.send_message(ROMEO, "it waits", mtype="chat")
        await juliet.settle()
    return get.get("url")


async def look(server, url):
    """What Juliet, Romeo, Tybalt and a stranger see. Romeo sends no presence, so that his messages still wait."""
    seen = {"file": WEB.open(url).read() == FILE}
    async with (Client(server, "juliet") as juliet, Client(server, "romeo") as romeo, Client(server, "nurse") as nurse,
                Client(server, "tybalt") as tybalt, Client(server, "stranger") as stranger):
        for name, client in [("juliet", juliet), ("nurse", nurse), ("stranger", stranger)]:
            roster = await client.ask("get", "<query xmlns='jabber:iq:roster'/>")
            seen[f"contacts of {name}"] = sorted(
                (item.get("jid"), item.get("name"), item.get("subscription", "none"), item.get("ask"),
                 sorted(group.text for group in item)) for item in roster[0])
        blocked = await juliet.ask("get", "<blocklist xmlns='urn:xmpp:blocking'/>")
        seen["blocked"] = [item.get("jid") for item in blocked[0]]
        card = await romeo.ask("get", "<vCard xmlns='vcard-temp'/>", JULIET)
        seen["vCard"] = (card.findtext(".//{vcard-temp}FN"),
                         base64.b64decode(card.findtext(".//{vcard-temp}BINVAL")) == PICTURE)
        private = await juliet.ask("get", "<query xmlns='jabber:iq:private'><look xmlns='urn:example:look'/></query>")
        seen["private"] = private[0][0].text
        marks = await juliet.ask("get", "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>")
        seen["bookmarks"] = [(it.get("jid"), it.get("name"), it.findtext("{storage:bookmarks}nick"))
                             for it in marks[0][0]]
        preferences = await juliet.ask("get", "<prefs xmlns='urn:xmpp:mam:2'/>")
        seen["preferences"] = [jid.text for jid in preferences[0].find("{urn:xmpp:mam:2}never")]
        seen["archive"] = await juliet.archive()
        seen["archive after an id"] = await juliet.archive(after=seen["archive"][1]["id"])
        for name, client in [("juliet", juliet), ("romeo", romeo), ("stranger", stranger)]:
            for access in ["open", "presence", "whitelist"]:
                seen[f"{access} node for {name}"] = await client.items(JULIET, f"urn:example:{access}")
            seen[f"service node for {name}"] = await client.items(NODES, "News/é")
        seen["OMEMO devices"] = await stranger.items(JULIET, "eu.siacs.conversations.axolotl.devicelist")
        subscriptions = await romeo.ask("get", f"<pubsub xmlns='{PUBSUB}'><subscriptions node='News/é'/></pubsub>",
                                        NODES)
        seen["subscriptions"] = [(it.get("jid"), it.get("subscription")) for it in subscriptions[0][0]]

        rooms = await stranger.ask("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>",
                                   f"conference.{DOMAIN}")
        seen["public rooms"] = [item.get("jid") for item in rooms[0] if item.get("jid")]
        for room in [HALL, TOMB]:
            info = (await juliet.ask("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", room))[0]
            seen[f"kind of {room}"] = sorted(it.get("var") for it in info if it.get("var", "").startswith("muc_"))
            for affiliation in ["owner", "admin", "member", "outcast"]:
                people = await juliet.ask("get", f"<query xmlns='{MUC}#admin'><item affiliation='{affiliation}'/>"
                                                 "</query>", room)
                seen[f"{affiliation} of {room}"] = sorted(item.get("jid") for item in people[0])
        seen["banned"] = (await tybalt.enter(HALL, "Cat"))["error"]["condition"]
        seen["not a member"] = (await stranger.enter(TOMB, "Nobody", "poison"))["error"]["condition"]
        seen["wrong password"] = (await romeo.enter(TOMB, "Masked", "wine"))["error"]["condition"]
        own = (await stranger.enter(HALL, "Nobody")).xml.find("{urn:xmpp:occupant-id:0}occupant-id")
        seen["occupant id"] = own is not None and own.get("id")
        seen["subject"] = (await stranger.gets(stranger.messages, lambda it: it["subject"]))["subject"]
        seen["history for a stranger"] = await stranger.archive(HALL)
        seen["history after an id"] = await stranger.archive(HALL, seen["history for a stranger"][0]["id"])
        await romeo.enter(TOMB, "Masked", "poison")
        seen["history for a member"] = await romeo.archive(TOMB)
    return seen


async def go_on(server, keys):
    """After the move, Romeo gets what has waited for him, once, and the encrypted conversation continues."""
    async with Client(server, "romeo", keys.get(ROMEO)) as romeo, Client(server, "juliet", keys.get(JULIET)) as juliet:
        for client in [romeo, juliet]:
            await client.ask("get", "<query xmlns='jabber:iq:roster'/>")
            await client.tell("<presence/>")
        request = await romeo.gets(romeo.presences, lambda it: it["type"] == "subscribe")
        assert request["from"] == NURSE, request
        if keys:
            assert await romeo.read_encrypted() == "while you are away"
        waiting = await romeo.gets(romeo.messages, lambda it: it["body"] and (keys or it["body"] != "encrypted"))
        assert waiting["body"] == "it waits"
        if keys:
            await romeo.send_encrypted(JULIET, "after the move")
            assert await juliet.read_encrypted() == "after the move"
        juliet.send_message(ROMEO, "the last", mtype="chat")
        assert (await romeo.gets(romeo.messages, lambda it: it["body"]))["body"] == "the last"
        return [message["text"] for message in await romeo.archive()]
