"""A move in two runs. People chat at the old server during the first. It stops, the second run follows, and Stentor
takes its port. Each client then catches up from the last archive id that it has seen."""

import asyncio
import collections
import contextlib
import itertools
import json

from servers import DOMAIN
from story import DEADLINE, HALL, Client, make_room

NAMES = ["juliet", "romeo", "nurse", "tybalt"]
NEW_PASSWORD = "a new wörd"
MAM, RSM = "urn:xmpp:mam:2", "http://jabber.org/protocol/rsm"


def address(name):
    return f"{name}@{DOMAIN}"


class Chat:
    """What was sent to each person and to the room, and what their clients have."""

    def __init__(self):
        self.numbers = itertools.count()
        self.sent = collections.defaultdict(list)
        # For each reader and archive: the id and the text of each message that came live.
        self.seen = collections.defaultdict(list)

    async def read(self, client):
        await client.settle()
        while not client.messages.empty():
            message = client.messages.get_nowait()
            archive = HALL if message["type"] == "groupchat" else client.boundjid.bare
            ids = [it.get("id") for it in message.xml.findall("{urn:xmpp:sid:0}stanza-id") if it.get("by") == archive]
            # Prosody tells its administrator of each registration.
            if message["body"] and message["from"] != DOMAIN:
                self.seen[client.boundjid.user, archive].append((ids[0], message["body"]))

    async def round(self, clients):
        """Each of these writes to everybody else, and to the room. Then each waits for all that is meant for it."""
        marks = {(client, archive): len(self.seen[client.boundjid.user, archive]) - len(self.sent[archive])
                 for client in clients for archive in [client.boundjid.bare, HALL]}
        for client in clients:
            for to in [*(address(name) for name in NAMES if name != client.boundjid.user), HALL]:
                self.sent[to].append(text := f"{next(self.numbers)} for {to} 🌹")
                client.send_message(to, text, mtype="groupchat" if to == HALL else "chat")
            await client.settle()
        await self.wait(marks)

    async def wait(self, marks):
        """Reads until each client has so many messages more than were sent to an archive."""
        async with asyncio.timeout(DEADLINE):
            for (client, archive), mark in marks.items():
                while len(self.seen[client.boundjid.user, archive]) < len(self.sent[archive]) + mark:
                    await self.read(client)

    async def arrive(self, client):
        """The client gets the messages that have waited for it, and enters the room without its history."""
        await client.tell("<presence/>")
        await self.wait({(client, client.boundjid.bare): 0})
        nick = f"{HALL}/{client.boundjid.user}"
        client.send_raw(f"<presence to='{nick}'><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x>"
                        "</presence>")
        await client.gets(client.presences, lambda it: it["from"] == nick)


async def catch_up(client, archive, after):
    """The texts behind an id, page by page."""
    texts = []
    while True:
        page = f"<set xmlns='{RSM}'><after>{after}</after></set>"
        answer = await client.ask("set", f"<query xmlns='{MAM}'>{page}</query>", archive)
        while not client.messages.empty():
            message = client.messages.get_nowait().xml
            texts += [body.text for body in message.findall(f"{{{MAM}}}result//{{jabber:client}}body")]
        if answer[0].get("complete") == "true":
            return texts
        after = answer.findtext(f".//{{{RSM}}}last")


async def before(old, new, chat):
    """Tybalt leaves early. The nurse is away during the first run, and then gets her messages from the old server."""
    async with contextlib.AsyncExitStack() as stack:
        juliet, romeo, nurse, tybalt, gone = [
            await stack.enter_async_context(Client(old, name, registers=True)) for name in [*NAMES, "mercutio"]]
        await make_room(juliet, HALL)
        await juliet.tell(f"<presence to='{HALL}/Jule' type='unavailable'/>")
        await juliet.ask("set", "<query xmlns='jabber:iq:roster'><item jid='paris@example.net'/></query>")
        for client in [juliet, romeo, nurse, tybalt]:
            await chat.arrive(client)
        await chat.round([juliet, romeo, nurse, tybalt])
        for client in [nurse, tybalt]:
            await client.disconnect()
        await chat.round([juliet, romeo])

        def first_run():
            old.dump()
            new.run("import", *old.source)

        running = asyncio.create_task(asyncio.to_thread(first_run))
        while not running.done():
            await chat.round([juliet, romeo])
        await running

        nurse = await stack.enter_async_context(Client(old, "nurse"))
        await chat.arrive(nurse)
        await chat.round([juliet, romeo, nurse])
        await nurse.disconnect()
        await romeo.ask("set", "<query xmlns='jabber:iq:register'><username>romeo</username>"
                               f"<password>{NEW_PASSWORD}</password></query>")
        for item in ["jid='paris@example.net' subscription='remove'", "jid='friar@example.net'"]:
            await juliet.ask("set", f"<query xmlns='jabber:iq:roster'><item {item}/></query>")
        gone.send_raw("<iq type='set' id='end'><query xmlns='jabber:iq:register'><remove/></query></iq>")
        await gone.wait_until("disconnected", timeout=DEADLINE)
        await chat.round([juliet, romeo])


async def after(new, chat):
    for name in NAMES:
        own = address(name)
        (last, _), (last_in_room, said) = chat.seen[name, own][-1], chat.seen[name, HALL][-1]
        had = [text for _, text in chat.seen[name, own]]
        async with Client(new, name, password=NEW_PASSWORD if name == "romeo" else None) as client:
            # What still waits comes once, and nothing that the old server has delivered.
            await chat.arrive(client)
            await chat.read(client)
            got = [text for _, text in chat.seen[name, own]]
            assert sorted(got) == sorted(chat.sent[own]), (name, got)
            # The archive also has what the person has sent.
            missed = [text for text in await catch_up(client, own, last) if own in text]
            assert sorted(had + missed) == sorted(chat.sent[own]), (name, missed)
            assert missed == [text for text in chat.sent[own] if text not in had], (name, missed)
            known = [text for _, text in chat.seen["juliet", HALL]]
            assert sorted(known) == sorted(chat.sent[HALL])
            assert await catch_up(client, HALL, last_in_room) == known[known.index(said) + 1:], name
            if name == "juliet":
                roster = await client.ask("get", "<query xmlns='jabber:iq:roster'/>")
                assert [item.get("jid") for item in roster[0]] == ["friar@example.net"]


def move_live(old, new):
    chat = Chat()
    with new.running():
        with old.running():
            (old.folder / "upload").mkdir(exist_ok=True)
            asyncio.run(before(old, new, chat))
            old.dump()
        report = json.loads(new.run("import", *old.source, "--json"))
        assert report["renewed"] == len(NAMES) + 1, report
        assert json.loads(new.run("user", "show", address("mercutio"), "--json"))["disabled"]
    new.take_port(old)
    with new.running():
        asyncio.run(after(new, chat))
    print(f"{sum(map(len, chat.sent.values()))} messages, {len(chat.sent[HALL])} of them in a room")
