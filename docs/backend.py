"""The three parts of a backend: calls of the API, login tokens and events. integrate.md uses it.

backend.py call OPERATION JSON   calls the API, and prints the response
backend.py token NAME            prints a token with which this person's app logs in
backend.py listen                prints the events of the webhook
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import jwt
from standardwebhooks import Webhook, WebhookVerificationError

API = "http://127.0.0.1:5281/api/v1"
RETRY_SECONDS = [0.5, 1, 2, 4, 8]


def secret(file: str) -> str:
    return Path(file).read_text().strip()


def post(operation: str, fields: dict[str, Any]) -> str:
    headers = {"Authorization": f"Bearer {secret('api.token')}"}
    with urlopen(Request(f"{API}/{operation}", json.dumps(fields).encode(), headers), timeout=60) as response:
        return str(response.read().decode())


def call(operation: str, fields: dict[str, Any]) -> str:
    """Retries what can succeed later. So give each message an `idempotency_key`."""
    for seconds in RETRY_SECONDS:
        try:
            return post(operation, fields)
        except HTTPError as error:
            if error.code != 429 and error.code < 500:
                raise
            time.sleep(float(error.headers.get("Retry-After", seconds)))
        except OSError:
            time.sleep(seconds)
    return post(operation, fields)


def token(name: str) -> str:
    """Your backend checks the person's own login before it calls this."""
    now = int(time.time())
    # By `iat`, the server refuses the token for a later account of the same name.
    claims = {"sub": name, "iat": now, "exp": now + 300}
    return str(jwt.encode(claims, secret("jwt.secret"), "HS256"))


# An event can arrive twice. A real backend keeps these ids in its database.
handled: set[str] = set()


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            events = Webhook(secret("webhook.secret")).verify(body, dict(self.headers))["events"]
        except WebhookVerificationError:
            self.send_error(401)
            return
        for event in events:
            if event["id"] not in handled:
                print(event["type"], json.dumps(event["data"]), flush=True)
                handled.add(event["id"])
        self.send_response(204)
        self.end_headers()


match sys.argv[1:]:
    case ["call", operation, text]:
        try:
            print(call(operation, json.loads(text)))
        except HTTPError as error:
            sys.exit(f"{error.code} {error.read().decode()}")
    case ["token", name]:
        print(token(name))
    case ["listen"]:
        HTTPServer(("127.0.0.1", 8000), Receiver).serve_forever()
    case _:
        sys.exit(__doc__)
