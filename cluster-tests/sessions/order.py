"""Checks that pipelined equals sequential (RFC 6120 10.1).

Each session is played twice, with different accounts. One play waits for the result of each stanza. The other sends
each turn in one write. The responses must be equal, including those that read the final state, and so must the messages
that each client gets from each sender.
"""

import argparse
import collections
import dataclasses
import itertools
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from xml.etree.ElementTree import Element

from generator import CLIENTS, STANDARD_SUBJECTS, Session, generate
from player import Play, Tree, add, name_of, written
from setups import running

# Sessions that are played at the same time.
CONCURRENCY = 8
# For messages that are still on their way when the last response has arrived. It only catches a loss.
DEADLINE_SECONDS = 30
# The steps with a message to an account that the sender's account does not keep until it is confirmed.
UNSTORED_MESSAGES = {"headline", "typing", "unstored chat"}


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


def record(play: Play, results: Tree) -> None:
    """Adds the responses and the messages that have arrived."""
    archived_errors: collections.Counter[str | None] = collections.Counter()
    racy_ids = unstored_before_block(play.session)
    for client, stanza in play.take():
        if name_of(stanza) != "message" and stanza.get("type") not in ("result", "error"):
            continue
        page_entry = stanza.find("{urn:xmpp:mam:2}result")
        if (page := stanza.find("{urn:xmpp:mam:2}fin/{*}set")) is not None:
            leave_out_errors(page, archived_errors[stanza.get("id")])
        if stanza.get("type") == "error":
            error = next(stanza.iterfind("{urn:xmpp:carbons:2}received/{*}forwarded/{*}message"), stanza)
            # The recipient's refusal is blocked like its other stanzas, if it arrives after the block (XEP-0191 3.3).
            if error.get("id") in racy_ids and error.find("{*}error/{*}service-unavailable") is not None:
                continue
            # Whether an error is archived depends on the account's settings when it arrives.
            error[:] = [child for child in error if child.tag != "{urn:xmpp:sid:0}stanza-id"]
        tree = play.tree(stanza)
        if stanza.get("type") in ("result", "error"):
            label = f"{stanza.get('id')}: response to {client}"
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


def differences(session: Session, members: list[Any], number: int) -> list[str]:
    """Plays a session in both ways, and describes where the results differ."""
    plays = [Play(session, members, 2 * number), Play(session, members, 2 * number + 1)]
    play_sequentially(plays[0])
    play_pipelined(plays[1])
    sequential: Tree = {}
    pipelined: Tree = {}
    deadline = time.monotonic() + DEADLINE_SECONDS
    while True:
        record(plays[0], sequential)
        record(plays[1], pipelined)
        if sequential.keys() == pipelined.keys() or time.monotonic() > deadline:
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


def describe(session: Session) -> str:
    numbers = iter(range(1, sys.maxsize))
    return "\n".join(f"  {turn[0].client}: " + ", ".join(f"{next(numbers)} {step.name}" for step in turn)
                     for turn in session.turns)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("setup", choices=["server", "cluster", "script"])
    parser.add_argument("--sessions", type=int, default=100)
    parser.add_argument("--first-seed", type=int, default=0)
    options = parser.parse_args()
    subjects = [*STANDARD_SUBJECTS, "script", "archive"] if options.setup == "script" else STANDARD_SUBJECTS
    seeds = range(options.first_seed, options.first_seed + options.sessions)
    sessions = [without_racy_steps(generate(seed, subjects)) for seed in seeds]
    failed = 0
    with (running(options.setup, 2 * len(sessions), is_finished=False) as members,
          ThreadPoolExecutor(CONCURRENCY) as pool):
        # Odd seeds are played at the previous format level, and even ones after the upgrade is finished.
        for parity in [1, 0]:
            if parity == 0:
                members[0].finish_upgrade()
            numbers = [number for number, seed in enumerate(seeds) if seed % 2 == parity]
            results = pool.map(lambda number: differences(sessions[number], members, number), numbers)
            for number, found in zip(numbers, results, strict=True):
                if found:
                    failed += 1
                    print(f"seed {seeds[number]}:", describe(sessions[number]), *found[:3], sep="\n", flush=True)
    print(f"{len(sessions) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
