"""A product's backend: it calls the API through a generated client, signs login tokens, and receives the webhook."""

import contextlib
import importlib
import sys
import threading
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import jwt
from bench import run
from standardwebhooks import Webhook


class Backend(ThreadingHTTPServer):
    """`folder` has the secrets from `stentor init`. `note` gets the type and the data of each event, once."""

    def __init__(self, ending: contextlib.ExitStack, folder: Path, note: Callable[[str, Any], None]) -> None:
        super().__init__(("127.0.0.1", 0), Receiver)
        self.folder, self.note = folder, note
        self.lock = threading.Lock()
        self.event_ids: set[str] = set()
        ending.enter_context(self)
        ending.callback(self.shutdown)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def connect(self, port: int, token: str) -> None:
        """Directs `call` to this port. The first connection generates the client."""
        url = f"http://127.0.0.1:{port}"
        if "stentor_client" not in sys.modules:
            run("openapi-python-client", "generate", "--url", f"{url}/api/v1/openapi.json", "--meta", "none",
                "--output-path", self.folder / "stentor_client", "--fail-on-warning")
            sys.path.append(str(self.folder))
        (self.folder / "api.token").write_text(token)
        with contextlib.chdir(self.folder):
            self.api = importlib.import_module("desk.api")
        self.api.CLIENT = self.api.AuthenticatedClient(url, token)

    def call(self, operation: str, /, **fields: Any) -> Any:
        """Sends the call twice."""
        return self.api.call(operation, **fields)

    def secret(self, file: str) -> str:
        return (self.folder / file).read_text().strip()

    def login_token(self, name: str) -> str:
        now = int(time.time())
        return jwt.encode({"sub": name, "iat": now, "exp": now + 3600}, self.secret("jwt.secret"), "HS256")

    def receive(self, body: bytes, headers: dict[str, str]) -> None:
        request = Webhook(self.secret("webhook.secret")).verify(body, headers)
        with self.lock:
            for event in self.api.models.WebhookRequest.from_dict(request).events:
                if event.id not in self.event_ids:
                    self.event_ids.add(event.id)
                    self.note(event.type_.value, event.data)


class Receiver(BaseHTTPRequestHandler):
    server: Backend

    def do_POST(self) -> None:
        self.server.receive(self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers))
        self.send_response_only(204)
        self.end_headers()
