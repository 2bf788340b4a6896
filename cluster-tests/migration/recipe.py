"""Follows "Move from ejabberd" of docs/migrate.md, while phones sleep and people write.

Juliet writes. The phones of Romeo and Tybalt sleep, Tybalt's with a second device beside it. The nurse reads
everything on ejabberd, partly as a subscriber of the hall. The stranger reads an offline message between the two runs.
Afterwards each has each message once, and everybody looks as before.
"""

import asyncio
import base64
import json
import re

from recipe_servers import Operator
from servers import DOMAIN, Stentor
from slixmpp.xmlstream import ET
from story import HALL, JULIET, NURSE, PICTURE, ROMEO, TEXT, TYBALT, Client, make_room

NAMES = ["juliet", "romeo", "nurse", "tybalt", "stranger"]
STRANGER = f"stranger@{DOMAIN}"
AXOLOTL, MARKERS = "eu.siacs.conversations.axolotl", "urn:xmpp:chat-markers:0"
FALLBACK = ("I sent you an OMEMO encrypted message but your client doesn’t seem to support that. "
            "Find more information on https://conversations.im/omemo")
# The contents of messages. They have the elements and attributes for which `compress_xml` has a code.
PAYLOADS = [
    f"<body>{FALLBACK}</body><encrypted xmlns='{AXOLOTL}'><header sid='1'><key prekey='true' rid='2'>a2V5</key>"
    "<key prekey='1' rid='3'>a2V5</key><iv>aXY=</iv></header><payload>cGF5</payload></encrypted>"
    f"<encryption xmlns='urn:xmpp:eme:0' name='OMEMO' namespace='{AXOLOTL}'/>",
    "<encryption xmlns='urn:xmpp:eme:0' name='other' namespace='urn:other'/><subject>s</subject><thread>t</thread>",
    f"<origin-id xmlns='urn:xmpp:sid:0' id='o'/><markable xmlns='{MARKERS}'/><request xmlns='urn:xmpp:receipts'/>"
    "<stanza-id xmlns='urn:xmpp:sid:0' by='a.example' id='s'/>"
    "<archived xmlns='urn:xmpp:mam:tmp' by='a.example' id='a'/>",
    f"<received xmlns='{MARKERS}' id='1'/><received xmlns='urn:xmpp:receipts' id='2'/>"
    "<replace xmlns='urn:xmpp:message-correct:0' id='3'/>",
    *(f"<displayed xmlns='{MARKERS}' id='1' sender='{jid}'/>" for jid in [f"{JULIET}/x", f"{NURSE}/x", "a.example"]),
    *(f"<{state} xmlns='http://jabber.org/protocol/chatstates'/>" for state in ["active", "composing"]),
    *(f"<delay xmlns='urn:xmpp:delay' from='{jid}' stamp='2020-01-01T00:00:00Z'/>" for jid in [JULIET, "a.example"]),
    f"<addresses xmlns='http://jabber.org/protocol/address'><address type='ofrom' jid='{JULIET}/x'/>"
    "<address type='cc' jid='a.example'/></addresses>",
    *(f"<x xmlns='http://jabber.org/protocol/muc#user'><invite from='{jid}'><reason>r</reason></invite></x>"
      f"<x xmlns='jabber:x:conference' jid='{room}'/>" for jid, room in [(f"{JULIET}/x", NURSE), ("a.example", HALL)]),
    *(f"<wrap xmlns='urn:example:wrap'><event xmlns='http://jabber.org/protocol/pubsub#event'><items node='{node}'>"
      "<item id='i'/></items></event></wrap>" for node in ["urn:xmpp:mucsub:nodes:messages", "other"]),
    "<x xmlns='p1:push:custom' key='k' value='v'/><x xmlns='p1:pushed'/>",
    "<z xmlns='urn:example:z' a='&apos;'>one <y>&lt;two</y> three</z>",
    *(f"<body>{'é' * length}</body>" for length in [32, 2_048, 20_000]),
]


async def received(client):
    """The texts that have come since the last call, also those inside of a room's events."""
    await client.settle()
    messages = [client.messages.get_nowait().xml for _ in range(client.messages.qsize())]
    return [body.text for message in messages for body in message.iter("{jabber:client}body")]


async def fall_asleep(server, name, resource):
    """The session stays, and waits for its phone to resume it."""
    client = Client(server, name)
    client.requested_jid.resource = resource
    await client.__aenter__()
    await client.tell("<enable xmlns='urn:xmpp:sm:3' resume='true'/><presence/>")
    client.abort()
    await client.wait_until("disconnected")


async def write(juliet, text):
    """The server has acknowledged each of these messages when this returns."""
    for to in [ROMEO, TYBALT, NURSE]:
        juliet.send_message(to, text, mtype="chat")
    await juliet.say(HALL, f"{text} in the hall")


async def read_along(server, name, expected):
    async with Client(server, name) as client:
        await client.tell("<presence/>")
        await client.gets(client.messages, lambda it: it["body"] == expected)


async def archive(client, to=None):
    """The messages of an archive by their ids, without the parts that a server adds when it is asked."""
    await client.ask("set", "<query xmlns='urn:xmpp:mam:2'/>", to)
    found = {}
    for _ in range(client.messages.qsize()):
        for result in client.messages.get_nowait().xml.findall("{urn:xmpp:mam:2}result"):
            message = result.find(".//{jabber:client}message")
            own = [child for child in message if child.get("by") not in [client.boundjid.bare, to or ""]
                   and not (to and child.tag.endswith(("}x", "}occupant-id")))]
            found[result.get("id")] = (
                [message.get(name) for name in ["from", "type", "id", "to"][:3 if to else 4]],
                sorted(ET.canonicalize(ET.tostring(child), rewrite_prefixes=True) for child in own))
    return found


async def look(server, has_archive):
    """What each person sees. Nobody sends presence, so that offline messages still wait."""
    seen = {}
    for name in NAMES:
        async with Client(server, name) as client:
            roster = await client.ask("get", "<query xmlns='jabber:iq:roster'/>")
            seen[f"contacts of {name}"] = sorted((item.get("jid"), item.get("name")) for item in roster[0])
            card = await client.ask("get", "<vCard xmlns='vcard-temp'/>", JULIET)
            seen[f"Juliet for {name}"] = [card.findtext(f".//{{vcard-temp}}{field}") for field in ["FN", "BINVAL"]]
            rooms = await client.ask("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>",
                                     f"conference.{DOMAIN}")
            seen[f"rooms for {name}"] = [item.get("jid") for item in rooms[0] if item.get("jid")]
            if has_archive and name in ["juliet", "nurse"]:
                seen[f"archive of {name}"] = await archive(client)
                seen[f"hall for {name}"] = await archive(client, HALL)
    return seen


async def fill(old):
    for name in NAMES:
        async with Client(old, name, registers=True) as client:
            photo = f"<PHOTO><TYPE>image/png</TYPE><BINVAL>{base64.b64encode(PICTURE).decode()}</BINVAL></PHOTO>"
            await client.ask("set", f"<vCard xmlns='vcard-temp'><FN>{name.title()} of Verona</FN>{photo}</vCard>")
    # The newest ejabberd lets a group display only groups that exist.
    for group, displayed in [("house", ["house"]), ("staff", ["staff", "house"]), ("house", ["house", "staff"])]:
        old.call_control("srg_create", group, DOMAIN, group, group, old.separator.join(displayed))
    for group, name in [("house", "juliet"), ("staff", "nurse")]:
        old.call_control("srg_user_add", name, DOMAIN, group, DOMAIN)
    async with Client(old, "juliet") as juliet, Client(old, "nurse") as nurse:
        await make_room(juliet, HALL, roomname="The Hall")
        old.call_control("change_room_option", *HALL.split("@"), "allow_subscription", "true")
        await nurse.ask("set", "<subscribe xmlns='urn:xmpp:mucsub:0' nick='Nurse'>"
                               "<event node='urn:xmpp:mucsub:nodes:messages'/></subscribe>", HALL)
        await nurse.tell("<presence/>")
        juliet.send_message(NURSE, TEXT, mtype="normal")
        for payload in PAYLOADS:
            await juliet.tell(f"<message to='{NURSE}' type='chat'>{payload}<store xmlns='urn:xmpp:hints'/></message>")
        await juliet.tell(f"<message to='{NURSE}/phone' type='chat' xml:lang='it'><body>ultimo</body></message>")
        await nurse.gets(nurse.messages, lambda it: it.xml.findtext("{jabber:client}body") == "ultimo")


async def on_ejabberd(old, operator):
    """Steps 2 to 4. Returns what people see before ejabberd stops, and the reports of the first two runs."""
    await fill(old)
    for name, resource in [("romeo", "phone"), ("tybalt", "phone"), ("tybalt", "tablet")]:
        await fall_asleep(old, name, resource)
    async with Client(old, "juliet") as juliet:
        await juliet.enter(HALL, "Jule")
        juliet.send_message(STRANGER, "before", mtype="chat")
        await write(juliet, "before")
        reports = [await asyncio.to_thread(operator.run, step) for step in [2, 3]]
        await write(juliet, "between")
    await read_along(old, "nurse", "between")
    await read_along(old, "stranger", "before")
    for _ in range(3):
        operator.run(4)
        if (sessions := operator.run(4, block=1).strip()) == "0":
            break
    assert sessions == "0", sessions
    return await look(old, bool(old.database)), reports


async def on_stentor(new):
    """The texts that each person gets, up to a new one."""
    got = {}
    async with Client(new, "juliet") as juliet:
        await juliet.enter(HALL, "Jule")
        juliet.send_message(STRANGER, "after", mtype="chat")
        await write(juliet, "after")
    for name in NAMES[1:]:
        last = {"after", "after in the hall"} if name == "nurse" else {"after"}
        async with Client(new, name) as client, asyncio.timeout(60):
            await client.tell("<presence/>")
            got[name] = []
            while not last <= set(got[name]):
                got[name] += await received(client)
    return got


def check_findings(report):
    """The one finding is that of the groups that show each other, and it names an action."""
    assert "Left out" not in report, report
    findings = re.findall(r"^ +\d+  (.*)", report.partition("Different here:")[2], re.M)
    assert len(findings) == 1 and "put both sides into one group" in findings[0], report


def follow(old):
    new = Stentor(old.folder.with_name(f"{old.folder.name}-new"))
    with open(new.folder / "stentor.toml", "a") as settings:
        settings.write('[backups]\nfolder = "backups"\n')
    with new.running():
        with old.running():
            operator = Operator(old, new)
            before, reports = asyncio.run(on_ejabberd(old, operator))
            last_report = operator.run(5)
        for report in [*reports, last_report]:
            check_findings(report)
        operator.run(6)
        assert any((new.folder / "data/backups").iterdir())
        after = asyncio.run(look(new, bool(old.database)))
        assert before["contacts of juliet"] == [(NURSE, "Nurse of Verona")], before
        assert not old.database or len(before["archive of nurse"]) > len(PAYLOADS), before
        differences = [f"{name}:\n  before {seen}\n  after  {after[name]}" for name, seen in before.items()
                       if seen != after[name]]
        assert not differences, "\n".join(differences)
        unread = {jid: sum(chat["unread"] for chat in json.loads(new.run("chat", "list", jid, "--json")))
                  for jid in [JULIET, NURSE, STRANGER]}
        got = asyncio.run(on_stentor(new))
        assert got["romeo"] == got["tybalt"] == ["before", "between", "after"], got
        assert sorted(got["nurse"]) == ["after", "after in the hall"] and got["stranger"] == ["after"], got
        assert unread[JULIET] == unread[NURSE] == unread[STRANGER] == 0, unread
