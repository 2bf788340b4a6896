"""The marker test on a real old server's data. The names and texts of two people contain a marker. One of them has
deleted her account there, and the other has not. After the import and their erasure, a backup may have a marker only
where docs/erasure.md says so. Before that, the export of the one who has moved must have all that he has written."""

import asyncio
import contextlib
import json
import time
from collections.abc import Iterator
from pathlib import Path

from servers import DOMAIN, Ejabberd, Prosody, Stentor
from story import DEADLINE, HALL, JULIET, MUC, NODES, NURSE, PUBSUB, ROMEO, TOMB, Client, make_node, make_room

MOVED, FORMER = "zqxmoved", "zqxformer"
NODE = "board"


def subject_room(name: str) -> str:
    return f"subject{len(name)}@conference.{DOMAIN}"


async def leave_traces(person: Client, juliet: Client, romeo: Client) -> None:
    name, jid = person.boundjid.user, person.boundjid.bare
    await person.tell("<presence/>")
    for one, other in [(person, juliet), (juliet, person)]:
        await one.tell(f"<presence type='subscribe' to='{other.boundjid.bare}'/>")
        await other.tell(f"<presence type='subscribed' to='{one.boundjid.bare}'/>")
    await person.tell(f"<presence type='subscribe' to='{NURSE}'><status>{name}request</status></presence>")
    person.send_message(ROMEO, f"{name}direct", mtype="chat")
    await romeo.gets(romeo.messages, lambda it: it["body"] == f"{name}direct")
    await romeo.tell(f"<message to='{jid}' type='chat'><body>{name}answer</body></message>")
    await person.tell(f"<message to='{NURSE}' type='chat'><body>{name}offline</body></message>")

    await make_room(juliet, subject_room(name), changesubject=1)
    await juliet.ask("set", f"<query xmlns='{MUC}#admin'><item jid='{jid}' affiliation='admin'/></query>", TOMB)
    for number, room in enumerate([HALL, TOMB, subject_room(name)]):
        await person.enter(room, f"{name}nick")
        await person.say(room, f"{name}room{number}")
    person.send_raw(f"<message to='{subject_room(name)}' type='groupchat'><subject>{name}subject</subject></message>")
    await juliet.gets(juliet.messages, lambda it: it["subject"] == f"{name}subject")
    person.send_message(f"{HALL}/Jule", f"{name}private", mtype="chat")
    await juliet.gets(juliet.messages, lambda it: it["body"] == f"{name}private")
    await person.tell(f"<message to='{TOMB}'><x xmlns='{MUC}#user'><invite to='{NURSE}'>"
                      f"<reason>{name}invitation</reason></invite></x></message>")
    await person.say(HALL, f"{name}last")

    for to, node, affiliation in [(NODES, NODE, "publisher"), (None, "urn:example:diary", "member")]:
        await juliet.ask("set", f"<pubsub xmlns='{PUBSUB}#owner'><affiliations node='{node}'><affiliation jid='{jid}' "
                                f"affiliation='{affiliation}'/></affiliations></pubsub>", to)
        await person.ask("set", f"<pubsub xmlns='{PUBSUB}'><subscribe node='{node}' jid='{jid}'/></pubsub>",
                         to or JULIET)
    await person.ask("set", f"<pubsub xmlns='{PUBSUB}'><publish node='{NODE}'><item><note xmlns='urn:example:note'>"
                            f"{name}item</note></item></publish></pubsub>", NODES)


async def fill(old: Prosody | Ejabberd) -> None:
    async with Client(old, "nurse", registers=True) as nurse:
        # Her offline messages are in no archive.
        await nurse.ask("set", "<prefs xmlns='urn:xmpp:mam:2' default='never'><always/><never/></prefs>")
    async with contextlib.AsyncExitStack() as stack:
        juliet, romeo, moved, former = [await stack.enter_async_context(Client(old, name, registers=True))
                                        for name in ["juliet", "romeo", MOVED, FORMER]]
        for client in [juliet, romeo]:
            await client.tell("<presence/>")
        await make_room(juliet, HALL)
        await make_room(juliet, TOMB, whois="anyone")
        await make_node(juliet, NODES, NODE, "open", ["juliets item"])
        await make_node(juliet, None, "urn:example:diary", "whitelist", ["secret"])
        await juliet.say(HALL, "juliet in the hall")
        await juliet.tell(f"<message to='{NURSE}' type='chat'><body>juliet to the nurse</body></message>")
        for person in [moved, former]:
            await leave_traces(person, juliet, romeo)
        former.send_raw("<iq type='set' id='end'><query xmlns='jabber:iq:register'><remove/></query></iq>")
        await former.wait_until("disconnected", timeout=DEADLINE)


def stored_rows(new: Stentor) -> Iterator[dict[str, object]]:
    """A backup has each row of the store with its key and its contact, and decompresses the entries."""
    backup = new.folder / "searched"
    backup.unlink(missing_ok=True)
    new.run("backup", backup)
    for line in backup.read_text().splitlines():
        yield from (row for kind, row in json.loads(line).items() if kind in ["record", "entry", "tail"])


def may_stay(row: dict[str, object], name: str) -> bool:
    """True for the audit log, the username, and Prosody's message to its administrator about the registration."""
    owner, collection = str(row["owner"]), row.get("collection", "")
    is_own = owner == f"{name}@{DOMAIN}" and collection in ["", "seen", "resting"]
    is_at_service = owner.endswith(NODES) and collection == "seen"
    is_notice = row.get("contact") == DOMAIN and "just registered" in str(row["value"])
    return owner.startswith("+admin@") or is_notice or is_own or is_at_service or collection == "removed"


def wait_until_gone(new: Stentor, name: str) -> None:
    """A delivered notice leaves its sender's log with a later write."""
    deadline = time.monotonic() + DEADLINE
    while left := [row for row in stored_rows(new) if name in str(row) and not may_stay(row, name)]:
        assert time.monotonic() < deadline, "\n".join(map(str, left))
        time.sleep(0.5)


def check_markers(folder: Path, part: str) -> None:
    old = Prosody(folder / part) if part.endswith("prosody") else Ejabberd(folder / part)
    with old.running():
        (old.folder / "upload").mkdir(exist_ok=True)
        asyncio.run(fill(old))
        old.dump()
    with Stentor(folder / f"{part}-new").running() as new:
        new.run("import", *old.source)
        stored = str(list(stored_rows(new)))
        written = ["direct", "offline", "room0", "room1", "private", "invitation", "subject", "item"]
        missing = [name + word for name in [MOVED, FORMER] for word in written if name + word not in stored]
        # ejabberd deletes an account's items with it.
        assert missing in [[], [f"{FORMER}item"]], missing

        new.run("export", f"{MOVED}@{DOMAIN}", "--folder", new.folder / "export")
        export = (new.folder / "export/export.xml").read_text()
        missing = [word for word in ["direct", "room0", "room1", "room2", "item"] if MOVED + word not in export]
        assert not missing, missing
        assert FORMER not in export and "juliet in the hall" not in export, export

        for name in [MOVED, FORMER]:
            new.run("user", "delete", f"{name}@{DOMAIN}", "--everywhere", "--yes")
            wait_until_gone(new, name)
        # The source still has all their data.
        new.run("import", *old.source)
        for name in [MOVED, FORMER]:
            wait_until_gone(new, name)
        rows = list(stored_rows(new))
        for text in ["juliet in the hall", "juliet to the nurse", "juliets item"]:
            assert text in json.dumps(rows), text
