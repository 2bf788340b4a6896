"""Checks that pipelined equals sequential (RFC 6120 10.1).

Each session is played twice, with different accounts. One play waits for the result of each stanza. The other sends
each turn in one write. The responses must be equal, including those that read the final state, and so must the messages
that each client gets from each sender, and the presence that it has of each in the end. Bob is a client of the server,
a user of one of its components, or a client of a second server.
"""

import argparse
import collections
import dataclasses
import itertools
import queue
import re
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from xml.etree.ElementTree import Element

from generator import CLIENTS, STANDARD_SUBJECTS, Session, Step, generate
from player import Play, Tree, add, name_of, written
from setups import COMPONENTS, running

# Sessions that are played at the same time.
CONCURRENCY = 8
# For messages that are still on their way when the last response has arrived. It only catches a loss.
DEADLINE_SECONDS = 30
# The steps with a message to an account that the sender's account does not keep until it is confirmed.
UNSTORED_MESSAGES = {"headline", "typing", "unstored chat"}
# The subjects for a Bob whose account is not at the server.
REMOTE_SUBJECTS = ["presence", "vcard", "pep", "pubsub", "pubsub", "room", "room", "subscribers"]


def play_sequentially(play: Play) -> None:
    for turn in play.session.turns:
        for step in turn:
            play.send([step])
            if not step.is_request:
                play.barrier([step.client], [step])
        play.settle(turn)


def play_pipelined(play: Play) -> None:
    for turn in play.session.turns:
        play.send(turn)
        play.settle(turn)


def leave_out_errors(page: Element, errors: int) -> None:
    """Describes a page of an archive as if its errors had not been archived."""
    count = page.find("{*}count")
    if count is not None and count.text:
        count.text = str(int(count.text) - errors)
        if count.text == "0":
            page[:] = [count]


def unstored_before_block(session: Session) -> set[str]:
    """The ids of the unstored messages after which their sender blocks the recipient in the same turn."""
    ids = set()
    numbers = itertools.count(1)
    for turn in session.turns:
        for index, step in enumerate(turn):
            number = next(numbers)
            recipient = "BOB" if step.client.startswith("ANN") else "ANN"
            blocks = (later.xml for later in turn[index:] if later.name in ("block", "block twice"))
            if step.name in UNSTORED_MESSAGES and any(f"jid='{recipient}'" in block for block in blocks):
                ids.add(f"step{number}")
    return ids


def record_presence(play: Play, client: str, presence: Element, results: Tree) -> None:
    """Keeps what the client shows of the sender. Presence may be repeated, so only the last counts."""
    sender = play.plain(presence.get("from", ""))
    steps = itertools.chain.from_iterable(play.session.turns)
    if not sender.startswith("ROOM") and any((step.client, step.name) == (client, "unavailable") for step in steps):
        # The response to a probe can arrive before or after the client has become unavailable.
        return
    if presence.get("type") == "unavailable":
        # From a bare address, it says that no resource is available (RFC 6121 4.3.2).
        for gone in [sender, *(other for other in CLIENTS if other.startswith(f"{sender}/"))]:
            results.pop(f"presence of {gone} at {client}", None)
    elif presence.get("type") is None:
        shown = [presence.find(path) for path in ["{*}show", "{*}status", "{*}priority", "{*}x/{*}item"]]
        label = f"presence of {sender} at {client}"
        results[label] = {name_of(element): play.tree(element) for element in shown if element is not None}


def record(play: Play, results: Tree) -> None:
    """Adds the responses, the messages and the presence that have arrived."""
    archived_errors: collections.Counter[str | None] = collections.Counter()
    racy_ids = unstored_before_block(play.session)
    for client, stanza in play.take():
        if name_of(stanza) == "presence":
            record_presence(play, client, stanza, results)
        if name_of(stanza) != "message" and stanza.get("type") not in ("result", "error"):
            continue
        page_entry = stanza.find("{urn:xmpp:mam:2}result")
        if (page := stanza.find("{urn:xmpp:mam:2}fin/{*}set")) is not None:
            leave_out_errors(page, archived_errors[stanza.get("id")])
        request_id = stanza.get("id")
        if stanza.get("type") == "error":
            error = next(stanza.iterfind("{urn:xmpp:carbons:2}received/{*}forwarded/{*}message"), stanza)
            # Errors of different recipients come in any order, and so do their copies.
            request_id = error.get("id")
            # The recipient's refusal is blocked like its other stanzas, if it arrives after the block (XEP-0191 3.3).
            if request_id in racy_ids and error.find("{*}error/{*}service-unavailable") is not None:
                continue
            # Whether an error is archived depends on the account's settings when it arrives.
            error[:] = [child for child in error if child.tag != "{urn:xmpp:sid:0}stanza-id"]
        if stanza.find("{*}event/{*}items[@node='urn:xmpp:mucsub:nodes:messages']") is not None:
            # A subscriber gets a message live, or a moment later from the room's log.
            stanza[:] = [child for child in stanza if name_of(child) != "delay"]
        if client.startswith("BOB") and (home := play.names["BOB"].partition("@")[2]) != play.names["DOMAIN"]:
            # A remote Bob sends no initial presence. In his first seconds, his server waits for it if a message to his
            # bare address is stored, and then marks the later ones as delayed.
            stanza[:] = [child for child in stanza if (name_of(child), child.get("from")) != ("delay", home)]
        tree = play.tree(stanza)
        if stanza.get("type") in ("result", "error"):
            label = f"{request_id}: response to {client}"
        elif page_entry is not None and page_entry.find(".//{*}error") is not None:
            # An error comes from the recipient, so later messages of the sender may be archived before it.
            archived_errors[page_entry.get("queryid")] += 1
            continue
        elif "presence" in play.session.subjects and stanza.find("{*}event") is not None:
            # A notification comes from the node, and may arrive after its recipient has changed its priority.
            continue
        elif page_entry is not None:
            # A message from a room or a node takes another path than the next direct one of the client that caused it.
            senders = (play.plain(message.get("from", "")).partition("/")[0]
                       for message in page_entry.iterfind("{*}forwarded/{*}message"))
            origin = next((f" from {sender}" for sender in senders if sender in ("ROOM", "NODES")), "")
            label = f"{page_entry.get('queryid')}: archived message{origin}"
        else:
            label = f"message from {play.plain(stanza.get('from', '').partition('/')[0])} to {client}"
        add(results, label, tree)


def differences(session: Session, members: list[Any], number: int, components: list[str]) -> list[str]:
    """Plays a session in both ways, and describes where the results differ."""
    plays = [Play(session, members, 2 * number + index, component) for index, component in enumerate(components)]
    play_sequentially(plays[0])
    play_pipelined(plays[1])
    sequential: Tree = {}
    pipelined: Tree = {}
    deadline = time.monotonic() + DEADLINE_SECONDS
    while True:
        record(plays[0], sequential)
        record(plays[1], pipelined)
        if sequential == pipelined or time.monotonic() > deadline:
            break
        time.sleep(0.1)
        for play in plays:
            play.barrier(CLIENTS, [])
    for play in plays:
        play.close()
    return list(compare(" ", sequential, pipelined))


def compare(path: str, sequential: Any, pipelined: Any) -> Iterator[str]:
    """The innermost parts that differ."""
    if isinstance(sequential, dict) and isinstance(pipelined, dict):
        for label in sequential | pipelined:
            yield from compare(f"{path} / {label}", sequential.get(label), pipelined.get(label))
    elif sequential != pipelined:
        yield f"{path}: sequential {written(sequential)}, pipelined {written(pipelined)}"


def without_racy_steps(session: Session) -> Session:
    """If messages can be refused, the last page of an archive depends on when their errors arrive."""
    if "blocking" not in session.subjects:
        return session
    turns = [[step for step in turn if step.name != "archive last page"] for turn in session.turns]
    return dataclasses.replace(session, turns=[turn for turn in turns if turn])


def with_remote_bob(session: Session) -> Session:
    """Leaves out the requests to Bob's account, and his own stanzas that do not reach the server."""
    def is_for_server(step: Step) -> bool:
        recipient = re.match(r"<[^>]* to='([A-Z]+)", step.xml)
        if step.client.startswith("BOB"):
            return recipient is not None and recipient[1] != "BOB"
        return not (step.is_request and recipient and recipient[1] == "BOB")

    turns = [list(filter(is_for_server, turn)) for turn in session.turns]
    return dataclasses.replace(session, turns=[turn for turn in turns if turn])


def describe(session: Session) -> str:
    numbers = iter(range(1, sys.maxsize))
    return "\n".join(f"  {turn[0].client}: " + ", ".join(f"{next(numbers)} {step.name}" for step in turn)
                     for turn in session.turns)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("setup", choices=["server", "cluster", "script", "components", "pair"])
    parser.add_argument("--component", action="store_true", help="Bob is a user of a component of the cluster")
    parser.add_argument("--sessions", type=int, default=100)
    parser.add_argument("--first-seed", type=int, default=0)
    options = parser.parse_args()
    has_component = options.component or options.setup == "components"
    subjects = [*STANDARD_SUBJECTS, "subscribers", *(["script", "archive"] if options.setup == "script" else [])]
    seeds = range(options.first_seed, options.first_seed + options.sessions)
    if has_component or options.setup == "pair":
        sessions = [with_remote_bob(generate(seed, REMOTE_SUBJECTS)) for seed in seeds]
    else:
        sessions = [without_racy_steps(generate(seed, subjects)) for seed in seeds]
    free_components: queue.SimpleQueue[list[str]] = queue.SimpleQueue()
    for index in range(CONCURRENCY):
        free_components.put(COMPONENTS[2 * index:2 * index + 2] if has_component else ["", ""])

    def play_both(number: int) -> list[str]:
        components = free_components.get()
        try:
            return differences(sessions[number], members, number, components)
        finally:
            free_components.put(components)

    failed = 0
    with (running(options.setup, 2 * len(sessions), is_finished=False) as members,
          ThreadPoolExecutor(CONCURRENCY) as pool):
        # Odd seeds are played at the previous format level, and even ones after the upgrade is finished.
        for parity in [1, 0]:
            if parity == 0:
                members[0].finish_upgrade()
            numbers = [number for number, seed in enumerate(seeds) if seed % 2 == parity]
            results = pool.map(play_both, numbers)
            for number, found in zip(numbers, results, strict=True):
                if found:
                    failed += 1
                    print(f"seed {seeds[number]}:", describe(sessions[number]), *found[:3], sep="\n", flush=True)
    print(f"{len(sessions) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
