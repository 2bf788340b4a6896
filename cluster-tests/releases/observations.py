"""What a step of a generated sequence has caused, without what is random, and how another program's result differs.

`meaning.py` keeps only the shape of a result. Here each number, name and item of a list counts.
"""

import json
import re
from collections.abc import Iterator
from typing import Any
from xml.etree.ElementTree import Element, ParseError, fromstring

from meaning import name_of

# The keys and attributes whose values the server chooses at random.
RANDOM_KEY = re.compile(r"(^|_|-)(id|ids|token|secret|next|link|url|uri|code|ver|"
                        r"previd|subid|password|peer|tag|created|by|expiration)$")
# The values of those that a sequence has chosen, or that mean something.
KNOWN_VALUE = re.compile(r"(step|text|token)\d+|first|second|third|roster|carbons|bind|0000000.*|/.*|"
                         r"[\w.@]*example\.org(/.*)?|\d{3}|")
# Hexadecimal digits, or an archive id.
RANDOM_DIGITS = re.compile(r"[0-9a-f]{16,}|(?<![\w-])(?=[\w-]*[A-Z])[\w-]{22}(?![\w-])")
# Times, and sizes that depend on them or on the length of an id.
TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:[\d.]+)?Z?")
MEASURED_KEY = re.compile(r"(^|_)(seconds|bytes|at|time|timestamp|since|age|expires|created|seen|until)$")
# Sentences may be reworded. Only the generated texts in them count.
SENTENCE, GENERATED_TEXT = re.compile(r"[^,<]*\w \w+ .*", re.DOTALL), re.compile(r"text\d+")
# A further child with another of these attributes is a new key, not a further item of a list.
IDENTITIES = {"field": "var", "feature": "var"}
# This list has each option as NAME=VALUE, so a further name is a new key too.
NODE_OPTIONS = re.compile(r" > node\.show > result > (body|output) > options$")
RANDOM = "<random>"


def of_text(text: str, key: str) -> Any:
    if text.startswith("<") and key in ("xml", "stanza"):
        try:
            return of_xml(fromstring(text))
        except ParseError:
            return text
    if RANDOM_KEY.search(key) and not KNOWN_VALUE.fullmatch(text):
        return RANDOM
    if key in ("error", "warnings"):
        return "<sentence>"
    if SENTENCE.fullmatch(text):
        return " ".join(["<sentence>", *GENERATED_TEXT.findall(text)])
    return RANDOM_DIGITS.sub(RANDOM, TIME.sub("<time>", text))


def of_json(value: Any, key: str = "") -> Any:
    match value:
        case dict():
            return {name: of_json(field, name) for name, field in value.items()}
        case list():
            return [of_json(item, key) for item in value]
        case str():
            return of_text(value, key)
        case int() | float() if not isinstance(value, bool) and MEASURED_KEY.search(key):
            return "<number>"
        case _:
            return value


def of_xml(element: Element) -> dict[str, Any]:
    """The name, the attributes and the text of an element, and a list for each kind of child."""
    name = name_of(element)
    tree: dict[str, Any] = {"<": name} | {f"@{key}": of_text(value, key) for key, value in element.attrib.items()}
    # This count of stanzas would only repeat each earlier difference.
    tree.pop("@h", None)
    if text := (element.text or "").strip():
        tree["#"] = of_text(text, "id" if name in ("first", "last", "challenge", "additional-data") else name)
    for child in element:
        label = name_of(child)
        if label in IDENTITIES:
            label += f" {child.get(IDENTITIES[label])}"
        elif not child.tag.startswith(element.tag.removesuffix(name)):
            label = child.tag
        tree.setdefault(label, []).append(of_xml(child))
    return tree


def shown(value: Any) -> str:
    return json.dumps(value, sort_keys=True, ensure_ascii=False)


def differences(old: Any, new: Any, path: str) -> Iterator[str]:
    """Says where `new` differs from `old`, except by a new key."""
    if old == new:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in new:
                yield from differences(value, new[key], f"{path} > {key}")
            else:
                yield f"{path}: lacks {key}: {shown(value)}"
    elif isinstance(old, list) and isinstance(new, list):
        if NODE_OPTIONS.search(path):
            names = {option.partition("=")[0] for option in old}
            new = [option for option in new if option.partition("=")[0] in names]
        yield from list_differences(old, new, path)
    else:
        yield f"{path}: was {shown(old)}, is {shown(new)}"


def kind_of(item: Any) -> Any:
    """Two items of one kind are reported as one that has changed."""
    if not isinstance(item, dict):
        return None
    if item.get("type") in ("device.online", "device.offline"):
        return [item["type"], item["data"]["account"], item["data"]["resource"].partition("/")[0]]
    return [item.get(key) for key in ("<", "@type", "@from", "@jid", "type", "hook", "jid", "with")]


def list_differences(old: list[Any], new: list[Any], path: str) -> Iterator[str]:
    """Compares the items in any order, since different entities send them. Only the order of `entries` counts."""
    missing, further, positions = [], dict(enumerate(new)), []
    for item in old:
        equal = (index for index, other in further.items() if other == item)
        extended = (index for index, other in further.items() if not any(differences(item, other, "")))
        match = next(equal, None)
        match = next(extended, None) if match is None else match
        if match is None:
            missing.append(item)
        else:
            del further[match]
            positions.append(match)
    # Sessions are sorted by their random resources.
    if path.endswith("entries") and "session.list" not in path and positions != sorted(positions):
        yield f"{path}: has another order"
    similar = [(at, index, list(differences(item, other, path))) for at, item in enumerate(missing)
               for index, other in further.items() if kind_of(item) == kind_of(other)]
    # The closest items are paired first, so that no item takes the partner of a later one.
    changed = {}
    for at, index, lines in sorted(similar, key=lambda pair: len(pair[2])):
        if at not in changed and index in further:
            changed[at] = lines
            del further[index]
    for at, item in enumerate(missing):
        yield from changed.get(at, [f"{path}: missing {shown(item)}"])
    yield from (f"{path}: further {shown(item)}" for item in further.values())
