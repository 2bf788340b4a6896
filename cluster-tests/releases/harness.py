"""A server, its clients and a backend. They use fixed ports, so they run in a network namespace."""

import base64
import contextlib
import hmac
import http.client
import http.server
import json
import shlex
import socket
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from xml.etree.ElementTree import Element

import meaning
from session import ROOT, TIMEOUT_SECONDS, UnsupportedError

sys.path.append(str(ROOT / "scripts/compare.d"))
import client
from servers import PASSWORD

DOMAIN = "example.org"
BACKEND_URL = "http://127.0.0.1:8000/"
JWT_SECRET = "a secret of at least thirty-two characters"
PING = "<ping xmlns='urn:xmpp:ping'/>"
# The first release knows all of these.
SETTINGS = f"""
[limits]
bytes_per_second = 1_000_000

[http]
listen = ["127.0.0.1:5280"]

[[host]]
domain = "{DOMAIN}"
certificate = "certificates/{DOMAIN}.crt"
key = "certificates/{DOMAIN}.key"
"""
ADMIN_SETTINGS = '[admin]\nlisten = ["127.0.0.1:5281"]\n'


def post(connection: http.client.HTTPConnection, path: str, body: str, headers: dict[str, str]) -> tuple[int, str]:
    with contextlib.closing(connection):
        connection.request("POST", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


def write_secret(name: str, secret: str) -> None:
    Path(name).touch(0o600)
    Path(name).write_text(secret)


def login_token(claims: dict[str, Any]) -> str:
    """A JWT with these claims."""

    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()

    signed = ".".join(encoded(json.dumps(part).encode()) for part in [{"alg": "HS256"}, claims])
    return f"{signed}.{encoded(hmac.digest(JWT_SECRET.encode(), signed.encode(), 'sha256'))}"


class Server:
    """A server in the current folder. Further settings begin with those of its host."""

    domain, tls_port = DOMAIN, 5223

    def __init__(self, program: str, settings: str = "") -> None:
        self.program, self.token = program, ""
        subprocess.run([program, "init", "--folder", ".", DOMAIN], capture_output=True, check=True)
        for name, secret in [("jwt.secret", JWT_SECRET), ("webhook.secret", "whsec_" + "A" * 32)]:
            write_secret(name, secret)
        self.configure(settings)
        self.start()

    def configure(self, settings: str) -> None:
        Path("stentor.toml").write_text(SETTINGS + settings)

    def start(self) -> None:
        with Path("stentor.log").open("a") as log:
            self.process = subprocess.Popen([self.program, "serve"], stderr=log)
        while not self.has_started():
            if self.process.poll() is not None:
                sys.exit("the server has not started")

    def has_started(self) -> bool:
        time.sleep(0.02)
        return self.run("status").returncode == 0

    def run(self, command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.program, *shlex.split(command, comments=True)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)

    def must(self, command: str) -> str:
        done = self.run(command)
        if done.returncode:
            sys.exit(f"{command}: {done.stderr}")
        return done.stdout

    def add_accounts(self, *names: str) -> None:
        for name in names:
            self.must(f"user create {name}@{DOMAIN} --password {PASSWORD}")

    def description(self) -> bytes:
        """The OpenAPI file."""
        with urllib.request.urlopen("http://127.0.0.1:5281/api/v1/openapi.json") as response:
            return response.read()

    def call(self, operation: str, fields: dict[str, Any]) -> dict[str, Any]:
        status, body = self.respond(operation, fields)
        return {"status": status, "body": meaning.of_json(body)}

    def respond(self, operation: str, fields: dict[str, Any]) -> tuple[int, Any]:
        """Calls the API. The operation may have a query string."""
        self.token = self.token or self.must("token create backend --role administer").strip()
        connection = http.client.HTTPConnection("127.0.0.1", 5281, TIMEOUT_SECONDS)
        headers = {"Authorization": f"Bearer {self.token}"}
        status, body = post(connection, f"/api/v1/{operation}", json.dumps(fields), headers)
        if status == 404 and "there is no operation" in body:
            raise UnsupportedError(body)
        return status, json.loads(body)

    def log_in_to_page(self, name: str) -> int:
        connection = http.client.HTTPSConnection("127.0.0.1", 5443, timeout=TIMEOUT_SECONDS,
                                                 context=client.tls_context())
        form = urlencode({"address": f"{name}@{DOMAIN}", "password": PASSWORD})
        headers = {"Host": DOMAIN, "Content-Type": "application/x-www-form-urlencoded"}
        return post(connection, "/account/login", form, headers)[0]

    def register(self, name: str) -> str:
        """Registers an account in-band (XEP-0077)."""
        connection = socket.create_connection(("127.0.0.1", self.tls_port), TIMEOUT_SECONDS)
        stream = client.Stream(client.tls_context().wrap_socket(connection, server_hostname=DOMAIN))
        with stream.connection:
            stream.open("jabber:client", DOMAIN)
            stream.read()
            fields = f"<username>{name}</username><password>a long password</password>"
            return verdict(stream.ask("type='set'", f"<query xmlns='jabber:iq:register'>{fields}</query>"))


def verdict(stanza: Element) -> str:
    """The condition of an error, or else "allowed"."""
    error = stanza.find("{*}error")
    return "allowed" if error is None else meaning.name_of(error[0])


class LoginRefusedError(Exception):
    pass


class Person(client.Client):
    """An available client. With `claims`, it logs in by a JWT. `presence` has the children of its presence."""

    def __init__(self, server: Server, name: str, claims: dict[str, Any] | None = None, presence: str = "") -> None:
        self.name, self.claims = name, claims
        super().__init__(server, name)
        self.connection.settimeout(TIMEOUT_SECONDS)
        self.send(f"<presence>{presence}</presence>")
        self.ask("type='get'", PING)

    def authenticate(self, name: str) -> None:
        if self.claims is None:
            super().authenticate(name)
            return
        token = login_token({"sub": name, "exp": int(time.time()) + 3600, **self.claims})
        message = client.in_base64(f"\0{name}\0{token}".encode())
        self.send(f"<auth {client.SASL} mechanism='PLAIN'>{message}</auth>")
        self.read()

    def result(self, attributes: str, payload: str) -> Element:
        if (response := self.ask(attributes, payload)).get("type") != "result":
            raise LoginRefusedError(verdict(response))
        return response

    def write(self, to: str, text: str, more: str = "") -> None:
        """Sends a message, and waits until its recipient's entity has handled it."""
        kind = "groupchat" if "@rooms." in to else "chat"
        body = f"<body>{text}</body>" if text else ""
        self.send(f"<message to='{to}' type='{kind}' id='m{next(self.ids)}'>{body}{more}</message>")
        self.ask(f"type='get' to='{to}'", PING)

    def enter(self, room: str, nick: str) -> str:
        """Enters a room, or changes the nickname. A new room is opened with its default settings."""
        self.send(f"<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
        while meaning.name_of(stanza := self.read()) != "presence" or stanza.get("from") != f"{room}/{nick}":
            self.received.append(stanza)
        if stanza.find(".//{*}status[@code='201']") is not None:
            form = "<x xmlns='jabber:x:data' type='submit'/>"
            self.ask(f"type='set' to='{room}'", f"<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>")
        item = stanza.find(".//{*}item")
        return verdict(stanza) if item is None else f"allowed as {item.get('affiliation')}"

    def messages(self) -> list[str]:
        """Each message with a text, and each error for a message, that has arrived so far."""
        self.ask("type='get'", PING)
        lines = []
        for stanza in self.received:
            body = stanza.find(".//{*}body")
            sender = stanza.get("from", "").removesuffix("/phone")
            if meaning.name_of(stanza) == "message" and stanza.get("type") == "error":
                lines.append(f"{stanza.get('id')} to {sender}: {verdict(stanza)}")
            elif body is not None:
                lines.append(f"{sender}: {body.text}")
        return lines


def start_backend(response: str, port: int = 8000) -> list[Any]:
    """Starts a web service that always has this response. Returns the list to which it adds each request's JSON."""
    requests: list[Any] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        disable_nagle_algorithm = True

        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            if body.startswith(b"{"):
                requests.append(json.loads(body))
            self.send_response(200)
            self.send_header("Content-Length", str(len(response)))
            self.end_headers()
            self.wfile.write(response.encode())

        def log_message(self, *_: Any) -> None:
            pass

    service = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    threading.Thread(target=service.serve_forever, daemon=True).start()
    return requests
