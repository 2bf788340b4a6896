"""Plays a generated sequence on one server, and returns what each step has caused."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import backends
import observations
from clock import ClockedServer, wait_until_idle
from description import released
from device import Device
from harness import BACKEND_URL, DOMAIN, start_backend, write_secret
from meaning import name_of
from session import HERE, Release

# isort: split
from vocabulary import PUSH_APP, input_schema

Step = dict[str, Any]
# A step begins at a multiple of this. It divides no round delay, so few timers are due close to the end of a step.
STEP_MILLISECONDS = 370
# A timer that another one sets has to fire within a wait too.
WAIT_STRIDE = 11
# Each sequence has these, so that no limit depends on the speed of the machine.
SETTINGS = {
    "ADMIN__LISTEN": '["127.0.0.1:5281"]', "ADMIN__UNDO_DELETE_DAYS": "30", "ADMIN__REQUESTS_PER_SECOND_MAX": "10000",
    "LISTEN__C2S_TLS": '["127.0.0.1:5223"]', "HTTP__LISTEN": '["127.0.0.1:5280"]',
}
PUSH_SETTINGS = f"""
[[push_app]]
name = "{PUSH_APP}"
service = "fcm"
key_file = "fcm.json"
url = "{BACKEND_URL}"
content = true
"""
WEBHOOK_SETTINGS = """
[[webhook]]
name = "backend"
url = "{url}"
secret_file = "webhook.secret"
events = {events}
text = true
written_for = "{version}"
"""
SCRIPT_SETTINGS = f"""
[[script]]
name = "observer"
file = "observer.luau"
services = {{ backend = "{BACKEND_URL}" }}
"""
# It allows everything, and shows the backend what each hook was given. So it stands for each script of its release.
OBSERVER = """
local function report(hook, it, stanza)
    ask("backend", {
        hook = hook, account = it.account, groups = it.groups, is_contact = it.is_contact, sender = it.sender,
        room = it.room, person = it.person, nickname = it.nickname, affiliation = it.affiliation, role = it.role,
        occupants = it.occupants, is_entering = it.is_entering,
        stanza = stanza and { from = stanza.from, to = stanza.to, type = stanza.type, body = stanza.body },
    })
end
function login(it) report("login", it) end
function sent(stanza, it) report("sent", it, stanza) end
function contact_request(stanza, it) report("contact_request", it, stanza) end
function received(stanza, it) report("received", it, stanza) end
function room_enter(it) report("room_enter", it) end
function room_message(stanza, it) report("room_message", it, stanza) end
"""
# The flags whose names differ from those of their fields.
FLAGS = {"members": "member", "owners": "owner", "admins": "admin", "groups": "group", "publishers": "publisher",
         "subscribers": "subscriber", "host": "domain"}
# The commands whose words differ from the names of their operations.
COMMANDS = {"admin.grant": "admin add", "admin.revoke": "admin remove", "client.list": "device list",
            "client.remove": "device remove", "domain.add": "domain create", "domain.remove": "domain delete",
            "invitation.revoke": "invitation delete", "invite": "invitation create", "room.config": "room change",
            "room.destroy": "room delete", "room.set-defaults": "room change-defaults", "token.revoke": "token delete",
            "user.add": "user create", "user.remove": "user delete"}
# The fields that are arguments, where these are not the required ones.
ARGUMENTS = {"group.create": ["group", "members"], "welcome.change": ["text"], "report.dismiss": ["id"],
             "user.passwd": ["jid"], "room.create": ["room"], "admin.grant": ["jid"], "group.move-all": [],
             "node.delete": ["jid", "node"], "invite": ["contact"]}


def app_settings(release: Release) -> str:
    """The file of `init --for app`. For a release without that command, today's file without the later settings."""
    if release.files("config/app.toml"):
        text = release.read("config/app.toml")
    else:
        text = (HERE / "../../config/app.toml").read_text()
        text = re.sub(r"(?m)^(direct_chats|upload.keep_after_deletion) =.*", "", text)
    return text.replace("localhost", DOMAIN)


class SequenceServer(ClockedServer):
    """Its configuration is one that an operator has made with the release."""

    def __init__(self, job: dict[str, Any], release: Release) -> None:
        self.release, self.backup, keys = release, job.get("backup"), job["keys"]
        self.has_tokens, self.has_script = job["sequence"]["is_for_app"], job["sequence"]["has_script"]
        write_secret("web-push.key", keys["EC"])
        write_secret("fcm.json", json.dumps({"project_id": "test", "client_email": f"push@{DOMAIN}",
                                             "token_uri": BACKEND_URL, "private_key": keys["RSA"]}))
        Path("observer.luau").write_text(f'written_for = "{release.version()}"{OBSERVER}')
        os.environ.update({f"STENTOR__{name}": value for name, value in SETTINGS.items()})
        super().__init__(job["program"])

    def configure(self, _settings: str) -> None:
        if self.has_tokens:
            text = app_settings(self.release)
        else:
            events = json.dumps(backends.event_types(self.release))
            text = Path("stentor.toml").read_text()
            text += WEBHOOK_SETTINGS.format(url=BACKEND_URL, events=events, version=self.release.version())
        Path("stentor.toml").write_text(text + PUSH_SETTINGS + (SCRIPT_SETTINGS if self.has_script else ""))
        if self.backup:
            self.must(f"restore {self.backup}")


def new_keys() -> dict[str, str]:
    """The keys of the push apps. They take long to make, so all plays share them."""
    options = {"RSA": "rsa_keygen_bits:2048", "EC": "ec_paramgen_curve:P-256"}
    command = ["openssl", "genpkey", "-quiet", "-algorithm"]
    return {kind: subprocess.check_output([*command, kind, "-pkeyopt", option], text=True)
            for kind, option in options.items()}


def command_line(operation: str, fields: dict[str, Any], description: Any) -> str:
    """The required fields are the arguments, in their order. A room's settings are written as NAME=VALUE."""
    schema, room_settings = input_schema(description, operation), input_schema(description, "room.config")["properties"]
    unpaged = operation.removesuffix(".page")
    words = COMMANDS.get(unpaged, unpaged.replace(".", " ")).split()
    arguments = ARGUMENTS.get(operation, schema.get("required", []))
    for name in sorted(fields, key=lambda name: arguments.index(name) if name in arguments else len(arguments)):
        values = fields[name] if isinstance(fields[name], list) else [fields[name]]
        flag = "--" + FLAGS.get(name, name).replace("_", "-")
        if name == "file":
            Path("table.csv").write_text(fields[name])
            words.append("table.csv")
        elif name in arguments:
            words += values
        elif name in room_settings and "settings" in schema["properties"]:
            words.append(f"{name}={','.join(str(int(one) if isinstance(one, bool) else one) for one in values)}")
        elif isinstance(fields[name], bool):
            words += [flag] * fields[name]
        else:
            words += [f"{flag}={value}" for value in values]
    return shlex.join(["--json", *words])


class Player:
    def __init__(self, job: dict[str, Any]) -> None:
        self.job, release = job, Release(job["commit"])
        self.requests = start_backend('{"access_token": "token", "expires_in": 3600}')
        self.server = SequenceServer(job, release)
        self.description = released()
        self.devices: dict[str, Device] = {}
        # The input of each call so far, with each entry of its result.
        self.entries: list[tuple[str, dict[str, Any]]] = []
        self.event_ids: set[str] = set()
        self.received: dict[str, list[Any]] = {}
        self.server.finish(lambda: self.server.respond("whoami", {}))

    def play(self) -> list[dict[str, Any]]:
        self.end_step()
        return [self.play_step(step) for step in self.job["sequence"]["steps"]]

    def play_step(self, step: Step) -> dict[str, Any]:
        self.received = {}
        self.requests.clear()
        result = self.perform(step)
        self.settle()
        self.end_step()
        return self.observed(result)

    def end_step(self) -> None:
        if rest := -self.server.milliseconds % STEP_MILLISECONDS:
            self.server.advance(rest)
            self.settle()

    def settle(self) -> None:
        """Lets the devices read and respond, until nothing more comes. The server has to be idle."""
        while arrived := {name: elements for name, device in self.devices.items() if (elements := device.take())}:
            for name, elements in arrived.items():
                self.received.setdefault(name, []).extend(one for one in elements if name_of(one) not in ("r", "a"))
            wait_until_idle()

    def perform(self, step: Step) -> Any:
        result = None
        if "operation" in step:
            result = self.call(step)
        elif "device" in step:
            self.use_device(step)
        elif "wait" in step:
            for _ in range(-(-step["wait"] * 1000 // (WAIT_STRIDE * STEP_MILLISECONDS))):
                self.server.advance(WAIT_STRIDE * STEP_MILLISECONDS)
                self.settle()
        else:
            self.restart(step["restart"])
        self.settle()
        self.server.advance(STEP_MILLISECONDS // 10)
        return result

    def use_device(self, step: Step) -> None:
        """A device that has something to send comes back first."""
        device = self.devices.setdefault(step["device"], Device(self.server, step["device"]))
        if step["action"] == "send" and not device.is_connected:
            self.server.finish(device.resume)
            self.settle()
        self.server.finish(lambda: device.act(step))

    def restart(self, name: str) -> None:
        """The first restart may also be an upgrade."""
        self.server.process.send_signal(signal.Signals[name])
        wait_until_idle()
        while self.server.process.poll() is None:
            self.settle()
            self.server.advance(STEP_MILLISECONDS)
        upgrade = self.job.pop("upgrade", None)
        if upgrade:
            self.server.program = upgrade["program"]
        self.server.start()
        if upgrade and upgrade["is_finished"]:
            self.server.finish(lambda: self.server.must("cluster upgrade finish"))

    def call(self, step: Step) -> dict[str, Any]:
        operation, fields = step["operation"], step["fields"] | self.sourced_fields(step.get("source"))
        if step.get("is_command"):
            line = command_line(operation, fields, self.description)
            done = self.server.finish(lambda: self.server.run(line))
            errors = [json.loads(one) for one in done.stderr.splitlines() if one.startswith('{"error"')]
            return {"exit code": done.returncode, "output": json_values(done.stdout), "errors": errors}
        status, body = self.server.finish(lambda: self.server.respond(operation, fields))
        if status == 200:
            entries = body if isinstance(body, list) else body.get("entries", [body])
            self.entries += [(operation, fields | entry) for entry in entries if isinstance(entry, dict)]
        return {"status": status, "body": body}

    def sourced_fields(self, source: dict[str, Any] | None) -> dict[str, Any]:
        if source is None:
            return {}
        keys = source["keys"]
        entries = [entry for operation, entry in reversed(self.entries)
                   if operation in source["operations"] and all(entry.get(key) is not None for key in keys.values())]
        return {field: entries[source["index"] % len(entries)][key] for field, key in keys.items()} if entries else {}

    def observed(self, result: Any) -> dict[str, Any]:
        """Each part is always there, so that something new in it is no new key."""
        events = {event["id"]: event for request in self.requests for event in request.get("events", [])}
        observed = observations.of_json({
            "result": result,
            "events": [event for name, event in events.items() if name not in self.event_ids],
            "hooks": [request for request in self.requests if "hook" in request],
            "pushes": [request["message"] for request in self.requests if "message" in request],
        })
        self.event_ids.update(events)
        for name in self.devices:
            elements = self.received.get(name, [])
            # One call can end several streams, in any order.
            if any(name_of(element) == "end" for element in elements):
                elements = [element for element in elements if name_of(element) != "presence"]
            observed[name] = list(map(observations.of_xml, elements))
        text = json.dumps(observed)
        for device in self.devices.values():
            for resource in device.resources:
                text = text.replace(resource, f"phone/{device.person}{device.kind[-1]}")
        return json.loads(text)


def json_values(text: str) -> list[Any]:
    """A command prints one value, or one in each line."""
    try:
        return [json.loads(text)]
    except ValueError:
        return [json.loads(line) for line in text.splitlines() if line.startswith("{")]


if __name__ == "__main__":
    print(json.dumps(Player(json.load(sys.stdin)).play()))
