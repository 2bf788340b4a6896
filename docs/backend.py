"""The parts of a backend that need a library: login tokens and the signatures of events. integrate.md uses it.

backend.py token NAME   prints a token with which this person's app logs in
backend.py listen       prints the events of the webhook
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import jwt
from standardwebhooks import Webhook, WebhookVerificationError


def secret(file: str) -> str:
    return Path(file).read_text().strip()


def token(name: str) -> str:
    """Your backend checks the person's own login before it calls this."""
    claims = {"sub": name, "exp": int(time.time()) + 300}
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
    case ["token", name]:
        print(token(name))
    case ["listen"]:
        HTTPServer(("127.0.0.1", 8000), Receiver).serve_forever()
    case _:
        sys.exit(__doc__)
