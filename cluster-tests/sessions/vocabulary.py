"""The inputs of operations in generated sequences. A field gets its value by its format, its name or its type."""

import random
from collections.abc import Iterator
from typing import Any

DOMAIN, PASSWORD, NODE = "example.org", "pencil-8f3a1c", "news"
PEOPLE = ["ann", "bob", "eve"]
GROUPS = [f"team@{DOMAIN}", f"club@{DOMAIN}"]
ROOMS = [f"desk@rooms.{DOMAIN}", f"team@rooms.{DOMAIN}"]
PUSH_APP = "android"
# Paging, secrets and other domains would only make calls fail.
OMITTED = {"after", "before", "since", "host", "domain", "picture", "p256dh", "auth", "settings", "options", "xml",
           "roomsecret", "passwordprotectedroom", "pubsub", "lang", "apply", "key", "about", "by", "operation", "id"}
# Optional fields without which a call does little.
USUAL = {"password", "members", "group", "resource", "name", "text"}
# The number of other optional fields in a call, on average.
OPTIONS_PER_CALL = 0.8
# For an operation that takes an id: the calls that return one, and the key in their input or entry for each field.
SOURCES: dict[str, list[tuple[str, dict[str, str]]]] = {
    "chat.read": [("chat.list", {"jid": "jid", "with": "with", "id": "last_id"}),
                  ("chat.messages", {"jid": "jid", "with": "with", "id": "archive_id"})],
    "chat.delete-message": [("chat.messages archive.export", {"jid": "jid", "id": "archive_id"}),
                            ("chat.list", {"jid": "jid", "id": "last_id"})],
    "client.remove": [("push.register client.list", {"jid": "jid", "id": "id"})],
    "invitation.revoke": [("invitation.list", {"id": "id"})],
    "report.dismiss": [("report.list", {"id": "id"})],
    "report.show": [("report.list", {"id": "id"})],
    "room.message": [("room.post room.history", {"room": "room", "id": "id"}),
                     ("chat.list", {"room": "with", "id": "last_id"})],
    "room.retract": [("room.post room.history", {"room": "room", "id": "id"})],
    "sheet.import": [("sheet.import", {"file": "file", "apply": "code"})],
}


def input_schema(description: Any, operation: str) -> Any:
    body = description["paths"][f"/api/v1/{operation}"]["post"].get("requestBody")
    return body["content"]["application/json"]["schema"] if body else {}


class Vocabulary:
    def __init__(self, chance: random.Random, numbers: Iterator[int], description: Any, has_passwords: bool) -> None:
        self.chance, self.numbers, self.description, self.has_passwords = chance, numbers, description, has_passwords
        # The accounts in the call that is being written.
        self.named: list[str] = []

    def has(self, operation: str) -> bool:
        return f"/api/v1/{operation}" in self.description["paths"]

    def favouring_first(self, choices: list[str]) -> str:
        return self.chance.choices(choices, [5, 3, 1][:len(choices)])[0]

    def person(self) -> str:
        return self.favouring_first(PEOPLE)

    def account(self) -> str:
        """Most calls name nobody twice."""
        others = [person for person in PEOPLE if person not in self.named]
        self.named.append(self.favouring_first(others) if others and self.chance.random() < 0.9 else self.person())
        return f"{self.named[-1]}@{DOMAIN}"

    def room(self) -> str:
        return self.chance.choices(ROOMS, [5, 1])[0]

    def text(self) -> str:
        return f"text{next(self.numbers)}"

    def table(self, operation: str) -> str:
        people = self.chance.sample([*PEOPLE, "max"], 2)
        if operation == "user.bulk":
            return "jid,password\n" + "".join(f"{person}@{DOMAIN},{PASSWORD}\n" for person in people)
        rows = (f"{person},{self.text()},{self.chance.choice(['', 'team', 'club'])},{PASSWORD}\n" for person in people)
        return "Username,Name,Groups,Password\n" + "".join(rows)

    def string(self, operation: str, name: str, kind: str | None) -> str:
        pick = self.chance.choice
        by_format = {
            "account": self.account, "session": self.account, "room": self.room, "password": lambda: PASSWORD,
            "group": lambda: self.favouring_first(GROUPS), "file": lambda: self.table(operation),
            "member": lambda: self.account() + pick(["", "", "=Nick", f"={self.text()}"]),
            "address": lambda: self.room() if name == "with" and self.chance.random() < 0.4 else self.account(),
        }
        by_name = {
            "app": lambda: PUSH_APP, "device": lambda: pick(["token1", "token2"]), "node": lambda: NODE,
            "resource": lambda: pick(["phone", "phone", "desk"]), "idempotency_key": lambda: pick(["key1", "key2"]),
            "username": self.person, "prefix": self.person, "search": self.person, "jid": self.account,
            "nickname": lambda: pick(["Nick", "Shop"]),
        }
        if name == "text" and operation.endswith(".search"):
            return pick(["text", "ann", "team"])
        if name == "xml" and operation == "stanza.send":
            return f"<message to='{self.account()}' type='chat'><body>{self.text()}</body></message>"
        if name == "xml":
            return f"<entry xmlns='urn:example:entries'>{self.text()}</entry>"
        return by_format.get(kind or "", by_name.get(name, self.text))()

    def value(self, operation: str, name: str, schema: Any) -> Any:
        if "$ref" in schema:
            return self.value(operation, name, self.description["components"]["schemas"][schema["$ref"].split("/")[-1]])
        if choices := schema.get("anyOf") or schema.get("oneOf"):
            chosen = self.chance.choice([one for one in choices if one.get("type") != "null"])
            return self.value(operation, name, chosen)
        if choices := schema.get("enum") or ("const" in schema and [schema["const"]]):
            return self.chance.choice([one for one in choices if one is not None])
        match schema["type"] if isinstance(schema["type"], str) else schema["type"][0]:
            case "array":
                items = (self.value(operation, name, schema["items"]) for _ in range(self.chance.choice([1, 1, 2])))
                return list(dict.fromkeys(items))
            case "boolean":
                return self.chance.random() < 0.75
            case "integer":
                return self.chance.choice([1, 2, 20, 20])
            case _:
                return self.string(operation, name, schema.get("format"))

    def schema(self, operation: str) -> Any:
        return input_schema(self.description, operation) if self.has(operation) else {}

    def required(self, operation: str) -> list[str]:
        return list(self.schema(operation).get("required", []))

    def fields(self, operation: str) -> dict[str, Any]:
        """The required fields in their order, and some others."""
        schema, names = self.schema(operation), self.required(operation)
        omitted = {*names, *OMITTED, *([] if self.has_passwords else ["password"])}
        optional = [name for name in schema.get("properties", {}) if name not in omitted]
        for name in optional:
            if self.chance.random() < (0.85 if name in USUAL else min(0.3, OPTIONS_PER_CALL / len(optional))):
                names.append(name)
        self.named = []
        return {name: self.value(operation, name, schema["properties"][name]) for name in names}

    def source(self, operation: str) -> dict[str, Any] | None:
        """Chooses one of the last few entries that other calls have returned, counted from the end."""
        if operation not in SOURCES or self.chance.random() < 0.15:
            return None
        operations, keys = self.chance.choice(SOURCES[operation])
        return {"operations": operations.split(), "index": self.chance.choice([0, 0, 1, 1, 2, 3]), "keys": keys}
