"""For scripts/test.d/integrate: checks which calls the tutorial's backend retries, against a mock of the API."""

import json
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

KEYED = {"idempotency_key": "k"}
# The input, the statuses of all attempts, and the exit code. None closes the connection without a response.
CASES = [(KEYED, [504, 429, 503, None, 200], 0), (KEYED, [409], 1), (KEYED, [422], 1), (KEYED, [503] * 6, 1)]
statuses = []


class Api(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        # An attempt too many succeeds, which the exit code shows.
        status = statuses.pop(0) if statuses else 200
        if status:
            self.send_response_only(status)
            self.send_header("Retry-After", "0")
            self.end_headers()


Thread(target=HTTPServer(("127.0.0.1", 5281), Api).serve_forever, daemon=True).start()
for fields, attempts, code in CASES:
    statuses[:] = attempts
    done = subprocess.run([sys.executable, "backend.py", "call", "room.post", json.dumps(fields)], capture_output=True)
    assert (done.returncode, statuses) == (code, []), (attempts, done)
