"""Clients meet each script of examples/scripts: HOST PORT DOMAIN CA_FILE SETTINGS_FILE.

Juliet, romeo and device-1 are accounts with their names as passwords.
"""

import asyncio
import base64
import hmac
import json
import logging
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import slixmpp
from slixmpp.xmlstream import ET

DEADLINE = 20
HOST, PORT, DOMAIN, CA_FILE, SETTINGS_FILE = sys.argv[1:]
SETTINGS = Path(SETTINGS_FILE).read_text()
EXAMPLES = Path(__file__).resolve().parents[3] / "examples" / "scripts"
JULIET, ROMEO, BALL = f"juliet@{DOMAIN}", f"romeo@{DOMAIN}", f"ball@rooms.{DOMAIN}"
SECRET = "a-secret-of-more-than-thirty-two-bytes"
untried = {file.stem for file in EXAMPLES.glob("*.luau")}


class Client(slixmpp.ClientXMPP):
    def __init__(self, name, password=None):
        super().__init__(f"{name}@{DOMAIN}/desk", password or name)
        self.ca_certs, self.heard = CA_FILE, asyncio.Queue()
        self.register_plugin("xep_0045")
        self.add_filter("in", lambda stanza: self.heard.put_nowait(str(stanza)) or stanza)
        self.connect(HOST, int(PORT))

    async def online(self):
        await self.wait_until("session_start", timeout=DEADLINE)
        await self.get_roster()
        self.send_presence()
        return self

    async def hears(self, text):
        """Returns all stanzas up to the one that has this text."""
        stanzas = ""
        while text not in stanzas:
            stanzas += await asyncio.wait_for(self.heard.get(), DEADLINE)
        return stanzas

    def says(self, to, text):
        self.send_message(mto=to, mbody=text, mtype="groupchat" if "@rooms." in to else "chat")

    def enters(self, room):
        self.plugin["xep_0045"].make_join_stanza(slixmpp.JID(room), self.boundjid.user).send()


class Service(BaseHTTPRequestHandler):
    def do_POST(self):
        question = self.rfile.read(int(self.headers["Content-Length"])).decode()
        answer = {"is_spam": "pills" in question, "refusal": "No duels." if "duel" in question else None}
        body = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


async def stentor(words):
    print("stentor", words, flush=True)
    await asyncio.to_thread(sys.stdin.readline)


async def install(name, settings=""):
    untried.remove(name)
    script = f'[[script]]\nname = "{name}"\nfile = "{EXAMPLES / name}.luau"\n'
    await asyncio.to_thread(Path(SETTINGS_FILE).write_text, f"{SETTINGS}\n{script}{settings}\n")
    await stentor("reload")


def token(**claims):
    def encoded(data):
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    signed = ".".join(encoded(json.dumps(part).encode()) for part in [{"alg": "HS256"}, {**claims, "exp": 2**34}])
    return f"{signed}.{encoded(hmac.digest(SECRET.encode(), signed.encode(), 'sha256'))}"


async def messages(juliet, romeo, url):
    await install("words", 'options = { words = ["casino"] }')
    juliet.says(ROMEO, "To the Casino!")
    await romeo.hears("To the ***!")

    await install("strangers")
    for number in range(6):
        juliet.says(f"stranger{number}@{DOMAIN}", "Hello")
    await juliet.hears("many strangers")

    await install("spam", 'options = { words = ["lottery"], per_domain = 100, requests = 0 }')
    juliet.says(ROMEO, "Win the lottery")
    juliet.says(ROMEO, "Good morrow")
    assert "lottery" not in await romeo.hears("Good morrow")
    juliet.send_presence(pto=ROMEO, ptype="subscribe")
    await juliet.hears("many contact requests")

    await install("customers", f'options = {{ customers = "example.com", backend = "{JULIET}" }}')
    device = await Client("device-1").online()
    device.says(ROMEO, "Beep")
    await device.hears("only to their backend")

    await install("moderation", f'services = {{ moderation = "{url}" }}')
    juliet.says(ROMEO, "Cheap pills")
    juliet.says(ROMEO, "Good night")
    await asyncio.gather(juliet.hears("looks like spam"), romeo.hears("Good night"))

    await install("reminders")
    await juliet.make_iq_set(ET.fromstring("<remind xmlns='urn:example:reminders' seconds='1'>Tea</remind>")).send()
    await juliet.hears("Reminder: Tea")


async def rooms(juliet, romeo, url):
    await install("new-rooms", f'services = {{ backend = "{url}" }}')
    juliet.enters(f"duel@rooms.{DOMAIN}")
    await juliet.hears("No duels.")

    await install("meetings", 'role = "moderate"\noptions = { seconds = 3600 }')
    meeting = f"meeting-1@rooms.{DOMAIN}"
    await stentor(f"room create {meeting} --owner {JULIET}")
    romeo.enters(meeting)
    await romeo.hears("<subject")
    romeo.says(meeting, "One")
    romeo.says(meeting, "Two")
    await romeo.hears("slow mode")


async def accounts():
    await stentor(f"room create {BALL} --owner {JULIET}")
    await install("welcome", f'role = "administer"\noptions = {{ contact = "{ROMEO}", room = "{BALL}" }}')
    await stentor(f"user create nurse@{DOMAIN} --password {SECRET}")
    nurse = await Client("nurse", SECRET).online()
    await nurse.hears("Welcome! Write to romeo")

    await install("office", 'options = { office = "192.0.2.0/24" }')
    await stentor(f"group create staff@{DOMAIN} nurse@{DOMAIN} {ROMEO}")
    await nurse.hears("staff")
    await Client("nurse", SECRET).hears("only from the office")

    await install("tokens", '[host.login]\nprovider = "jwt"\njwt.secret_file = "login.secret"')
    paris = await Client("paris", token(sub="paris", room="ball", moderator=True)).online()
    paris.enters(f"meeting-1@rooms.{DOMAIN}")
    await paris.hears("not for this room")
    paris.enters(BALL)
    await paris.hears('affiliation="admin"')


async def main(url):
    juliet, romeo = await asyncio.gather(Client("juliet").online(), Client("romeo").online())
    await messages(juliet, romeo, url)
    await rooms(juliet, romeo, url)
    await accounts()
    assert not untried, untried


logging.basicConfig(level=logging.DEBUG, stream=sys.stderr)
secret_file = Path(SETTINGS_FILE).with_name("login.secret")
secret_file.touch(0o600)
secret_file.write_text(SECRET)
service = ThreadingHTTPServer(("127.0.0.1", 0), Service)
threading.Thread(target=service.serve_forever, daemon=True).start()
asyncio.run(main(f"http://127.0.0.1:{service.server_port}/"))
