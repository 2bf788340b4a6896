"""Reduces what a server has returned to what a program can rely on, and finds where another server differs."""

import json
import re
from collections.abc import Iterator
from typing import Any
from xml.etree.ElementTree import Element

# The keys of values that the server chooses at random, or takes from the machine.
ARBITRARY_KEY = re.compile(r"(^|_)(id|ids|token|secret|next|link|url|uri|path|file|key|profile|optimised|ver)$")
# A name, an address, a keyword or a form's flag. Sentences may be reworded, and other digits are mostly times, sizes
# and versions.
WORD = re.compile(r"[A-Za-z@./:#_*{}-]*|[01]")
# The attributes that tell an element from its siblings.
IDENTITIES = ["var", "node", "jid", "category"]
ANY_NUMBER, ANY_STRING, ANYTHING = "<number>", "<string>", "<anything>"


def of_json(value: Any, key: str = "") -> Any:
    """Keeps the structure, the flags and the words of a value, and of all else the type."""
    match value:
        case _ if key == "commit":
            return ANYTHING
        case dict():
            return {name: of_json(field, name) for name, field in value.items()}
        case list():
            items = {json.dumps(item, sort_keys=True): item for item in (of_json(item, key) for item in value)}
            return [items[text] for text in sorted(items)]
        case bool() | None:
            return value
        case str():
            return value if WORD.fullmatch(value) and not ARBITRARY_KEY.search(key) else ANY_STRING
        case _:
            return ANY_NUMBER


def name_of(element: Element) -> str:
    return element.tag.rpartition("}")[2]


def of_xml(element: Element) -> dict[str, Any]:
    """The attributes, the text and the children of an element. Of several children with one label, the last counts."""
    tree = {name: of_json(value, name) for name, value in element.attrib.items() if name not in ("label", "stamp")}
    if (text := (element.text or "").strip()) and name_of(element) not in ("text", "title", "instructions", "desc"):
        tree["#text"] = of_json(text, "id" if name_of(element) in ("first", "last") else "")
    for child in element:
        identities = ["code"] if name_of(child) == "status" else IDENTITIES
        identity = next((f" {child.get(name)}" for name in identities if name in child.attrib), "")
        tree[child.tag + identity] = of_xml(child)
    return tree


def common(one: Any, other: Any) -> Any:
    """What two recordings of the same program agree on."""
    if one == other:
        return one
    if isinstance(one, dict) and isinstance(other, dict):
        return {key: common(one[key], other[key]) for key in one if key in other}
    if isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        return [common(*pair) for pair in zip(one, other, strict=True)]
    return ANY_STRING if isinstance(one, str) and isinstance(other, str) else ANYTHING


def shown(value: Any) -> str:
    return json.dumps(value, sort_keys=True)[:400]


def agrees(recorded: Any, found: Any) -> bool:
    return not any(differences(recorded, found, ""))


def differences(recorded: Any, found: Any, path: str) -> Iterator[str]:
    """Says what `found` lacks or has changed. It may have further keys, and its lists further items."""
    if isinstance(recorded, dict) and isinstance(found, dict):
        for key, value in recorded.items():
            if key in found:
                yield from differences(value, found[key], f"{path} > {key}")
            else:
                yield f"{path}: lacks {key}"
    elif isinstance(recorded, list) and isinstance(found, list):
        for item in recorded:
            if not any(agrees(item, other) for other in found):
                closest = min((list(differences(item, other, path)) for other in found), key=len, default=[])
                yield from closest or [f"{path}: lacks {shown(item)}"]
    elif recorded != ANYTHING and not (recorded == ANY_STRING and isinstance(found, str) and found != ANY_NUMBER):
        if recorded != found or type(recorded) is not type(found):
            yield f"{path}: was {shown(recorded)}, is {shown(found)}"


def stream_differences(recorded: list[Any], found: list[Any], path: str) -> Iterator[str]:
    """Compares messages or events in any order. Here a further item is a difference: a program has to handle it."""
    remaining = list(found)
    for item in recorded:
        match = next((index for index, other in enumerate(remaining) if agrees(item, other)), None)
        if match is None:
            yield f"{path}: missing {shown(item)}"
        else:
            del remaining[match]
    yield from (f"{path}: further {shown(item)}" for item in remaining)
