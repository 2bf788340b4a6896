"""A release's tutorial and its example messenger, unchanged."""

import hashlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import meaning
from session import HERE, ROOT, TIMEOUT_SECONDS, Release, Session

TOOLS = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "releases"
TUTORIAL, MESSENGER = "docs/integrate.md", "examples/messenger"


def tools_for(text: str) -> Path:
    """A folder that is installed anew only if the list of packages changes."""
    return TOOLS / hashlib.sha256(text.encode()).hexdigest()[:12]


def python_packages(release: Release) -> str:
    return re.findall(r"pip install --quiet (.*)", release.read(TUTORIAL))[0]


def install(release: Release) -> None:
    """Installs the packages of the examples. The sessions run without a network."""
    if not (folder := tools_for(python_packages(release)) / "installed").exists():
        subprocess.run([sys.executable, "-m", "venv", "--clear", folder.parent], check=True)
        pip = [folder.parent / "bin/pip", "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, *python_packages(release).split()], check=True)
        folder.touch()
    folder = tools_for(release.read(f"{MESSENGER}/package-lock.json"))
    if not (folder / "installed").exists():
        folder.mkdir(parents=True, exist_ok=True)
        for name in ["package.json", "package-lock.json"]:
            (folder / name).write_text(release.read(f"{MESSENGER}/{name}"))
        subprocess.run(["npm", "ci", "--silent", "--ignore-scripts", "--no-audit"], cwd=folder, check=True)
        (folder / "installed").touch()


def run(session: Session, command: list[str | Path]) -> subprocess.CompletedProcess[str]:
    """Runs a command for which `stentor` is the session's program."""
    Path("bin").mkdir()
    Path("bin/stentor").symlink_to(session.program)
    variables = os.environ | {"PATH": f"{Path.cwd()}/bin:{os.environ['PATH']}", "HOME": str(Path.cwd()),
                              "STENTOR_PROGRAM": session.program}
    with Path("output").open("w") as output:
        done = subprocess.run(command, env=variables, stdout=output, text=True, timeout=3 * TIMEOUT_SECONDS,
                              check=False)
    done.stdout = Path("output").read_text()
    return done


def play_tutorial(session: Session) -> None:
    """The first block of the page only installs packages."""
    release = session.release
    Path("backend.py").write_text(release.read("docs/backend.py"))
    Path("venv").symlink_to(tools_for(python_packages(release)))
    commands = "".join(release.code_blocks(TUTORIAL)[1:])
    session.step("exit code", lambda: run(session, ["bash", "-euo", "pipefail", "-c", commands]).returncode)
    # The page stops the backend after this event. Those of other accounts and of the room may not have arrived by then.
    log = Path("events.log").read_text().splitlines()
    lines = [line.split(" ", 1) for line in log if "When does it" in line and not line.startswith("room.message ")]
    session.step("event", lambda: [{"type": kind, "data": meaning.of_json(json.loads(data))} for kind, data in lines])


def play_messenger(session: Session) -> None:
    release = session.release
    release.unpack(MESSENGER, Path.cwd())
    packages = tools_for(release.read(f"{MESSENGER}/package-lock.json"))
    Path(MESSENGER, "node_modules").symlink_to(packages / "node_modules")
    done = run(session, ["node", "--experimental-websocket", HERE / "messenger.mjs", Path(MESSENGER).resolve()])
    done.check_returncode()
    for line in done.stdout.splitlines():
        label, seen = json.loads(line)
        session.step(label, lambda seen=seen: json.dumps(seen))
