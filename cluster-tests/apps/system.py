"""The Debian testing in which the current apps run, and the processes in it. As a program, it installs that system."""

import contextlib
import json
import os
import pwd
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "scripts/compare.d"))
from debian_root import DebianSystem  # noqa: E402

SYSTEM = DebianSystem(
    "clients/desktop",
    ["testing"],
    [
        "gajim",
        "dino-im",
        "profanity",
        "prosody",
        "xvfb",
        "xdotool",
        "x11-apps",
        "netpbm",
        "dbus-daemon",
        "at-spi2-core",
        "ca-certificates",
        "glib-networking",
        "fonts-dejavu-core",
        "adwaita-icon-theme",
        "librsvg2-common",
    ],
    # The index of testing expires within a week, so that of a snapshot or a cache is often older. It is still signed.
    ['Acquire::Check-Valid-Until "false"'],
)
# Seconds after which a wait counts as a hang.
DEADLINE = float(os.environ.get("STENTOR_PATIENCE", 120))
POLL_INTERVAL = 0.1


@contextlib.contextmanager
def story_folder(keep: Path | None) -> Iterator[Path]:
    """The folder for a story's logs and databases: `keep`, or a temporary one that is removed afterwards."""
    folder = keep or Path(tempfile.mkdtemp())
    folder.mkdir(exist_ok=True)
    folder.chmod(0o755)
    try:
        yield folder
    finally:
        if not keep:
            shutil.rmtree(folder, ignore_errors=True)


def until(what, ask):
    """Returns the first true result of `ask`."""
    end = time.monotonic() + DEADLINE
    while not (answer := ask()):
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(POLL_INTERVAL)
    return answer


def ask(process, *request):
    """Sends a process a line of JSON, and returns the result in the line with which it responds."""
    print(json.dumps(request), file=process.stdin, flush=True)
    response = json.loads(process.stdout.readline())
    if "error" in response:
        raise RuntimeError(f"{request}: {response['error']}")
    return response["result"]


def rows(database, query, *values):
    """Reads a database of SQLite that an app is using. One that it has not filled yet has no rows."""
    try:
        with contextlib.closing(sqlite3.connect(f"file:{database}?mode=ro", uri=True, timeout=DEADLINE)) as store:
            return store.execute(query, values).fetchall()
    except sqlite3.OperationalError as error:
        if "no such table" in str(error) or not Path(database).exists():
            return []
        raise


def version(package, system=SYSTEM):
    query = ["dpkg-query", f"--root={system.root}", "--show", "--showformat=${Version}", package]
    return subprocess.check_output(query, text=True)


class Home:
    """The folder of one program, and the environment of its processes. They run as `nobody`, and trust only one CA."""

    def __init__(self, path, ca_file, system=SYSTEM):
        self.path = path
        self.system = system
        self.files = {
            "/etc/ssl/certs/ca-certificates.crt": path / "ca.pem",
            "/etc/resolv.conf": Path("/etc/resolv.conf"),
        }
        self.environment = {
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
            "LANG": "C.UTF-8",
            "HOME": str(path),
            "XDG_RUNTIME_DIR": str(path),
            "SSL_CERT_FILE": str(path / "ca.pem"),
        }
        self.processes = []
        self.write("ca.pem", Path(ca_file).read_text())

    def write(self, name, text):
        path = self.path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        self.hand_over()
        return path

    def hand_over(self):
        nobody = pwd.getpwnam("nobody")
        subprocess.run(["chown", "--recursive", "--silent", f"{nobody.pw_uid}:{nobody.pw_gid}", self.path])

    def command(self, words):
        return self.system.command(self.path, ["setpriv", "--pdeathsig", "KILL", "--", *map(str, words)], self.files)

    def start(self, *words, **options):
        """Starts a process that ends with this one, however that comes."""
        process = subprocess.Popen(
            self.command(words), env=self.environment, **{"stdin": subprocess.DEVNULL, **options}
        )
        self.processes.append(process)
        return process

    def run(self, *words, check=True):
        options = {"env": self.environment, "stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
        result = subprocess.run(self.command(words), **options)
        if check and result.returncode:
            raise RuntimeError(f"{words}: {result.stderr}")
        return result

    def follow(self, file):
        """The lines of a growing file in this folder."""
        return self.start(
            "tail", "--lines=+1", "--follow", file, stdout=subprocess.PIPE, text=True, errors="replace"
        ).stdout

    def close(self):
        while self.processes:
            process = self.processes.pop()
            process.kill()
            process.wait()


if __name__ == "__main__":
    print(
        f"Gajim {version('gajim')}, Dino {version('dino-im')} and Profanity {version('profanity')} are in {SYSTEM.root}"
    )
