"""Sends the stanzas of cases.py to ejabberd and to Stentor, and compares what each client gets.

A line with `-` is a stanza of ejabberd, and one with `+` is Stentor's.
"""

import contextlib
import difflib
import hashlib
import re
import socket
import subprocess
import sys
import time
from pathlib import Path

from cases import CASES, ONLINE
from differences import DIFFERENCES

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts/scale.d"))
from bench import Bench
from client import WAIT_SECONDS, Client, Stream
from deployment import wait_for

# isort: split
from servers import DOMAIN, PASSWORD, Ejabberd, Stentor

SERVICE, COMPONENT = f"rooms.{DOMAIN}", "other.example"
PEOPLE = ["alice", "bob", "carol"]
# For a stanza that ejabberd has sent, and Stentor may still send.
DEADLINE = 10
# The children that make a message worth comparing.
CONTENT = ["body", "error", "event", "result"]
# Only one of the servers adds these to the stanzas of any room, or to errors.
IGNORED = {"{urn:xmpp:mam:tmp}archived", "{urn:xmpp:occupant-id:0}occupant-id",
           "{urn:ietf:params:xml:ns:xmpp-stanzas}text", "error code"}


class Theirs(Ejabberd):
    has_rosters = False
    listeners = f"  - {{port: @WEB_PORT@, ip: 127.0.0.1, module: ejabberd_service, password: {PASSWORD}}}"
    # Rooms begin as Stentor's do.
    modules = f"""  mod_mam: {{default: always}}
  mod_muc:
    host: {SERVICE}
    default_room_options: {{allow_subscription: true, mam: true, persistent: true}}
"""


class Ours(Stentor):
    keep = archive = "true"
    more = f'[components]\nlisten = ["127.0.0.1:@WEB_PORT@"]\nsecrets = {{ "{COMPONENT}" = "secret" }}'

    def configure(self):
        super().configure()
        (self.folder / "secret").touch(0o600)
        (self.folder / "secret").write_text(PASSWORD)

    def rows(self, count, credentials, _contact):
        return (self.record(f"load{number}", "account", "credentials", credentials) for number in range(count))

    def wait_until_ready(self):
        super().wait_until_ready()
        # A restored store has the format level of its backup.
        finish = [self.options.stentor, f"--config={self.folder}/stentor.toml", "cluster", "upgrade", "finish"]
        wait_for("the format level", lambda: subprocess.run(finish, capture_output=True).returncode == 0)


class Remote(Stream):
    """An address that is no account of the server."""

    def __init__(self, server):
        super().__init__(socket.create_connection(("127.0.0.1", server.web_port), WAIT_SECONDS))
        header = self.open("jabber:component:accept", COMPONENT)
        self.send(f"<handshake>{hashlib.sha1((header.get('id') + PASSWORD).encode()).hexdigest()}</handshake>")
        assert self.read().tag.endswith("handshake")

    def send(self, text):
        super().send(text.replace("<iq ", f"<iq from='remote@{COMPONENT}/phone' "))


def is_compared(stanza):
    """The presence of accounts and a room's notices to its occupants have nothing to do with MucSub."""
    if stanza.tag.endswith("}presence"):
        return f"@{SERVICE}/" in stanza.get("from")
    return stanza.tag.endswith("}iq") or any(stanza.find(f"{{*}}{name}") is not None for name in CONTENT)


def compared_children(element):
    """Of an error only the condition counts, and of service discovery only the feature of MucSub."""
    if element.tag.endswith("disco#info}query"):
        return [child for child in element if child.get("var") == "urn:xmpp:mucsub:0"]
    return element.findall("{*}error") or [child for child in element if child.tag not in IGNORED]


def written(element, outer=None):
    """XML with sorted attributes and children."""
    namespace, name = element.tag[1:].split("}")
    if name in ["delay", "fin"]:
        return f"<{name}/>"
    head = f" xmlns='{namespace}'" * (namespace != (outer or namespace))
    head += "".join(f" {key}='{value}'" for key, value in sorted(element.items()) if f"{name} {key}" not in IGNORED
                    and not key.endswith("}lang"))
    content = (element.text or "") + "".join(sorted(written(child, namespace) for child in compared_children(element)))
    return f"<{name}{head}>{content}</{name}>" if content else f"<{name}{head}/>"


def with_plain_ids(text):
    """Numbers the ids that the server has made, so that equal ones stay equal. A message of the room itself needs an id
    only if it wraps one of the archive."""
    if "by='ROOM'" not in text:
        text = re.sub(r"(<message [^>]*from='ROOM') id='[^']*'", r"\1", text)
    numbers = {}
    return re.sub(r" id='([^']{12,})'", lambda found: f" id='{numbers.setdefault(found[1], len(numbers) + 1)}'", text)


class Scene:
    """One case on one server."""

    def __init__(self, server, number):
        self.server, self.clients = server, {}
        self.accounts = {name: f"load{number * len(PEOPLE) + index}" for index, name in enumerate(PEOPLE)}
        self.addresses = {"ROOM": f"room{number}@{SERVICE}", "SERVICE": SERVICE}
        self.addresses |= {name.upper(): f"{account}@{DOMAIN}" for name, account in self.accounts.items()}

    def play(self, who, stanza):
        if who not in self.clients:
            account = self.accounts.get(who.removesuffix("2"))
            self.clients[who] = Client(self.server, account, who) if account else Remote(self.server)
            if account:
                self.clients[who].send(ONLINE)
        client = self.clients[who]
        if stanza == "leave":
            self.clients.pop(who).close()
        elif stanza != ONLINE:
            client.send(re.sub("|".join(self.addresses), lambda name: self.addresses[name[0]], stanza))
        if stanza.startswith("<iq"):
            answer = client.read_until("request")
            client.received.append(answer)

    def collect(self, sender):
        """A line for each stanza that has arrived. The room answers a request behind all that it has sent before."""
        for who in [sender, *self.clients]:
            if who in self.clients:
                self.clients[who].ask(f"type='get' to='{self.addresses['ROOM']}'", "<ping xmlns='urn:xmpp:ping'/>")
        lines = []
        for who, client in self.clients.items():
            lines += [f"{who} gets {self.normalised(stanza)}" for stanza in client.received if is_compared(stanza)]
            client.received.clear()
        return lines

    def normalised(self, stanza):
        text = written(stanza)
        for name, address in self.addresses.items():
            text = text.replace(address, name)
        return with_plain_ids(text)


def transcript(server, number, case, expected=None):
    """The lines of each step. A step lasts until it has as many as `expected` has, or until the deadline."""
    scene, steps = Scene(server, number), []
    for index, (who, stanza) in enumerate(CASES[case]):
        scene.play(who, stanza)
        lines, deadline = [], time.monotonic() + DEADLINE
        while True:
            lines += [f"{case}: {line}" for line in scene.collect(who)]
            if not expected or time.monotonic() > deadline:
                break
            if len(explained("Stentor", lines)) >= len(explained("ejabberd", expected[index])):
                break
        steps.append(lines)
    for client in scene.clients.values():
        client.close()
    return steps


def explained(server, lines, reasons=DIFFERENCES):
    """The lines without the known differences. Each client's messages keep their order, and so do its other stanzas."""
    for reason in reasons:
        pattern = DIFFERENCES[reason].get(server, "$^")
        lines = [re.sub(pattern, "", line) for line in lines]
    return sorted(filter(None, lines), key=lambda line: re.match(r"[^<]*<\w+", line)[0])


def unexplained(case, theirs, ours, reasons=DIFFERENCES):
    found = []
    for (who, stanza), their_lines, our_lines in zip(CASES[case], theirs, ours, strict=True):
        lines = difflib.ndiff(explained("ejabberd", their_lines, reasons), explained("Stentor", our_lines, reasons))
        if changed := [line for line in lines if line[0] in "-+"]:
            found += [f"  {who} sends {stanza}", *changed]
    return found


def main():
    with contextlib.ExitStack() as ending:
        bench = Bench(ending)
        ejabberd, stentor = (bench.server(kind, len(CASES) * len(PEOPLE), ending) for kind in [Theirs, Ours])
        with ejabberd.running():
            theirs = {case: transcript(ejabberd, number, case) for number, case in enumerate(CASES)}
        with stentor.running():
            ours = {case: transcript(stentor, number, case, theirs[case]) for number, case in enumerate(CASES)}

    faults = {case: unexplained(case, theirs[case], ours[case]) for case in CASES}
    for reason in DIFFERENCES:
        others = [other for other in DIFFERENCES if other != reason]
        exists = any(unexplained(case, theirs[case], ours[case], others) != faults[case] for case in CASES)
        faults[reason] = [] if exists else ["  This difference no longer exists."]
    for name, lines in faults.items():
        print(f"{'failed' if lines else 'passed'}: {name}", *lines, sep="\n")
    failed = sum(map(bool, faults.values()))
    print(f"{len(faults) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
