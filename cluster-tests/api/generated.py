"""generated.py STENTOR URL TOKEN: drives a server by the client that scripts/test.d/api has generated."""

import base64
import json
import os
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from importlib import import_module
from pathlib import Path
from typing import Any

from stentor_client import AuthenticatedClient, models

STENTOR, URL, TOKEN = sys.argv[1:]
CLIENT = AuthenticatedClient(URL, TOKEN)
NURSE, ROMEO, ROOM = "nurse@example.org", "romeo@example.org", "kitchen@rooms.example.org"
KINDS = ["account.created", "room.created", "room.message", "message.received", "message.offline"]
EVENTS: list[Any] = []


def call(operation: str, **fields: Any) -> Any:
    """Calls the generated function of an operation, with the generated class of its input."""
    words = operation.replace("-", ".").split(".")
    function = import_module(f"stentor_client.api.{words[0]}.{'_'.join(words)}").sync_detailed
    body = function.__annotations__["body"]
    body = getattr(body, "__args__", [body])[0]
    answer = function(client=CLIENT, body=body.from_dict(fields))
    assert answer.status_code == 200, f"{operation}: {answer.content}"
    return answer.parsed


def entries(operation: str, **fields: Any) -> list[Any]:
    """All entries of any list."""
    page = call(operation, **fields)
    return [*page.entries, *(entries(operation, **{**fields, "after": page.next_}) if page.has_more else [])]


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        EVENTS.extend(models.WebhookRequest.from_dict(body).events)
        self.send_response(204)
        self.end_headers()


def start_receiver() -> HTTPServer:
    receiver = HTTPServer(("127.0.0.1", 0), Receiver)
    receiver.timeout = 60
    secret = Path("webhook.secret")
    secret.touch(0o600)
    secret.write_text(f"whsec_{base64.b64encode(os.urandom(32)).decode()}")
    with Path("stentor.toml").open("a") as settings:
        settings.write(f"[[webhook]]\nname = 'a'\nurl = 'http://127.0.0.1:{receiver.server_port}/'\n")
        settings.write(f"secret_file = '{secret}'\ntext = true\nevents = {KINDS}\n")
    subprocess.run([STENTOR, "reload"], check=True, stdout=subprocess.DEVNULL)
    return receiver


def main() -> None:
    receiver = start_receiver()
    assert call("whoami").role is models.Role.ADMINISTER
    assert call("token.create", name="more", role="administer").token
    assert call("overview").members[0].state == "serving"
    call("user.add", jid=NURSE, password=base64.b64encode(os.urandom(12)).decode())
    call("room.create", room=ROOM, owner=NURSE)
    call("room.config", room=ROOM, membersonly=True, maxusers=12, whois="anyone")
    values = call("room.show", room=ROOM).values
    assert (values.membersonly, values.maxusers, values.whois.value) == (True, 12, "anyone"), values
    call("room.post", room=ROOM, nickname="bell", text="Dinner")
    call("message.send", **{"from": NURSE, "to": ROMEO, "text": "Come"})
    assert "<body>Come</body>" in call("user.export", jid=NURSE).xml

    assert [user.jid for user in entries("user.list", limit=1)] == ["juliet@example.org", NURSE, ROMEO]
    assert "room.config" in [entry.operation for entry in entries("audit", limit=2)]
    assert [message.text for message in entries("archive.export", jid=NURSE)] == ["Come"]
    assert [webhook.name for webhook in entries("webhook.list")] == ["a"]
    assert entries("client.list.page", jid=NURSE) == []

    # A room's notices cause events too, so a kind can come more than once.
    # Several kinds share a generated class, so the class does not identify the kind.
    while {event.type_.value for event in EVENTS} != set(KINDS):
        count = len(EVENTS)
        receiver.handle_request()
        assert len(EVENTS) > count, f"an event is missing, or does not fit the description: {EVENTS}"
    assert not [event for event in EVENTS if event.data.additional_properties], EVENTS
    assert [event.data.body for event in EVENTS if isinstance(event, models.RoomMessageEvent)] == ["Dinner"]
    print("ok: a generated client drives the server, and reads its events")


main()
