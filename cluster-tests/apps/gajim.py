"""Gajim, operated by its remote control, its actions and its widgets."""

import contextlib
import json
import re
import sqlite3
import subprocess
import uuid
from dataclasses import replace

from desktop import Desktop
from system import rows, until
from view import Message, View

NAME = "org.gajim.Gajim"
APPLICATION = "/org/gajim/Gajim"
REMOTE_OBJECT = "/org/gajim/dbus/RemoteObject"
REMOTE_INTERFACE = "org.gajim.dbus.RemoteInterface"
WINDOW = f"{APPLICATION}/window/1"
# Values in its history.
PENDING = 1
GROUPCHAT = 2
OUTGOING = 2


class Gajim:
    name = "Gajim"
    keeps_chats = True

    def __init__(self, home, jid, password, **account):
        """`account` has further settings of the account."""
        self.home = home
        self.jid = jid
        self.history = home.path / ".local/share/gajim/logs.db"
        self.settings = home.write(".config/gajim/settings.sqlite", "")
        self.log = home.write("gajim.log", "")
        self.write_settings(
            {"address": jid, "password": password, "active": True, "encryption_default": "OMEMO", **account}
        )
        self.desktop = Desktop(home)

    def write_settings(self, account):
        app = {"use_keyring": False, "check_for_update": False, "plugins_update_check": False, "show_trayicon": False}
        app |= {"remote_control": True, "show_notifications": False, "sounds_on": False}
        app |= {"mainwin_width": 1190, "mainwin_height": 690}
        groups = {"app": app, "soundevents": {}, "proxies": {}, "plugins": {}, "window_sizes": {}}
        groups["workspaces"] = {str(uuid.uuid4()): {}}
        with contextlib.closing(sqlite3.connect(self.settings)) as store, store:
            store.execute("create table settings (name text unique, settings text)")
            store.execute("create table account_settings (account text unique, settings text)")
            store.executemany(
                "insert into settings values (?, ?)", [(name, json.dumps(one)) for name, one in groups.items()]
            )
            settings = json.dumps({"account": account, "contact": {}, "group_chat": {}})
            store.execute("insert into account_settings values (?, ?)", (self.jid, settings))
            store.execute("pragma user_version = 7")

    def start(self):
        self.log_start = self.log.stat().st_size
        with self.log.open("a") as log:
            self.process = self.home.start("gajim", "--verbose", stdout=log, stderr=subprocess.STDOUT)

    def stop(self):
        self.desktop.activate(NAME, APPLICATION, "quit")
        until("the end of Gajim", lambda: self.process.poll() is not None)

    def output(self):
        """Its log since its start, with all XML."""
        return self.log.read_bytes()[self.log_start :].decode(errors="replace")

    def is_ready(self):
        """True once it has read its archive, and has its keys in its list of devices."""
        output = self.output()
        has_keys = re.search(rf"Received device list for {re.escape(self.jid)}: \[\d", output)
        return has_keys and f"Request finished: {self.jid}" in output and self.has_remote_control()

    def has_remote_control(self):
        """It has one some seconds after it starts. The object appears on the bus before its interface does."""
        introspect = "org.freedesktop.DBus.Introspectable.Introspect"
        return REMOTE_INTERFACE in self.desktop.call(NAME, REMOTE_OBJECT, introspect)[0]

    def ask(self, method, *texts):
        return self.desktop.call(NAME, REMOTE_OBJECT, f"{REMOTE_INTERFACE}.{method}", repr(texts))[0]

    def listed_chats(self):
        [(workspaces,)] = rows(self.settings, "select settings from settings where name = 'workspaces'")
        return {
            chat["jid"]["value"]: chat["type"]
            for one in json.loads(workspaces).values()
            for chat in one.get("chats", [])
        }

    def choose(self, jid):
        """Chooses an address in the dialog that starts a chat."""
        self.desktop.click("label", jid)
        self.desktop.xdotool("key", "Return")

    def open(self, jid):
        self.desktop.activate(NAME, APPLICATION, "open-chat", repr([self.jid, jid]))
        if jid not in self.listed_chats():
            self.choose(jid)
            until(f"the chat with {jid}", lambda: jid in self.listed_chats())

    def join(self, room):
        self.desktop.activate(NAME, APPLICATION, "handle-uri", repr([f"xmpp:{room}?join"]))
        self.choose(room)
        self.desktop.press("Join")

    def invite(self, room, jid):
        self.open(room)
        until(
            "the right to invite",
            lambda: self.desktop.call(NAME, WINDOW, "org.gtk.Actions.Describe", "('muc-invite',)")[0][0],
        )
        self.desktop.activate(NAME, WINDOW, "muc-invite")
        # GTK reports the widgets of this page too far to the right, and a little too high.
        # The address is the lower line of a row.
        self.desktop.click(jid, select=lambda window: [replace(one, x=one.x - 200) for one in window.all("label", jid)])
        self.desktop.press("Invite")

    def accept_invitation(self, room):
        until("the invitation", lambda: f", to: {room}" in self.output())
        self.desktop.click("list item", "Activity Feed")
        self.desktop.click("label", "Invitation")
        self.desktop.press("Join")
        until(f"the room {room}", lambda: room in self.listed_chats())

    def presence_count(self, jid):
        return len(re.findall(rf"<presence [^>]*from='{re.escape(jid)}/", self.output()))

    def send(self, chat, text, is_encrypted):
        """It encrypts wherever it can."""
        self.open(chat)
        self.desktop.activate(NAME, WINDOW, "input-focus")
        self.desktop.type(text)

    def correct(self, chat, text):
        self.open(chat)
        self.desktop.activate(NAME, WINDOW, "correct-message")
        self.desktop.activate(NAME, WINDOW, "input-focus")
        self.desktop.xdotool("key", "ctrl+a")
        self.desktop.type(text)

    def retract(self, chat, text):
        [(id,)] = rows(self.history, f"select iif(type = {GROUPCHAT}, stanza_id, id) from message where text = ?", text)
        fields = {"account": self.jid, "jid": chat, "retract_ids": [id], "__types": {"jid": "JID"}}
        self.open(chat)
        self.desktop.activate(
            NAME, WINDOW, "retract-message", "{" + ", ".join(f"{k!r}: <{v!r}>" for k, v in fields.items()) + "}"
        )
        self.desktop.press("Retract")

    def send_file(self, chat, name):
        self.open(chat)
        self.desktop.activate(NAME, WINDOW, "send-file-httpupload", repr([self.home.write(name, name).as_uri()]))
        self.desktop.press("Send Files")

    def messages(self):
        query = """select jid, text, fk_encryption_pk is not null, state, id, stanza_id, correction_id
            from message join remote on remote.pk = fk_remote_pk order by message.pk"""
        retracted = {id for (id,) in rows(self.history, "select id from retraction")}
        messages, problems = {}, []
        for number, (chat, text, is_encrypted, state, id, stanza_id, corrected) in enumerate(rows(self.history, query)):
            if state == PENDING:
                problems.append(f"{text!r} as pending")
            if not {id, stanza_id} & retracted:
                key = corrected or (id if id not in messages else number)
                messages[key] = Message(chat, re.sub(r"^aesgcm://.*/|#\w+$", "", text), bool(is_encrypted))
        problems += [f"the error {condition}" for (condition,) in rows(self.history, "select condition from error")]
        return list(messages.values()), problems

    def view(self):
        output = self.output()
        contacts = self.ask("list_contacts", self.jid)
        states = dict(re.findall(r"Set MUC state: (\S+) (\S+)", output))
        messages, problems = self.messages()
        exceptions = re.findall(r"(?m)^Traceback .*\n(?:(?: .*)?\n)*?(\w.*)", self.log.read_text(errors="replace"))
        return View(
            chats={jid for jid, kind in self.listed_chats().items() if kind != "groupchat"},
            rooms={
                room for room, state in states.items() if state.lower().endswith(".joined") or state.lower() == "joined"
            },
            contacts={contact["jid"]: contact["name"] for contact in contacts},
            online={contact["jid"] for contact in contacts if contact["show"] != "offline"},
            messages=messages,
            problems=problems + [f"the exception {exception}" for exception in exceptions],
        )

    def request_count(self):
        return len(re.findall(r"DATA SENT ::::\s+<iq [^>]*type=\"[gs]et\"", self.output()))

    def screenshot(self, path):
        self.desktop.screenshot(path)
