"""The commands of a release's manual, and those of an operator's own scripts: exit codes and JSON."""

import functools
import json
import re
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import meaning
from harness import PASSWORD, Person, Server
from session import Release, Session, UnsupportedError

USAGE_ERROR = 2
# Commands that change the machine, start or end the server, or need the rest of a shell script.
# A domain is deleted by the manual's next command, which waits for the end.
NOT_RUN = re.compile(r"^(setup|serve|stop|init|restore)\b| /|[|&$]|^domain delete \S+$")
ONLY_READS = re.compile(r"reload|\w+ (list|rooms|show|count)\b")
OWN_COMMANDS = f"""
check
status
version
reload
user create tybalt@example.org --password {PASSWORD}
user create tybalt@example.org --password again
user create nobody@unknown.example --password {PASSWORD}
user passwd tybalt@example.org --password changed
user passwd nobody@example.org --password changed
user disable tybalt@example.org
user list
user show tybalt@example.org
user show nobody@example.org
user enable tybalt@example.org
user befriend tybalt@example.org romeo@example.org
user count
session list
device list juliet@example.org
room create lounge@rooms.example.org --owner juliet@example.org
room create lounge@rooms.example.org --owner romeo@example.org
room change lounge@rooms.example.org roomname=Lounge membersonly=1
room change lounge@rooms.example.org colour=red
room affiliate lounge@rooms.example.org romeo@example.org member
room show lounge@rooms.example.org
room list
user rooms romeo@example.org
room delete lounge@rooms.example.org
room show lounge@rooms.example.org --config stentor.toml
group create team@example.org juliet@example.org romeo@example.org --name Team
group list
node create juliet@example.org readings max_items=100000
node create juliet@example.org news max_items=10
node list juliet@example.org
message send romeo@example.org juliet@example.org Hello
invitation create
token create monitoring
admin add romeo@example.org --role administer
user disable romeo@example.org
s2s list
cluster status
backup monday
backup monday --config stentor.toml
check --config missing.toml
session kick juliet@example.org
user delete tybalt@example.org
stop
status --config stentor.toml
"""


def documented(release: Release) -> Iterator[tuple[str, str]]:
    """Each command in the blocks of the manual, with a label."""
    for page in release.files(r"README\.md|docs/[^/]*\.md"):
        lines = "".join(release.code_blocks(page)).replace("\\\n", " ").splitlines()
        found = (re.match(r" *(?:\$ )?(?:sudo )?stentor (.*?) *(?:[#>].*)?$", line) for line in lines)
        for command in dict.fromkeys(match[1] for match in found if match):
            if not NOT_RUN.search(command):
                yield f"{Path(page).name}: {command}", command


def run(server: Server, command: str, is_json: bool) -> dict[str, Any]:
    done = server.run(f"--json {command}" if is_json else command)
    if done.returncode == USAGE_ERROR:
        raise UnsupportedError(done.stderr)
    if not is_json:
        return {"exit code": done.returncode}
    try:
        output = json.loads(done.stdout)
    except ValueError:
        output = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
    errors = [json.loads(line) for line in done.stderr.splitlines() if line.startswith('{"error"')]
    return {"exit code": done.returncode, "output": meaning.of_json(output), "errors": meaning.of_json(errors)}


def start(session: Session) -> Server:
    server = Server(session.program)
    server.add_accounts("juliet", "romeo", "nurse")
    Path("staff.csv").write_text(f"jid,password\nparis@example.org,{PASSWORD}\n")
    return server


def play_manual(session: Session, is_json: bool) -> None:
    server = start(session)
    for label, command in documented(session.release):
        session.step(label, functools.partial(run, server, command, is_json), bool(ONLY_READS.match(command)))


def metrics() -> dict[str, str]:
    with urllib.request.urlopen("http://127.0.0.1:5280/metrics") as response:
        return dict(re.findall(r"^# TYPE (\S+) (\S+)$", response.read().decode(), re.MULTILINE))


def play_own(session: Session) -> None:
    server = start(session)
    with Person(server, "juliet").connection:
        session.step("metrics", metrics)
        for command in OWN_COMMANDS.strip().splitlines():
            session.step(command, functools.partial(run, server, command, True), bool(ONLY_READS.match(command)))
