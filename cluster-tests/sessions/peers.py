"""Plays generated sessions on ejabberd, on Prosody and on Stentor, and compares what each client gets for each stanza.

Stanzas are compared part by part. A part counts if both peers agree on it, and Stentor differs. Each such difference
needs a reason in differences.py.
"""

import argparse
import collections
import hashlib
import json
import re
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element

from differences import DIFFERENCES, Difference
from generator import Session, Step, generate
from player import Play, Tree, add, name_of, written
from setups import running

PEERS = ["ejabberd", "Prosody"]
# Sessions that are played at the same time.
CONCURRENCY = 8
STANZA_ERRORS = "{urn:ietf:params:xml:ns:xmpp-stanzas}"
# Texts for people, and the language of a stream.
IGNORED = {f"{STANZA_ERRORS}text", "@label", "@{http://www.w3.org/XML/1998/namespace}lang", "title", "instructions"}
# Only the sender of a presence or a subject has a use for its id.
STANZA_WITH_UNUSED_ID = re.compile(r"\S+ gets (presence:\w+|message:subject) from \S+( #\d+)?")
# The children that tell what a message is for.
PURPOSES = ["result", "sent", "received", "event", "subject", "x/{*}invite", "body"]
# Texts by which a stanza is known to change only one kind of data.
AREAS = ["ROOM", "NODES", "urn:xmpp:push:0", "pep ", "vcard-temp", "jabber:iq:private"]

# What the clients got for each step of a session.
Transcript = list[Tree]


def observe(play: Play, step_id: str) -> Tree:
    """The stanzas that have arrived since the last call."""
    observed: Tree = {}
    for client, stanza in play.take():
        # RFC 6120 8.1.2.1: a stanza without a sender comes from the account.
        tree = {"@from": client.partition("/")[0], **play.tree(stanza)}
        is_response = stanza.get("id") == step_id and stanza.get("type") in ("result", "error")
        add(observed, f"{client} gets {'response' if is_response else description(stanza, tree)}", tree)
    return observed


def description(stanza: Element, tree: Tree) -> str:
    kind = stanza.get("type", "normal")
    if name_of(stanza) == "message":
        kind = next((path.rpartition("}")[2] for path in PURPOSES if stanza.find(f"{{*}}{path}") is not None), "other")
    return f"{name_of(stanza)}:{kind} from {tree['@from']}"


def transcript(session: Session, members: list[Any], number: int) -> Transcript:
    """If a peer does not respond, its transcript ends early."""
    play, steps = Play(session, members, number), []
    try:
        for index, step in enumerate(steps_of(session)):
            play.send([step])
            play.settle([step])
            steps.append(observe(play, f"step{index + 1}"))
        play.close()
    except TimeoutError:
        if not play.is_peer:
            raise
    return steps


def steps_of(session: Session) -> list[Step]:
    return [step for turn in session.turns for step in turn]


def transcripts(setup: str, sessions: list[Session], recordings: Path | None) -> list[Transcript]:
    """Plays the sessions that have no recording yet."""
    keys = [hashlib.sha256(repr(session).encode()).hexdigest() for session in sessions]
    file = recordings and recordings / f"{setup}.json"
    known = json.loads(file.read_text()) if file and file.exists() else {}
    missing = [(key, session) for key, session in zip(keys, sessions, strict=True) if key not in known]
    if missing:
        with running(setup, len(missing)) as members, ThreadPoolExecutor(CONCURRENCY) as pool:
            played = pool.map(lambda number: transcript(missing[number][1], members, number), range(len(missing)))
            known |= {key: steps for (key, _), steps in zip(missing, played, strict=True)}
        if file:
            file.write_text(json.dumps(known))
    return [known[key] for key in keys]


def outcome(response: Any) -> str:
    """`result`, the condition of an error, or `nothing`."""
    if response is None or response["@type"] == "result":
        return written(response and "result")
    error = next(child for label, child in response.items() if label.startswith("error"))
    return next(label.removeprefix(STANZA_ERRORS) for label in error
                if label.startswith(STANZA_ERRORS) and label not in IGNORED)


def compare(path: str, first: Any, second: Any, ours: Any) -> Iterator[str]:
    """The outermost parts on which both peers agree, and in which Stentor differs."""
    if path.endswith("gets response"):
        outcomes = [outcome(response) for response in (first, second, ours)]
        if len(set(outcomes)) > 1:
            kinds = [kind if kind in ("result", "nothing") else "error" for kind in outcomes]
            # A peer that fails, as ejabberd can on a busy machine, has not judged the request.
            is_judged = "internal-server-error" not in outcomes[:2]
            if is_judged and (outcomes[0] == outcomes[1] or kinds[0] == kinds[1] != kinds[2]):
                yield f"{path}: peers {' or '.join(dict.fromkeys(outcomes[:2]))}, Stentor {outcomes[2]}"
            return
    if all(isinstance(part, dict) for part in (first, second, ours)):
        for label in first | second | ours:
            if label not in IGNORED and not (label == "@id" and STANZA_WITH_UNUSED_ID.fullmatch(path)):
                child_path = f"{path} / {label}" if path else label
                yield from compare(child_path, first.get(label), second.get(label), ours.get(label))
    elif isinstance(first, dict) and isinstance(second, dict):
        yield f"{path}: missing"
    elif first == second != ours:
        yield f"{path}: extra" if first is None else f"{path}: peers {written(first)}, Stentor {written(ours)}"


def from_senders_view(line: str, client: str) -> str:
    """Calls the sender's account SELF and the other one OTHER, and shortens what does not matter for a reason."""
    own = client.partition("/")[0]
    line = line.replace(client, "SELF/this")
    line = re.sub(r"\b(ANN|BOB)\b", lambda word: "SELF" if word[0] == own else "OTHER", line)
    line = re.sub(r"/(phone|laptop|desk)\b", "/client", line)
    line = re.sub(r"ROOM/\w+", "ROOM/nick", line)
    return re.sub(r"\b(text|step)\d+|\[(first|second|third)\]| #\d+", lambda found: found[1] or "", line)


def area(step: Step) -> str:
    """The data that a step can change. Contacts and presence affect all areas."""
    return next((name for name in AREAS if name in step.name + step.xml), "all")


def is_accepted(step: Step, observed: Tree) -> bool:
    return outcome(observed.get(f"{step.client} gets response")) == ("result" if step.is_request else "nothing")


def differences(session: Session, played: list[Transcript]) -> Iterator[tuple[int, list[Difference | str]]]:
    """For each step that can be compared: its number, its known differences, and a line for each other one. An area is
    left out once the servers have not accepted the same changes in it."""
    diverged_areas = set()
    earlier_xml = ""
    for number, (step, *observed) in enumerate(zip(steps_of(session), *played, strict=False), 1):
        possible = [known for known in DIFFERENCES if re.search(known.after, earlier_xml)]
        earlier_xml += step.xml
        if area(step) in diverged_areas:
            continue
        ours = written(observed[-1])
        found: list[Difference | str] = [known for known in possible if re.search(known.only_stentor_sends, ours)]
        if not found:
            lines = (f"{step.name}: {from_senders_view(line, step.client)}" for line in compare("", *observed))
            found = [next((known for known in possible if re.search(known.lines, line)), line) for line in lines]
        yield number, found
        if not step.is_read and len({is_accepted(step, tree) for tree in observed}) > 1:
            diverged_areas.add(area(step))
        if "all" in diverged_areas or any(isinstance(entry, Difference) and entry.is_lasting for entry in found):
            return


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sessions", type=int, default=2000)
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--recordings", type=Path, help="a folder in which the peers' results are kept for reuse")
    options = parser.parse_args()
    sessions = [generate(options.first_seed + number) for number in range(options.sessions)]
    played = [transcripts(peer, sessions, options.recordings) for peer in PEERS]
    played.append(transcripts("server", sessions, None))
    report(sessions, played)


def report(sessions: list[Session], played: list[list[Transcript]]) -> None:
    unexplained: dict[str, list[str]] = collections.defaultdict(list)
    seen, failed_seeds, compared_steps = set(), set(), 0
    for session, *of_session in zip(sessions, *played, strict=True):
        for number, found in differences(session, of_session):
            compared_steps += 1
            for entry in found:
                if isinstance(entry, Difference):
                    seen.add(entry)
                else:
                    unexplained[entry].append(f"seed {session.seed} step {number}")
                    failed_seeds.add(session.seed)
    for line, places in sorted(unexplained.items()):
        print(f"{line}  ({len(places)} times, first at {places[0]})")
    for difference in DIFFERENCES:
        if difference not in seen:
            print(f"not seen in these sessions: {difference.reason}")
    print(f"{compared_steps} of {sum(len(steps_of(session)) for session in sessions)} steps were compared")
    print(f"{len(sessions) - len(failed_seeds)} passed, {len(failed_seeds)} failed, 0 skipped")
    sys.exit(bool(failed_seeds))


if __name__ == "__main__":
    main()
