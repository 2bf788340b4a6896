"""Lists the operations, events, warnings and notices of a release, from its OpenAPI file and its Rust sources."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from session import Release

SOURCES = r"crates/(accounts|admin|entity-core|jobs|nodes|remote|rooms)/src/.*(?<!tests)\.rs"
# The code whose warnings go into the results of operations.
WARNING_SOURCES = r"crates/(admin/src/operations|entity-core|jobs/src/certificates/changes|jobs/src/people_plan)"
TESTS = re.compile(r"#\[cfg\(test\)\]\nmod \w+ \{")
LOCAL_OPERATION = re.compile(r'OperationMetadata::new\(\s*"([^"]+)"([^;]*local_only[^;]*);')
STRING = r'"(?:[^"\\]|\\.)*"'
COMMENT_OR_LITERAL = re.compile(rf"""//[^\n]*|'\\?"'|{STRING}""", re.DOTALL)
BUILDS_NOTICE = re.compile(r'ElementBuilder::new\("body"|\.(change_)?notice\(')
# The last of these before a string says what the string is for.
USE = re.compile(r"Error::\w+\(|Err\((?!\w+\))|limit_reached|print_warning|\.warning\(|\.expect\(|warn!|info!|warning")
# The name or the comment of a function that returns warnings.
RETURNS_WARNING = re.compile(r"fn (\w*warnings?|stays_disabled)\(|(Returns a|The) warning")
FUNCTION = re.compile(r"^(?: *(?:///|#\[).*\n)* *(?:pub\S* (?:\S+\) )?)?(?:async )?fn (\w+)", re.MULTILINE)
PRINTING_FUNCTIONS = ["format_output", "lines", "run_cli"]
WORDS_MIN = 4


@dataclass(frozen=True)
class Sentence:
    """A string of several words, and the name and the source of its function."""

    text: str
    function: str
    body: str
    is_warning: bool

    def pattern(self) -> str:
        """Matches each text that `format!` makes of it."""
        return ".*".join(map(re.escape, re.split(r"\{[^}]*\}", self.text)))


def sources(release: Release) -> dict[str, str]:
    """The text of each file, without its tests."""
    return {name: TESTS.split(text)[0] for name, text in release.read_all(SOURCES).items()}


def sentences(source: str) -> Iterator[Sentence]:
    """The sentences that are neither errors nor for the log."""
    code = COMMENT_OR_LITERAL.sub(lambda match: " " * len(match[0]), source)
    functions = [(match.start(), match[1]) for match in FUNCTION.finditer(source)]
    for match in COMMENT_OR_LITERAL.finditer(source):
        text = re.sub(r"\\\n\s*", "", match[0][1:-1]).replace('\\"', '"').replace("\\n", "\n")
        if not match[0].startswith('"') or len(text.split()) < WORDS_MIN:
            continue
        start, name = max((one for one in functions if one[0] < match.start()), default=(0, ""))
        end = min((one for one, _ in functions if one > match.start()), default=len(code))
        statement = code[start:match.start()].rpartition(";")[2]
        uses = USE.findall(statement)
        if not uses or uses[-1] == "warning":
            head = source[start:end].partition("{\n")[0]
            yield Sentence(text, name, code[start:end], bool(uses or RETURNS_WARNING.search(head)))


def local_operations(files: dict[str, str]) -> dict[str, str]:
    """Each operation that the API lacks, and a pattern for its command."""
    found = {}
    for name, rest in LOCAL_OPERATION.findall("".join(files.values())):
        command = re.search(r'part_of\("(.*?)"', rest)
        found[name] = rf"^{command[1] if command else name.replace('.', ' ')}( |$)"
    return found


def warnings(files: dict[str, str]) -> dict[str, str]:
    """The text and the pattern of each warning: a sentence whose statement or function calls it so."""
    found = {}
    for name, source in files.items():
        if re.match(WARNING_SOURCES, name) and "warning" in source:
            for one in sentences(source):
                if one.is_warning and one.function not in PRINTING_FUNCTIONS:
                    found[one.text] = one.pattern()
    return found


def notices(files: dict[str, str]) -> dict[str, str]:
    """The text and the pattern of each notice: the sentences of the files that give a message a body.

    One function sends the notices of all limits, and only their text differs. So they count as one.
    """
    found, limits = {}, []
    for source in files.values():
        builds_notice = BUILDS_NOTICE.search(source)
        if not builds_notice and "notify_limit(" not in source:
            continue
        for one in sentences(source):
            if "notify_limit(" in one.body:
                limits.append(one.pattern())
            elif builds_notice and "." in one.text:
                found[one.text] = one.pattern()
    return found | {"a limit was reached": "|".join(limits)}


def of(release: Release, description: Any) -> dict[str, dict[str, str]]:
    """For each kind, the name of each item, and a pattern for the text that a session meets."""

    def exactly(names: Iterable[str]) -> dict[str, str]:
        return {name: f"^{re.escape(name)}$" for name in names}

    files, schemas = sources(release), description["components"]["schemas"]
    events = (schemas[one["$ref"].rpartition("/")[2]]["properties"]["type"]["enum"]
              for one in schemas["WebhookRequest"]["properties"]["events"]["items"]["oneOf"])
    return {
        "operation": exactly(path.removeprefix("/api/v1/") for path in description["paths"]),
        "command": local_operations(files),
        "event": exactly(kind for kinds in events for kind in kinds),
        "alert": exactly(re.findall(r'\(Self::\w+, "([^"]+)", "', files["crates/jobs/src/health.rs"])),
        "warning": warnings(files),
        "notice": notices(files),
    }
