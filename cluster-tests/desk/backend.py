"""The backend of the support desk. It reads no XML.

It receives the webhook at /events. The story calls the methods of `Desk` as `POST /METHOD`, with a JSON array
of arguments.
"""

import json
import time
import tomllib
import traceback
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import api
import jwt
from api import call, entries
from standardwebhooks import Webhook
from stentor_client import models

NICKNAME = "Support"
FILES = "https://localhost:5443/upload/"


def secret(file):
    return Path(file).read_text().strip()


def settings_in(value, path=""):
    """The settings of a parsed configuration by their paths, such as `host.0.domain`."""
    if isinstance(value, list) and value and isinstance(value[0], dict):
        value = dict(enumerate(value))
    if not isinstance(value, dict):
        return {path.lstrip("."): value}
    return {name: it for key, part in value.items() for name, it in settings_in(part, f"{path}.{key}").items()}


def transcript(messages):
    """The lines of a ticket, from pairs of an event's data or an entry of a list, and its text."""
    lines = []
    for message, text in messages:
        # The server passes on anybody's correction or retraction. One from the room itself is a moderator's.
        own = [line for line in lines if line["author"] == message.author or "/" not in message.from_]
        if message.kind == "message":
            lines.append({"author": message.author, "first": message, "text": text})
        elif message.kind == "correction":
            for line in own:
                if line["first"].message_id == message.target_message_id:
                    line["text"] = text
        elif message.kind == "retraction":
            for line in own:
                if line["first"].archive_id == message.target_archive_id:
                    line["text"] = None
    return [f"{line['first'].from_.partition('/')[2]}: {line['text']}" for line in lines if line["text"]]


class Desk:
    def __init__(self):
        self._events = {}

    def _handle(self, event):
        if event.id in self._events:
            return
        if event.type_.value == "room.message" and event.data.kind == "retraction":
            self._delete_file_of(event.data)
        self._events[event.id] = event

    def _messages(self, room):
        events = list(self._events.values())
        return [event.data for event in events if event.type_.value == "room.message" and event.data.room == room]

    def _delete_file_of(self, retraction):
        for message in self._messages(retraction.room):
            is_retracted = (message.archive_id, message.author) == (retraction.target_archive_id, retraction.author)
            if is_retracted and (message.body or "").startswith(FILES):
                call("file.delete", file=message.body, account=message.author, repeat=404)

    def add_tenant(self, domain):
        call("domain.add", domains=[domain], repeat=409)

    def remove_tenant(self, domain):
        call("domain.remove", domain=domain, wait=True, repeat=404)

    def add_person(self, address, name):
        call("user.add", jid=address, repeat=409)
        call("profile.change", jid=address, name=name)

    def token(self, address, age_seconds=0):
        issued = int(time.time()) - age_seconds
        return jwt.encode({"sub": address, "iat": issued, "exp": issued + 900}, secret("jwt.secret"), "HS256")

    def _set(self, room, /, **fields):
        return call("room.set", room=room, if_user_created="take_over", **fields).to_dict()

    def open_ticket(self, room, name, visitor):
        return self._set(room, roomname=name, members=[visitor], postnickname=NICKNAME, getmemberlist=["moderator"])

    def assign(self, room, agent, notice=None):
        return self._set(room, members=[agent], notice=notice)

    def unassign(self, room, agent):
        return self._set(room, remove=[agent])

    def rename(self, room, name):
        return self._set(room, roomname=name)

    def set_closed(self, room, is_closed):
        return self._set(room, readonly=is_closed)

    def delete_ticket(self, room):
        call("room.destroy", room=room, repeat=404)

    def post(self, room, text):
        call("room.post", room=room, nickname=NICKNAME, text=text, idempotency_key=str(uuid.uuid4()))

    def write(self, sender, to, text, xml=None):
        fields = {"from": sender, "to": to, "text": text, "xml": xml}
        return call("message.send", **fields, idempotency_key=str(uuid.uuid4())).id

    def add_contact(self, address, contact, name):
        call("contact.add", jid=address, contact=contact, name=name)

    def remove_contact(self, address, contact):
        call("contact.remove", jid=address, contact=contact, repeat=404)

    def mark_read(self, address, room):
        call("chat.read", **{"jid": address, "with": room})

    def chats(self, address):
        chats = entries("chat.list", jid=address)
        return [f"{chat.room.name}{' (closed)' if chat.room.closed else ''}" for chat in chats if chat.room]

    def transcripts(self, room):
        """The transcript as the events tell it, and as the room's archive does."""
        history = reversed(entries("room.history", room=room))
        return [transcript((data, data.body) for data in self._messages(room)),
                transcript((entry, entry.text) for entry in history)]

    def history(self, room):
        return [entry.to_dict() for entry in entries("room.history", room=room)]

    def stored_events(self):
        return [event.to_dict() for event in list(self._events.values())]

    def push_key(self):
        return entries("push.list")[0].public_key

    def register_device(self, address, resource, endpoint, keys):
        return call("push.register", jid=address, app="web", resource=resource, device=endpoint, **keys).id

    def devices(self, address):
        return [device.to_dict() for device in entries("client.list.page", jid=address)]

    def remove_device(self, address, device):
        call("client.remove", jid=address, id=device, repeat=404)

    def export(self, address):
        return call("user.export", jid=address).xml

    def erase(self, address):
        call("user.remove", jid=address, everywhere=True)

    def added_settings(self):
        """All settings that differ from the generated file, and the room settings that the desk has used."""
        files = [Path("generated.toml"), Path("stentor.toml")]
        generated, used = [settings_in(tomllib.loads(file.read_text())) for file in files]
        changed = [name for name in generated | used if generated.get(name) != used.get(name)]
        return {"changed": sorted(changed), "rooms": sorted(api.used_room_settings),
                "scripts": [name for name in used if name.startswith("script.")]}


DESK = Desk()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        try:
            status, result = 200, self.handle_body(body)
        except Exception as error:
            traceback.print_exc()
            status, result = 500, repr(error)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(json.dumps(result).encode())

    def handle_body(self, body):
        if self.path != "/events":
            return getattr(DESK, self.path.lstrip("/"))(*json.loads(body))
        request = Webhook(secret("webhook.secret")).verify(body, dict(self.headers))
        for event in models.WebhookRequest.from_dict(request).events:
            DESK._handle(event)
        return None


ThreadingHTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
