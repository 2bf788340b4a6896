"""The steps of the sessions that must reach everything. Each step notes what it has reached."""

import json
import os
import socket
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import commands
import meaning
from harness import ADMIN_SETTINGS, DOMAIN, Person, Server
from session import POLL_SECONDS, TIMEOUT_SECONDS, Session, UnsupportedError

# Nothing listens there.
CLOSED = "127.0.0.1:9"
# With these, the server asks no machine but this one.
LOCAL_SETTINGS = f"""
{ADMIN_SETTINGS}
undo_delete_days = 30
requests_per_second_max = 10_000

[tls]
secret_file = "tls.secret"

[acme]
directory = "https://{CLOSED}/directory"
terms_agreed = true
listen = ["127.0.0.1:5080"]

[[push_app]]
name = "web"
service = "webpush"
key_file = "ec.key"
contact = "mailto:admin@{DOMAIN}"
private_addresses = true
"""
LDAP_HOST = """
[[host]]
domain = "staff.example"
certificate = "staff.crt"
key = "ec.key"

[host.login]
provider = "ldap"
ldap = { servers = ["ldap://127.0.0.1:389"], starttls = "never", base = "dc=example" }
"""
# The input of `push.register`, with the keys of RFC 8291 5.
PUSH_DEVICE = {"app": "web", "device": f"https://{CLOSED}/device", "auth": "BTBZMqHH6r4Tts7J_aSIgg",
               "p256dh": "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4"}


def at(name: str) -> str:
    return f"{name}@{DOMAIN}"


def room(name: str) -> str:
    return f"{name}@rooms.{DOMAIN}"


def wait[T](what: str, read: Callable[[], T]) -> T:
    """The first result that is true."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (result := read()):
        if time.monotonic() > deadline:
            sys.exit(f"waited in vain for {what}")
        time.sleep(POLL_SECONDS)
    return result


def use_empty_dns() -> None:
    """Gives the session's namespace a name server that knows no name."""
    listener = socket.socket(type=socket.SOCK_DGRAM)
    listener.bind(("127.0.0.1", 53))

    def respond() -> None:
        while True:
            query, asker = listener.recvfrom(4096)
            question = query[12:query.index(0, 12) + 5]
            listener.sendto(query[:2] + bytes.fromhex("8183 0001 0000 0000 0000") + question, asker)

    threading.Thread(target=respond, daemon=True).start()
    Path("resolv.conf").write_text("nameserver 127.0.0.1\n")
    if Path("/etc/resolv.conf").exists():
        subprocess.run(["mount", "--bind", "resolv.conf", "/etc/resolv.conf"], check=True)


def certificate(domain: str) -> dict[str, str]:
    """A self-signed certificate for this one name, and its key."""
    command = ["openssl", "req", "-x509", "-key", "ec.key", "-subj", f"/CN={domain}", "-days", "90",
               "-addext", f"subjectAltName=DNS:{domain}", "-addext", "basicConstraints=CA:FALSE"]
    return {"certificate": subprocess.check_output(command, text=True), "key": Path("ec.key").read_text()}


class Tour:
    """A server that a backend calls."""

    def __init__(self, session: Session, settings: str, **variables: str) -> None:
        """`variables` are settings by their names in the environment, without `STENTOR__`."""
        use_empty_dns()
        os.environ.update({f"STENTOR__{name}": value for name, value in variables.items()})
        Path("tls.secret").touch(0o600)
        Path("tls.secret").write_bytes(subprocess.check_output([session.program, "cluster", "key"]))
        subprocess.run(["openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out",
                        "ec.key"], check=True, capture_output=True)
        Path("staff.crt").write_text(certificate("staff.example")["certificate"])
        self.session, self.server = session, Server(session.program, settings + LOCAL_SETTINGS)
        self.paths = json.loads(self.server.description())["paths"]

    def do(self, operation: str, /, **fields: Any) -> Any:
        """Calls an operation that only prepares a step."""
        status, body = self.server.respond(operation, keys_of(fields))
        if status != 200:
            sys.exit(f"{operation} {fields}: {status} {body}")
        return body

    def first(self, operation: str, **fields: Any) -> Any:
        """The first entry of a list, once it has one."""
        return wait(f"an entry of {operation}", lambda: self.do(operation, **fields)["entries"])[0]

    def step(self, name: str, /, until: Callable[[Any], Any] = lambda _: True, **fields: Any) -> Any:
        """Calls the operation with which the name begins, until its response is ready, and returns that."""
        operation = name.split(",")[0]
        response = None

        def is_ready() -> bool:
            nonlocal response
            status, response = self.server.respond(operation, keys_of(fields))
            if status == 400 and "unknown field" in response["error"]:
                raise UnsupportedError(response["error"])
            if status != 200:
                sys.exit(f"{name}: {status} {response}")
            return bool(until(response))

        def call() -> Any:
            wait(name, is_ready)
            self.session.reached.add(("operation", operation))
            if isinstance(response, dict):
                self.session.reached.update(("warning", text) for text in response.get("warnings", []))
            return meaning.of_json(response)

        effect = self.paths.get(f"/api/v1/{operation}", {}).get("post", {}).get("x-effect")
        self.session.step(name, call, effect in ("reads", "discloses"))
        return response

    def command(self, command: str) -> None:
        def run() -> dict[str, Any]:
            result = commands.run(self.server, command, is_json=True)
            if result["exit code"] == 0:
                self.session.reached.add(("command", command))
            return result

        self.session.step(command, run)

    def alert(self, subject: str) -> None:
        """Waits for an alert, and records it as a script, a backend and Prometheus see it."""

        def find(status: Callable[[], Any]) -> Any:
            """The first alert. Its urgency can change with time, so only the type of that counts."""
            found = wait(f"the alert {subject}", lambda: [one for one in status()["concerns"]
                                                          if one.get("part", one["subject"]) == subject])[0]
            return meaning.of_json(found) | {"is_urgent": type(found["is_urgent"]).__name__}

        def read() -> dict[str, Any]:
            found = {"API status": find(lambda: self.do("status")),
                     "API overview": find(lambda: self.do("overview")["members"][0]),
                     "command": find(lambda: json.loads(self.server.must("--json status")))}
            with urllib.request.urlopen("http://127.0.0.1:5280/metrics") as response:
                has_metric = f'stentor_health_alerts{{subject="{subject}",' in response.read().decode()
            self.session.reached.add(("alert", subject))
            return found | {"has a metric": has_metric}

        self.session.step(f"alert {subject}", read)

    def upload(self, person: Person, data: bytes) -> None:
        request = f"<request xmlns='urn:xmpp:http:upload:0' filename='a.txt' size='{len(data)}'/>"
        put = person.result(f"type='get' to='upload.{DOMAIN}'", request).find(".//{*}put")
        path = put.get("url").split("/", 3)[3]
        headers = {header.get("name"): header.text for header in put} | {"Host": DOMAIN}
        sending = urllib.request.Request(f"https://127.0.0.1:5443/{path}", data, headers, method="PUT")
        urllib.request.urlopen(sending, context=person.connection.context).close()


def keys_of(fields: dict[str, Any]) -> dict[str, Any]:
    """A keyword of Python, such as `from`, is written with an underscore."""
    return {name.removesuffix("_"): value for name, value in fields.items()}
