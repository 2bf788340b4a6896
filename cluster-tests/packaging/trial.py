"""The frame of a trial: a folder, processes that end with it, and counted steps."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = os.environ["STENTOR_PROGRAM"]
# Only against hanging.
DEADLINE = 120


def opener(*handlers):
    """An HTTP client that uses no proxy."""
    return urllib.request.build_opener(urllib.request.ProxyHandler({}), *handlers)


def free_ports(count):
    with contextlib.ExitStack() as sockets:
        return [sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def run(*command, given=None, env=None, refused=False):
    """The output of a command. With `refused`, it must fail, and this is its error output."""
    done = subprocess.run(command, input=given or "", env=env, capture_output=True, text=True, timeout=DEADLINE)
    assert (done.returncode != 0) == refused, f"{command}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stderr if refused else done.stdout


def wait_for(what, condition):
    end = time.monotonic() + DEADLINE
    while not (result := condition()):
        assert time.monotonic() < end, f"waited in vain for {what}"
        time.sleep(0.2)
    return result


class Trial(contextlib.ExitStack):
    def __enter__(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="stentor-")))
        # PostgreSQL may run as another user.
        self.folder.chmod(0o711)
        self.passed = 0
        return self

    def __exit__(self, kind, error, trace):
        for log in sorted(self.folder.glob("*.log")) if kind else []:
            print(f"-- {log.name}", *log.read_text(errors="replace").splitlines()[-8:], sep="\n", file=sys.stderr)
        super().__exit__(kind, error, trace)
        print(f"{self.passed} passed, {int(kind is not None)} failed, 0 skipped")

    def start(self, name, *command, env=None, ending=signal.SIGKILL):
        with open(self.folder / f"{name}.log", "a") as log:
            process = subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.send_signal, ending)
        return process

    def step(self, check, *arguments):
        check(*arguments)
        self.passed += 1
        print(f"ok: {check.__name__.replace('_', ' ')}", flush=True)
