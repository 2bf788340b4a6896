"""A small backend for Stentor. integrate.md explains it.

backend.py create NAME      creates an account
backend.py token NAME       prints a token with which this person's app logs in
backend.py send NAME TEXT   sends a message from the account "shop"
backend.py listen           prints the events of the webhook
"""

import json
import sys
import time
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import jwt
from standardwebhooks import Webhook, WebhookVerificationError

DOMAIN = "localhost"
API = "http://127.0.0.1:5281/api/v1/"
ATTEMPTS = 5


def secret(file: str) -> str:
    return Path(file).read_text().strip()


def call(operation: str, fields: dict[str, str]) -> str:
    """Calls an operation, and repeats it while the server is busy or away."""
    headers = {"Authorization": f"Bearer {secret('api.token')}"}
    request = Request(API + operation, json.dumps(fields).encode(), headers)
    for attempt in range(ATTEMPTS):
        time.sleep(attempt)
        try:
            with urlopen(request, timeout=60) as answer:
                return str(answer.read().decode()).strip()
        except HTTPError as error:
            failure = error.read().decode()
            if error.code != 429 and error.code < 500:
                break
        except OSError as error:
            failure = str(error)
    sys.exit(f"{operation}: {failure}")


def token(name: str) -> str:
    """Your backend checks the person's own login before it calls this."""
    claims = {"sub": name, "exp": int(time.time()) + 300}
    return str(jwt.encode(claims, secret("jwt.secret"), "HS256"))


def send(name: str, text: str) -> str:
    """With the key, a repeated request sends nothing twice."""
    message = {"from": f"shop@{DOMAIN}", "to": f"{name}@{DOMAIN}", "text": text}
    return call("message.send", message | {"idempotency_key": str(uuid.uuid4())})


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
    case ["create", name]:
        print(call("user.add", {"jid": f"{name}@{DOMAIN}"}))
    case ["token", name]:
        print(token(name))
    case ["send", name, text]:
        print(send(name, text))
    case ["listen"]:
        HTTPServer(("127.0.0.1", 8000), Receiver).serve_forever()
    case _:
        sys.exit(__doc__)
