"""Runs each session in a process, a folder and a network of its own."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from session import HERE

CONCURRENCY = 2
# A network with only loopback, where the fixed ports of the manual are free. Its processes end with the session.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--fork", "--kill-child",
            "bash", "-c", 'ip link set lo up && "$@"; exit', "isolated"]


def has_namespaces() -> bool:
    return subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode == 0


def run_isolated(script: str, title: str, job: dict[str, Any]) -> Any:
    """Passes a job to `script play` as JSON, and returns the JSON that it prints."""
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run([*ISOLATED, sys.executable, "-B", HERE / script, "play"], input=json.dumps(job),
                              cwd=folder, capture_output=True, text=True, check=False)
        if done.returncode:
            log = [line for file in Path(folder).rglob("stentor.log") for line in file.read_text().splitlines()[-15:]]
            sys.exit("\n".join([f"{title} has failed:", done.stderr, *log]))
    return json.loads(done.stdout)
