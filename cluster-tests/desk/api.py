"""Calls the API through the client that is generated from its description, and sends each call twice."""

from importlib import import_module
from pathlib import Path

from stentor_client import AuthenticatedClient, models

CLIENT = AuthenticatedClient("http://127.0.0.1:5281", Path("api.token").read_text().strip())
ROOM_SETTINGS = {field.name for field in models.RoomValues.__attrs_attrs__} - {"additional_properties"}
# The names of the room settings that any call has set.
used_room_settings = set()


def call(operation, /, repeat=200, **fields):
    """Returns the first response. The repetition must have the status `repeat`, and must not send a message again."""
    words = operation.replace("-", ".").split(".")
    function = import_module(f"stentor_client.api.{words[0]}.{'_'.join(words)}").sync_detailed
    body_class = function.__annotations__["body"]
    body = getattr(body_class, "__args__", [body_class])[0].from_dict(fields)
    undescribed = set(fields) - set(body.to_dict()) | set(getattr(body, "additional_properties", []))
    assert not undescribed, f"the description of {operation} lacks {undescribed}"
    if operation.startswith("room."):
        used_room_settings.update(ROOM_SETTINGS & set(fields))

    first, second = [function(client=CLIENT, body=body) for _ in range(2)]
    assert first.status_code == 200, f"{operation}: {first.status_code} {first.content}"
    assert second.status_code == repeat, f"the repeated {operation}: {second.status_code} {second.content}"
    if "idempotency_key" in fields:
        assert (second.parsed.id, second.parsed.is_repeat) == (first.parsed.id, True), second.content
    return first.parsed


def entries(operation, /, **fields):
    """All entries of a list."""
    page = call(operation, **fields)
    return [*page.entries, *(entries(operation, **{**fields, "after": page.next_}) if page.has_more else [])]
