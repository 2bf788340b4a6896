"""Dino, operated by its actions and its widgets."""

import contextlib
import re
import sqlite3
import subprocess

from desktop import Desktop
from system import rows, until
from view import Message, View

NAME = "im.dino.Dino"
APPLICATION = "/im/dino/Dino"
# Values in its database.
CHAT, GROUPCHAT = 0, 1
TEXT, FILE = 1, 2
FILE_COMPLETE = 0
OMEMO = 2
UNSENT_STATES = {4: "pending", 5: "refused", 6: "pending", 8: "failed"}
# A stanza in its log: the direction, and the XML with a namespace before each name.
STANZA = re.compile(r"(?ms)^XMPP (IN|OUT) \[.*?\]\n(.*?)\n\n")


class Dino:
    name = "Dino"
    keeps_chats = True

    def __init__(self, home, jid, password):
        self.home = home
        self.jid = jid
        self.database = home.path / ".local/share/dino/dino.db"
        self.log = home.write("dino.log", "")
        self.desktop = Desktop(home)
        # Its log then says why a message cannot be decrypted.
        home.environment["G_MESSAGES_DEBUG"] = "OMEMO"
        # The first run makes its databases.
        self.start()
        until("Dino's window", lambda: self.desktop.window().widgets)
        self.stop()
        with contextlib.closing(sqlite3.connect(self.database)) as store, store:
            values = (jid, password)
            store.execute(
                "insert into account(bare_jid, resourcepart, password, enabled) values (?, 'dino', ?, 1)", values
            )

    def start(self):
        self.log_start = self.log.stat().st_size
        with self.log.open("a") as log:
            self.process = self.home.start("dino", "--print-xmpp=all", stdout=log, stderr=subprocess.STDOUT)

    def stop(self):
        with contextlib.suppress(RuntimeError):  # It may end before it responds.
            self.desktop.activate(NAME, APPLICATION, "quit")
        until("the end of Dino", lambda: self.process.poll() is not None)

    def stanzas(self):
        """The direction and the XML of each stanza since its start."""
        output = self.log.read_bytes()[self.log_start :].decode(errors="replace")
        return STANZA.findall(re.sub(r"\{[^ }]*\}:", "", output))

    def is_ready(self):
        """True once it is online, and its keys are published."""
        stanzas = self.stanzas()
        is_online = any(direction == "IN" and xml.startswith("<presence") for direction, xml in stanzas)
        return is_online and self.has_keys_published()

    def has_keys_published(self):
        output = re.sub(r"\{[^ }]*\}:", "", self.log.read_text(errors="replace"))
        received = [xml for direction, xml in STANZA.findall(output) if direction == "IN"]
        return any("<publish node='eu.siacs.conversations.axolotl.bundles" in xml for xml in received)

    def lacks_a_prekey(self):
        """True if a sender has begun an OMEMO session with a one-time key that Dino does not have."""
        return "error: SG_ERR_INVALID_KEY" in self.log.read_text(errors="replace")

    def conversation(self, jid):
        """The id and the encryption of the listed conversation with this address. A room comes before a direct chat."""
        query = """select c.id, encryption from conversation c join jid on jid.id = jid_id
            where bare_jid = ? and active and type in (?, ?) order by type desc"""
        return next(iter(rows(self.database, query, jid, CHAT, GROUPCHAT)), None)

    def open_uri(self, uri):
        self.desktop.call(NAME, APPLICATION, "org.freedesktop.Application.Open", f"([{uri!r}], @a{{sv}} {{}})")

    def open(self, jid):
        if not self.conversation(jid):
            self.open_uri(f"xmpp:{jid}?message")
        id, _ = until(f"the chat with {jid}", lambda: self.conversation(jid))
        self.desktop.activate(NAME, APPLICATION, "open-conversation", id)

    def join(self, room):
        self.open_uri(f"xmpp:{room}?join")
        self.desktop.press("Join")
        until(f"the room {room}", lambda: self.conversation(room) and not self.desktop.window().is_dialog)

    def make_private(self, room, name):
        """Names a room in its details, and sets the two options that encryption needs."""
        id, _ = self.conversation(room)
        self.desktop.activate(NAME, APPLICATION, "open-conversation-details", f"({id}, 'about')")
        self.desktop.click("text box", "Name of the room")
        self.desktop.type(name)
        self.desktop.click("switch", "Members only")
        self.desktop.click("combo box", "Permission to view JIDs")
        self.desktop.xdotool("key", "Down", "Return")

        def is_chosen():
            boxes = self.desktop.window().all("combo box", "Permission to view JIDs")
            return [one.name for box in boxes for one in box.walk() if one.role == "label"][1:] == ["Anyone"]

        try:
            until("the choice Anyone", is_chosen)
        finally:
            self.desktop.press("Close")
            until("the room's new name", lambda: self.desktop.window().all("label", name))

    def invite(self, room, jid):
        self.open(room)
        self.desktop.click("toggle button", "Members")
        self.desktop.click("label", "Invite")
        until("the list of contacts", lambda: self.desktop.window().is_dialog)
        self.desktop.xdotool("type", "--delay", 2, jid)
        self.desktop.click("label", jid)
        self.desktop.press("Invite")
        until("the invitation", lambda: any("<invite " in xml for _, xml in self.stanzas()))

    def turn_on_encryption(self, chat):
        """The lock is the last menu beside the input, and only there if the chat can be encrypted. OMEMO is last."""

        def lock(window):
            inputs = window.all("text box")
            return [one for one in window.all("toggle button") if inputs and abs(one.y - inputs[-1].y) < 10][1:]

        self.desktop.click("lock", select=lock)
        self.desktop.click("menu item")
        until("OMEMO", lambda: self.conversation(chat)[1] == OMEMO)

    def send(self, chat, text, is_encrypted):
        self.open(chat)
        if is_encrypted and not self.conversation(chat)[1]:
            self.turn_on_encryption(chat)
        self.desktop.click("text box")
        self.desktop.type(text)

    def messages(self):
        query = """select bare_jid, content_type, body, coalesce(m.encryption, f.encryption), marked, f.state, path
            from content_item i join conversation c on c.id = conversation_id join jid on jid.id = c.jid_id
            left join message m on content_type = ? and m.id = foreign_id
            left join file_transfer f on content_type = ? and f.id = foreign_id
            where not hide order by i.id"""
        messages, problems = [], []
        for chat, kind, text, encryption, marked, state, path in rows(self.database, query, TEXT, FILE):
            if kind == FILE:
                text = (self.database.parent / "files" / path).read_text() if state == FILE_COMPLETE else "(no file)"
            if marked in UNSENT_STATES:
                problems.append(f"{text!r} as {UNSENT_STATES[marked]}")
            messages.append(Message(chat, text, bool(encryption)))
        return messages, problems

    def presences(self):
        """The addresses that it knows to be available, each with True for its own in a room. It stores none."""
        available = {}
        for direction, xml in self.stanzas():
            if direction == "IN" and "<bind " in xml and "<jid>" in xml:
                available.clear()
            head = xml.partition("\n")[0]
            if direction == "IN" and head.startswith("<presence") and (sender := re.search(r" from='([^']*)'", head)):
                if " type=" not in head:
                    available[sender[1]] = "code='110'" in xml
                elif " type='unavailable'" in head:
                    available.pop(sender[1], None)
        return available

    def view(self):
        query = "select bare_jid, type from conversation join jid on jid.id = jid_id where active"
        listed = rows(self.database, query)
        contacts = {jid: name or jid for jid, name in rows(self.database, "select jid, name from roster")}
        presences = self.presences()
        joined = {address.partition("/")[0] for address, is_own in presences.items() if is_own}
        messages, problems = self.messages()
        failures = re.findall(r"-CRITICAL \*\*: [\d:.]+ (.*)", self.log.read_text(errors="replace"))
        if self.process.poll() is not None:
            problems.append("a crash")
        return View(
            chats={jid for jid, kind in listed if kind != GROUPCHAT},
            rooms={jid for jid, kind in listed if kind == GROUPCHAT and jid in joined},
            contacts=contacts,
            online={address.partition("/")[0] for address in presences} & set(contacts),
            messages=messages,
            problems=problems + [f"the exception {failure}" for failure in set(failures)],
        )

    def request_count(self):
        return sum(
            direction == "OUT" and bool(re.match(r"<iq .*type='[gs]et'", xml)) for direction, xml in self.stanzas()
        )

    def screenshot(self, path):
        self.desktop.screenshot(path)
