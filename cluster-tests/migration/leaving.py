"""Moves from Stentor to Prosody and ejabberd: each loads `stentor export --for`, and old passwords work there."""

import asyncio
import json
import logging
import shutil
import subprocess
from pathlib import Path

from servers import DOMAIN, Ejabberd, Prosody, Stentor
from story import DEADLINE, HALL, JULIET, NURSE, ROMEO, TEXT, TYBALT, Client, make_node, make_room

LOOK = "<query xmlns='jabber:iq:private'><look xmlns='urn:example:look'>{}</look></query>"


async def fill(server):
    async with Client(server, "juliet") as juliet, Client(server, "romeo") as romeo:
        await juliet.ask("set", f"<query xmlns='jabber:iq:roster'><item jid='{ROMEO}' name='Roméo'>"
                                "<group>Véróna</group></item></query>")
        for one, other in [(juliet, romeo), (romeo, juliet)]:
            await one.tell(f"<presence type='subscribe' to='{other.boundjid.bare}'/>")
            await other.tell(f"<presence type='subscribed' to='{one.boundjid.bare}'/>")
        await juliet.tell(f"<presence type='subscribe' to='{NURSE}'/>")
        await juliet.ask("set", f"<block xmlns='urn:xmpp:blocking'><item jid='{TYBALT}'/></block>")
        await juliet.ask("set", "<vCard xmlns='vcard-temp'><FN>Juliet Cápulet</FN></vCard>")
        await juliet.ask("set", LOOK.format("dark"))
        await make_node(juliet, None, "urn:example:empty", "open", [])
        for access in ["open", "presence", "whitelist"]:
            await make_node(juliet, None, f"urn:example:{access}", access, ["one", "two"])
        await make_room(juliet, HALL)
        for text in ["one", TEXT]:
            juliet.send_message(ROMEO, text, mtype="chat")
        await juliet.settle()


async def look(server, peer):
    """What people see of the data that `peer` loads."""
    async with Client(server, "juliet") as juliet, Client(server, "nurse") as nurse:
        roster = await juliet.ask("get", "<query xmlns='jabber:iq:roster'/>")
        seen = {
            "contacts": sorted((item.get("jid"), item.get("name"), item.get("subscription", "none"),
                                [group.text for group in item]) for item in roster[0]),
            "name": (await juliet.ask("get", "<vCard xmlns='vcard-temp'/>")).findtext(".//{vcard-temp}FN"),
            "private": (await juliet.ask("get", LOOK.format("")))[0][0].text,
            "contacts of the nurse": len((await nurse.ask("get", "<query xmlns='jabber:iq:roster'/>"))[0]),
        }
        await nurse.tell("<presence/>")
        seen["request"] = (await nurse.gets(nurse.presences, lambda it: it["type"] == "subscribe"))["from"].bare
        if peer == "ejabberd":
            blocked = await juliet.ask("get", "<blocklist xmlns='urn:xmpp:blocking'/>")
            return seen | {"blocked": [item.get("jid") for item in blocked[0]]}
        seen["archive"] = await juliet.archive()
        for name, client in [("juliet", juliet), ("nurse", nurse)]:
            for access in ["open", "presence", "whitelist"]:
                seen[f"{access} node for {name}"] = await client.items(JULIET, f"urn:example:{access}")
    return seen


async def waiting(server):
    async with Client(server, "romeo") as romeo:
        await romeo.tell("<presence/>")
        return [(await romeo.gets(romeo.messages, lambda it: it["body"]))["body"] for _ in range(2)]


async def is_refused(server, name):
    client = Client(server, name)
    logging.getLogger("slixmpp.features").setLevel(logging.CRITICAL)
    outcome = asyncio.Queue()
    for event in ["failed_all_auth", "session_start"]:
        client.add_event_handler(event, lambda _, event=event: outcome.put_nowait(event))
    client.connect(*client.address)
    event = await asyncio.wait_for(outcome.get(), DEADLINE)
    await client.disconnect()
    return event == "failed_all_auth"


def migrate(prosody, export):
    shutil.copytree(export, prosody.data, dirs_exist_ok=True)
    # The migrator has no option for its data folder.
    migrator = prosody.folder / "migrator.lua"
    migrator.write_text(Path("/usr/bin/prosody-migrator").read_text().replace("/var/lib/prosody", str(prosody.data)))
    migrator.chmod(0o755)
    done = subprocess.run([migrator, "--root", "--keep-going", "--config", prosody.data / "migrator.cfg.lua"],
                          check=True, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.stdout.count("Error migrating") == 1 and "Error migrating data for host" in done.stdout, done.stdout
    for file in export.iterdir():
        (prosody.data / file.name).unlink()


def leave(folder, peer):
    export = folder / f"for-{peer}"
    with Stentor(folder / f"before-{peer}").running() as old:
        for name in ["juliet", "romeo", "nurse", "tybalt"]:
            subprocess.run([*old.program, "user", "create", f"{name}@{DOMAIN}", "--password-stdin"],
                           input=f"{name}'s wörd\n", text=True, check=True, stdout=subprocess.DEVNULL)
        old.run("user", "disable", TYBALT)
        asyncio.run(fill(old))
        before = asyncio.run(look(old, peer))
        report = json.loads(old.run("export", DOMAIN, "--for", peer, "--folder", export, "--json"))
    assert report["counts"]["accounts"] == 4, report
    assert [it["names"] for it in report["changed"].values()] == [[TYBALT]], report

    new = (Prosody if peer == "prosody" else Ejabberd)(folder / f"to-{peer}")
    if peer == "prosody":
        migrate(new, export)
    else:
        shutil.copy(export / "export.xml", new.folder)
    with new.running():
        if peer == "ejabberd":
            assert json.loads(new.call("import_piefxis", file=str(new.folder / "export.xml"))) == 0
            assert asyncio.run(waiting(new)) == ["one", TEXT]
        after = asyncio.run(look(new, peer))
        assert after == before, f"\n  before {before}\n  after  {after}"
        assert asyncio.run(is_refused(new, "tybalt")) and not asyncio.run(is_refused(new, "romeo"))
