"""One story, played with each script of a release: verdicts, messages, and the requests to its web services."""

import functools
import re
from pathlib import Path
from typing import Any

import meaning
from harness import (
    ADMIN_SETTINGS,
    BACKEND_URL,
    DOMAIN,
    PASSWORD,
    PING,
    LoginRefusedError,
    Person,
    Server,
    start_backend,
    verdict,
)
from session import Release, Session

BALL, MEETING = f"ball@rooms.{DOMAIN}", f"meeting-1@rooms.{DOMAIN}"
JULIET, ROMEO = f"juliet@{DOMAIN}", f"romeo@{DOMAIN}"
PEOPLE = ["juliet", "romeo", "tybalt", "nurse", "device-1"]
CLAIMS = {"juliet": {"room": "*", "moderator": True}, "romeo": {"room": "*"}, "tybalt": {"room": "ball"}}
JWT_SETTINGS = '[host.login]\nprovider = "jwt"\njwt = { secret_file = "jwt.secret" }\n'
# One response for all services. The long integers are a time in nanoseconds, and an id.
SERVICE_RESPONSE = ('{"settings": {"roomname": "Ball"}, "muted_until": 1700000000000000000, '
                    '"ticket": 9007199254740993, "tags": []}')


def scripts_of(release: Release) -> dict[str, str]:
    """The release's example scripts."""
    return {name: release.read(name) for name in release.files(r"examples/scripts/.*\.luau")}


def start(session: Session, text: str) -> Server:
    """The comment at the top of a script has its settings."""
    settings = "\n".join(re.findall(r"^--     (\w+ = .*)$", text, re.MULTILINE))
    Path("rule.luau").write_text(text)
    server = Server(session.program, f"""{JWT_SETTINGS if "claims" in text else 'registration = "open"'}
{ADMIN_SETTINGS}
[web]
account = true

[[script]]
name = "rule"
file = "rule.luau"
{re.sub(r'https://[^"]*', BACKEND_URL, settings)}
""")
    server.must("check")
    return server


class Story:
    def __init__(self, session: Session, server: Server, has_claims: bool) -> None:
        self.session, self.server, self.has_claims = session, server, has_claims
        self.people: dict[str, Person] = {}

    def log_in(self, name: str) -> str:
        try:
            self.people[name] = Person(self.server, name, CLAIMS.get(name, {}) if self.has_claims else None)
        except LoginRefusedError as refusal:
            return str(refusal)
        return "allowed"

    def accounts(self) -> None:
        step, server = self.session.step, self.server
        for name in ["support", *PEOPLE]:
            server.call("user.add", {"jid": f"{name}@{DOMAIN}", "password": None if self.has_claims else PASSWORD})
        server.call("group.create", {"group": f"staff@{DOMAIN}", "members": [f"nurse@{DOMAIN}"]})
        for name in PEOPLE:
            step(f"login of {name}", functools.partial(self.log_in, name))
        if not self.has_claims:
            for name in ["admin", "paris"]:
                step(f"registration of {name}", functools.partial(server.register, name))
            for name in ["juliet", "nurse"]:
                step(f"account page of {name}", functools.partial(server.log_in_to_page, name))

    def chats(self) -> None:
        juliet, tybalt = self.people["juliet"], self.people["tybalt"]
        for text in ["Hello", "Come to the casino", "See https://example.org", "STOP!", "STOP!", "STOP!"]:
            juliet.write(ROMEO, text)
        juliet.write(ROMEO, "", "<composing xmlns='http://jabber.org/protocol/chatstates'/>")
        self.people["device-1"].write(JULIET, "21 degrees")
        tybalt.send(f"<presence to='{ROMEO}' type='subscribe'/>")
        for name in ["juliet", "romeo", "nurse", "support", "device-1", "paris"]:
            tybalt.write(f"{name}@{DOMAIN}", "Good day")
        reminder = "<remind xmlns='urn:example:reminders' seconds='1'>Tea</remind>"
        self.session.step("request", lambda: meaning.of_xml(juliet.ask(f"type='set' to='{JULIET}'", reminder)))

    def rooms(self) -> None:
        step = self.session.step
        juliet, romeo, tybalt, device = (self.people[name] for name in ["juliet", "romeo", "tybalt", "device-1"])
        events = "<event node='urn:xmpp:mucsub:nodes:messages'/>"
        subscribe = f"<subscribe xmlns='urn:xmpp:mucsub:0' nick='Tybalt'>{events}</subscribe>"
        step("creation of a room", lambda: juliet.enter(BALL, "Juliet"))
        step("subscription", lambda: verdict(tybalt.ask(f"type='set' to='{BALL}'", subscribe)))
        step("second occupant", lambda: romeo.enter(BALL, "Romeo"))
        step("third occupant", lambda: device.enter(BALL, "Sensor"))
        device.send(f"<presence to='{BALL}/Sensor' type='unavailable'/>")
        device.ask(f"type='get' to='{BALL}'", PING)
        juliet.write(BALL, "Welcome to the casino")
        juliet.write(BALL, "", "<subject>Plans</subject>")
        step("archive from outside",
             lambda: verdict(device.ask(f"type='set' to='{BALL}'", "<query xmlns='urn:xmpp:mam:2'/>")))
        # The operator edits a comment.
        with Path("rule.luau").open("a") as file:
            file.write("-- Ask the office before you change this.\n")
        self.server.must("reload")
        juliet.write(BALL, "After the reload")
        step("creation of a meeting", lambda: juliet.enter(MEETING, "Juliet"))
        step("occupant of the meeting", lambda: romeo.enter(MEETING, "Romeo"))
        for text in ["One", "Two"]:
            romeo.write(MEETING, text)


def play(session: Session, text: str) -> None:
    requests = start_backend(SERVICE_RESPONSE)
    story = Story(session, start(session, text), "claims" in text)
    story.accounts()
    if "juliet" in story.people:
        story.chats()
        story.rooms()

    def streams() -> dict[str, list[Any]]:
        messages = {f"messages for {name}": person.messages() for name, person in story.people.items()}
        # A service is asked again after a reload or a crash.
        return messages | {"requests": meaning.of_json(list(requests))}

    session.collect(streams)
