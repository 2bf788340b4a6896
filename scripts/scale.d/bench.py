"""What all measurements share: the programs, a temporary folder, a certificate, and the parts of scripts/compare."""

import argparse
import contextlib
import hashlib
import os
import platform
import re
import resource
import runpy
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from types import FrameType
from typing import Any

ROOT = Path(__file__).resolve().parent.parent.parent
# The functions of scripts/compare. Running it also lets Python find the modules in scripts/compare.d.
COMPARE: dict[str, Any] = runpy.run_path(str(ROOT / "scripts/compare"))
STARTED = time.monotonic()

# A report of stentor-load.
Report = dict[str, Any]


class Failed(Exception):
    """A measurement could not be made."""


# scripts/compare.d reports its failures by SystemExit.
FAILURES = (Exception, SystemExit)


def say(text: str) -> None:
    """Shows progress, with the time since the start."""
    minutes, seconds = divmod(int(time.monotonic() - STARTED), 60)
    print(f"{minutes:2}:{seconds:02} {text}", file=sys.stderr, flush=True)


def run(*command: object) -> str:
    """Runs a program to its end, and returns its output."""
    words = list(map(str, command))
    result = subprocess.run(words, capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
    if result.returncode:
        raise Failed(f"{Path(words[0]).name}: {result.stderr.strip()[-2000:]}")
    return result.stdout


@contextlib.contextmanager
def child(command: list[str], **streams: Any) -> Iterator[subprocess.Popen[str]]:
    """A process that is killed at the end, unless it has ended."""
    with subprocess.Popen(command, text=True, **streams) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def limited(seconds: int) -> Iterator[None]:
    """Interrupts a measurement that hangs, so that the others can be made."""
    def expired(_number: int, _frame: FrameType | None) -> None:
        raise Failed(f"not finished after {seconds} s")

    signal.signal(signal.SIGALRM, expired)
    signal.alarm(seconds)
    try:
        yield
    finally:
        signal.alarm(0)


def program(variable: str, name: str) -> Path:
    """The program that the variable names, or the one beside STENTOR_PROGRAM, or the one that Cargo has built."""
    server = os.environ.get("STENTOR_PROGRAM")
    path = Path(os.environ.get(variable) or (Path(server).with_name(name) if server else COMPARE["built"](name)))
    if not os.access(path, os.X_OK):
        raise Failed(f"there is no program {path}: run `cargo build --profile dist`, or set {variable}")
    return path


class Bench:
    """The place of one run. `ending` ends whatever lasts for the whole run."""

    def __init__(self, ending: contextlib.ExitStack, needs_load: bool = True) -> None:
        self.ending = ending
        self.folder = Path(ending.enter_context(tempfile.TemporaryDirectory(prefix="stentor-scale-")))
        self.folder.chmod(0o755)
        self.stentor = self.copy(program("STENTOR_PROGRAM", "stentor"))
        self.load = self.copy(program("STENTOR_LOAD", "stentor-load")) if needs_load else ""
        self.certificate: tuple[Path, Path] = COMPARE["certificate"](self.folder)
        self.files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (self.files_max, self.files_max))
        # As an exception, so that everything is stopped and removed.
        signal.signal(signal.SIGTERM, signal.default_int_handler)

    def place(self) -> Path:
        """A new folder, which the users of servers and databases can reach."""
        folder = Path(tempfile.mkdtemp(prefix="", dir=self.folder))
        folder.chmod(0o755)
        return folder

    def copy(self, path: Path) -> str:
        """Servers run as `nobody`, who may not reach the program. A build during the run changes no copy either."""
        return str(shutil.copy(path, self.place()))

    def options(self, stentor: str | None = None) -> argparse.Namespace:
        """The options that the servers of scripts/compare.d need."""
        return argparse.Namespace(
            stentor=stentor or self.stentor, load=self.load, mechanism="scram-sha-256", prosody_backend="epoll",
        )

    def server(self, kind: Any, accounts: int, ending: contextlib.ExitStack, stentor: str | None = None) -> Any:
        """A server of scripts/compare.d with its accounts. It does not run yet."""
        COMPARE["install"](kind.packages)
        server = kind(self.place() / "server", *self.certificate, self.options(stentor))
        ending.callback(server.end)
        server.configure()
        server.add_accounts(accounts)
        return server

    def build(self) -> dict[str, str]:
        """Tells this build from others."""
        with open(self.stentor, "rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
        return {"version": run(self.stentor, "--version").strip().removeprefix("stentor "), "sha256": digest}


def machine() -> dict[str, Any]:
    def field(file: str, name: str) -> str:
        found = re.search(rf'^{name}\s*[:=]\s*"?([^"\n]+)', Path(file).read_text(), re.MULTILINE)
        return found[1] if found else platform.machine()

    return {
        "date": time.strftime("%Y-%m-%d"), "cores": len(os.sched_getaffinity(0)),
        "processor": field("/proc/cpuinfo", "model name"), "system": field("/etc/os-release", "PRETTY_NAME"),
        "memory": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
    }


def faults(report: Report) -> dict[str, int]:
    """What went wrong in a run of stentor-load."""
    counts = {**report["check"], "failed logins": report["failed_logins"], **report["errors"]}
    return {kind: count for kind, count in counts.items() if count and kind not in ("sent", "received")}


def clean(report: Report) -> Report:
    """The report, if its figures can be used."""
    if faults(report) or not report["operations"]:
        raise Failed(f"{report['scenario']}: {faults(report) or 'nothing arrived'}")
    return report


def cpu_per_operation(report: Report) -> float:
    """In microseconds."""
    return float(report["server"]["cpu_microseconds_per_operation"])
