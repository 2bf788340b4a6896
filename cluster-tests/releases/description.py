"""Compares the OpenAPI file of the previous release with another one, by oasdiff."""

import copy
import json
import re
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import ADMIN_SETTINGS, Server
from samples import TOOLS
from session import HERE, Session

RECORDING = HERE / "openapi.json"
OASDIFF = TOOLS / "oasdiff/oasdiff"
EVENTS = "/events"
NEW_EVENT = re.compile(r" to the `events/items/?` response property `oneOf`")
# oasdiff's level for a change that it takes to be harmless.
INFO = 1


def play(session: Session) -> None:
    session.results["file"] = Server(session.program, ADMIN_SETTINGS).description().decode()


def released() -> Any:
    """The file of the previous release."""
    return json.loads(RECORDING.read_text())


def with_events_as_response(description: Any) -> Any:
    """To oasdiff, a webhook is a request, which may get new values. But a receiver reads it as it reads a response."""
    content = description["webhooks"]["events"]["post"]["requestBody"]["content"]
    events = {"post": {"responses": {"200": {"description": "Events", "content": content}}}}
    webhooks = copy.deepcopy(description["webhooks"])
    del webhooks["events"]["post"]["requestBody"]
    return description | {"paths": description["paths"] | {EVENTS: events}, "webhooks": webhooks}


def is_breaking(change: dict[str, Any]) -> bool:
    """Unlike oasdiff, this allows a new kind of event, and no removal from what a generated client has a name for."""
    if change.get("path") == EVENTS and NEW_EVENT.search(change["text"]):
        return False
    return change["level"] > INFO or bool(re.fullmatch(r"(api|response)-.*-removed", change["id"]))


def breaks(old: Any, new: Any) -> list[str]:
    """A line for each change that can break a program which was written for `old`."""
    with tempfile.TemporaryDirectory() as folder:
        files = [Path(folder, "old.json"), Path(folder, "new.json")]
        for file, description in zip(files, [old, new], strict=True):
            file.write_text(json.dumps(with_events_as_response(description)))
        flags = ["--format=json", "--allow-external-refs=false"]
        changes = subprocess.check_output([OASDIFF, "changelog", *flags, *files])
    return [f"{change.get('path', 'components')}: {change['text']} [{change['id']}]"
            for change in json.loads(changes) if is_breaking(change)]


def rename(schemas: dict[str, Any], old: str, new: str) -> None:
    text = json.dumps(schemas).replace(f'/{old}"', f'/{new}"')
    schemas.update(json.loads(text))
    schemas[new] = schemas.pop(old)


def add_event(schemas: dict[str, Any]) -> None:
    schemas["NewEvent"] = copy.deepcopy(schemas["TestEvent"])
    schemas["NewEvent"]["properties"]["type"]["enum"] = ["new.event"]
    events = schemas["WebhookRequest"]["properties"]["events"]["items"]
    events["oneOf"].append({"$ref": "#/components/schemas/NewEvent"})


# A change of the schemas, and a pattern for the line that must report it.
PLANTED_BREAKS: list[tuple[Callable[[dict[str, Any]], Any], str]] = [
    (lambda schemas: schemas["DisableCause"]["enum"].append("nullable"), "/user.show: .*`nullable` enum value"),
    (lambda schemas: schemas["Role"]["enum"].append("planted"), "/token.list: added the new `planted` enum value"),
    (lambda schemas: schemas["AccountEvent"]["properties"]["type"]["enum"].append("account.planted"),
     "^/events: added the new `account.planted` enum value"),
    (lambda schemas: schemas["ServerStatus"]["properties"].pop("hosts"), "/status: removed .* property `hosts`"),
    (lambda schemas: schemas["MessageEventData"]["properties"].pop("body"), "^/events: removed .* property .*/body`"),
    (lambda schemas: rename(schemas, "UploadStatus", "UploadSpace"), "removed the schema `UploadStatus`"),
]
PLANTED_ADDITIONS: list[Callable[[dict[str, Any]], Any]] = [
    add_event,
    lambda schemas: schemas["ServerStatus"]["properties"].update(planted={"type": "string"}),
]


def misjudged_plants(description: Any) -> list[str]:
    """Plants changes in a description, and names those that the comparison gets wrong."""

    def found(changes: list[Callable[[dict[str, Any]], Any]]) -> list[str]:
        changed = copy.deepcopy(description)
        for change in changes:
            change(changed["components"]["schemas"])
        return breaks(description, changed)

    lines = found([change for change, _ in PLANTED_BREAKS])
    missed = [pattern for _, pattern in PLANTED_BREAKS if not any(re.search(pattern, line) for line in lines)]
    return [f"a planted break was not found: {pattern}" for pattern in missed] + [
        f"a planted addition counts as a break: {line}" for line in found(PLANTED_ADDITIONS)]
