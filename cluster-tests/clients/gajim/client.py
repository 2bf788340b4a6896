"""Gajim on a display that nobody sees, driven over standard input and output; ../README.md describes the exchange.

It obeys over its own bus, and enters the rooms that its account has bookmarked. A message counts once Gajim has stored it in its
history, which is what it shows. That it got a picture stands in its log; the picture itself must lie in its cache.
It needs root: Gajim trusts the system's list of certificates alone, and gets one of its own here.
"""

import hashlib
import json
import os
import pathlib
import pwd
import queue
import re
import sqlite3
import subprocess
import sys
import threading
import time
import uuid

DEADLINE = 60
LOOK_EVERY = 0.05
SYSTEM_LIST = "/etc/ssl/certs/ca-certificates.crt"
# Gajim refuses to run as root.
NOBODY = 65534
USER = ["setpriv", "--reuid", str(NOBODY), "--regid", str(NOBODY), "--clear-groups", "--pdeathsig", "KILL", "--"]
# Gajim can do all this, but this program cannot ask it to.
CANNOT = ["ping", "change presence", "resume", "send offline", "subscribe"]
# The kinds of messages in its history: said in a room, received, and sent by any client of the account.
SAID, RECEIVED, SENT = 2, 4, 6
BUS = """<!DOCTYPE busconfig PUBLIC "-//freedesktop//DTD D-Bus Bus Configuration 1.0//EN"
 "http://www.freedesktop.org/standards/dbus/1.0/busconfig.dtd">
<busconfig><type>session</type><listen>unix:path={path}</listen><policy context="default"><allow send_destination="*"/>
<allow eavesdrop="true"/><allow own="*"/></policy></busconfig>"""


def emit(event, **fields):
    print(json.dumps({"event": event, **fields}), flush=True)


def until(what, ask):
    end = time.monotonic() + DEADLINE
    while not (answer := ask()):
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(LOOK_EVERY)
    return answer


def bound(arguments, **options):
    """Starts a process that ends with this one, however that comes."""
    return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "--", *arguments], **options)


def write_settings(home, host, port, jid, password, tls):
    name, hostname = jid.split("@")
    account = {
        "name": name,
        "hostname": hostname,
        "password": password,
        "savepass": True,
        "active": True,
        "autoconnect": True,
        "resource": "gajim",
        "account_label": jid,
        "use_custom_host": True,
        "custom_host": host,
        "custom_port": int(port),
        "custom_type": "DIRECT TLS" if tls == "direct" else "START TLS",
    }
    app = {"use_keyring": False, "check_for_update": False, "plugins_update_check": False, "show_trayicon": False}
    app |= {"remote_control": True, "show_notifications": False}
    groups = {"app": app, "soundevents": {}, "status_presets": {}, "proxies": {}, "plugins": {}}
    groups["workspaces"] = {str(uuid.uuid4()): {}}
    folder = home / ".config/gajim"
    folder.mkdir(parents=True)
    store = sqlite3.connect(folder / "settings.sqlite")
    store.execute("create table settings (name text unique, settings text)")
    store.execute("create table account_settings (account text unique, settings text)")
    store.executemany("insert into settings values (?, ?)", [(name, json.dumps(group)) for name, group in groups.items()])
    settings = json.dumps({"account": account, "contact": {}, "group_chat": {}})
    store.execute("insert into account_settings values (?, ?)", (jid, settings))
    store.execute("pragma user_version = 5")
    store.commit()
    store.close()


class Gajim:
    """Gajim, with a display and a bus of its own."""

    def __init__(self, home, jid, ca_file):
        self.jid = jid
        self.history = home / ".local/share/gajim/logs.db"
        self.avatars = home / ".cache/gajim/avatars"
        self.is_online = False
        self.is_leaving = False
        self.last_row = 0
        # Whether it has got stanzas that it has not acknowledged (XEP-0198), now and before the last element.
        self.owes, self.owed = False, False
        reader, writer = os.pipe()
        screen = ["Xvfb", "-displayfd", str(writer), "-screen", "0", "1280x900x24", "-nolisten", "tcp"]
        bound(screen, pass_fds=[writer], stderr=subprocess.DEVNULL)
        os.close(writer)
        display = os.read(reader, 16).decode().strip()
        bus = home / "bus"
        (home / "bus.conf").write_text(BUS.format(path=bus))
        trusted = home / "trusted"
        trusted.write_text(pathlib.Path(SYSTEM_LIST).read_text() + pathlib.Path(ca_file).read_text())
        for path in [home, *home.rglob("*")]:
            os.chown(path, NOBODY, NOBODY)
        bound([*USER, "dbus-daemon", f"--config-file={home / 'bus.conf'}", "--nofork"], stderr=subprocess.DEVNULL)
        until("the bus", bus.exists)
        self.environment = {
            "PATH": "/usr/bin:/bin",
            "LANG": "C.UTF-8",
            "HOME": str(home),
            "XDG_RUNTIME_DIR": str(home),
            "DISPLAY": f":{display}",
            "DBUS_SESSION_BUS_ADDRESS": f"unix:path={bus}",
            "NO_AT_BRIDGE": "1",
            "GDK_BACKEND": "x11",
        }
        script = 'mount --bind "$1" "$2" && shift 2 && exec "$@"'
        inside = ["sh", "-c", script, "sh", str(trusted), SYSTEM_LIST, *USER, "gajim", "--verbose"]
        namespace = ["unshare", "--mount", "--propagation", "private", "--", *inside]
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "errors": "replace"}
        self.process = bound(namespace, env=self.environment, **output)

    def ask(self, method, *texts):
        """Calls a method of its remote control, which must agree. Gajim has one some seconds after it starts."""
        place = ["--dest=org.gajim.Gajim", "/org/gajim/dbus/RemoteObject", f"org.gajim.dbus.RemoteInterface.{method}"]
        call = ["dbus-send", "--print-reply=literal", f"--reply-timeout={DEADLINE * 1000}", *place]
        command = [*USER, *call, *(f"string:{text}" for text in texts)]

        def answer():
            output = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
            said = subprocess.run(command, env=self.environment, **output).stdout
            return None if "UnknownMethod" in said else said

        if (said := until(method, answer)).split() != ["boolean", "true"]:
            raise RuntimeError(f"{method}: {said}")

    def obey(self, command):
        jid = command.get("jid")
        match command["do"]:
            case "send":
                self.ask("send_chat_message", jid, command["text"], self.jid)
            case "say":
                self.ask("send_groupchat_message", command["room"], command["text"], self.jid)
            case "share":
                emit("shares")  # It does so by itself.
            case "look":
                until(f"{command['text']} in the history", lambda: command["text"] in [row[-1] for row in self.rows()])
                emit("shown", text=command["text"])
            case "read history":
                messages = [text for _, kind, other, _, text in self.rows() if kind in (RECEIVED, SENT) and other == jid]
                emit("history", jid=jid, messages=messages)
            case "go offline":
                self.is_leaving = True
            case "go online":
                self.ask("change_status", "online", "", self.jid)
            case other:
                raise ValueError(f"no such command: {other}")

    def leave(self):
        """Goes offline once it has acknowledged what it got. It does not do so when it ends a stream, though XEP-0198 4
        recommends it. So if somebody leaves right after a message came, the server sends that message again."""
        if self.is_leaving and not self.owes:
            self.is_leaving = False
            self.ask("change_status", "offline", "", self.jid)

    def rows(self, after=0):
        """What stands in its history: number, kind, who is at the other end, nickname and text."""
        store = sqlite3.connect(f"file:{self.history}?mode=ro", uri=True, timeout=DEADLINE)
        try:
            return store.execute(
                "select log_line_id, kind, jid, contact_name, message from logs join jids using (jid_id)"
                " where message is not null and log_line_id > ? order by log_line_id",
                [after],
            ).fetchall()
        finally:
            store.close()

    def tell_news(self):
        for number, kind, jid, nick, text in self.rows(self.last_row):
            self.last_row = number
            if kind == SAID:
                emit("said", **{"from": f"{jid}/{nick}"}, body=text)
            elif kind == RECEIVED:
                emit("message", **{"from": jid}, body=text)

    def on_log(self, line):
        if "Signal: stanza-received" in line:
            self.owed, self.owes = self.owes, True
        elif "Call handler: Smacks._on_ack" in line:
            self.owes = self.owed
        elif "Call handler: Smacks._send_ack" in line:
            self.owes = False
        elif finished := re.search(r"Request finished: ([^\s,]+), last mam id", line):
            # It reads an archive after it has sent its presence there.
            if finished[1] == self.jid:
                self.is_online = True
                emit("online", jid=self.jid)
            else:
                emit("joined", room=finished[1])
        elif f"Disconnect {self.jid}" in line:
            self.is_online = False
            emit("disconnected")
        elif received := re.search(r"Received Avatar: (\S+) ([0-9a-f]{40})", line):
            # It logs this before it writes the file, which is empty at first.
            file = self.avatars / received[2]
            until("the picture", lambda: file.exists() and hashlib.sha1(file.read_bytes()).hexdigest() == file.name)
            emit("picture", **{"from": received[1]}, sha1=received[2])


def read_lines(kind, stream, happened):
    for line in stream:
        happened.put((kind, line))
    happened.put(("end", kind))


def main():
    host, port, jid, password, ca_file, tls = sys.argv[1:7]
    version = subprocess.run(["dpkg-query", "-Wf", "${Version}", "gajim"], capture_output=True, text=True).stdout
    emit("hello", client="gajim", version=version, cannot=CANNOT)
    home = pathlib.Path.home()
    if home == pathlib.Path(pwd.getpwuid(os.getuid()).pw_dir):
        sys.exit("set HOME to an empty folder: all files in it are given to the user nobody")
    write_settings(home, host, port, jid, password, tls)
    gajim = Gajim(home, jid, ca_file)
    happened = queue.Queue()
    for kind, stream in (("command", sys.stdin), ("log", gajim.process.stdout)):
        threading.Thread(target=read_lines, args=(kind, stream, happened), daemon=True).start()
    is_ending = False
    while gajim.is_online or not is_ending:
        try:
            kind, line = happened.get(timeout=LOOK_EVERY)
        except queue.Empty:
            # All of its log was read.
            if gajim.is_online:
                gajim.tell_news()
            gajim.leave()
            continue
        if kind == "log":
            sys.stderr.write(line)
            sys.stderr.flush()
            gajim.on_log(line)
        elif kind == "end":
            break
        elif (command := json.loads(line))["do"] == "quit":
            is_ending = True
            gajim.is_leaving = gajim.is_online
        else:
            gajim.obey(command)
    gajim.process.kill()


main()
