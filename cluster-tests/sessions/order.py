"""Checks that pipelined equals sequential (RFC 6120 10.1).

Each session is played twice, with different accounts. One play waits for the result of each stanza. The other sends
each turn in one write. The responses must be equal, including those that read the final state, and so must the messages
that each client gets from each sender.
"""

import argparse
import collections
import dataclasses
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


def record(play: Play, results: Tree) -> None:
    """Adds the responses and the messages that have arrived."""
    archived_errors: collections.Counter[str | None] = collections.Counter()
    for client, stanza in play.take():
        if name_of(stanza) != "message" and stanza.get("type") not in ("result", "error"):
            continue
        page_entry = stanza.find("{urn:xmpp:mam:2}result")
        if (page := stanza.find("{urn:xmpp:mam:2}fin/{*}set")) is not None:
            leave_out_errors(page, archived_errors[stanza.get("id")])
        tree = play.tree(stanza)
        if stanza.get("type") in ("result", "error"):
            # Whether an error is archived depends on the account's settings when it arrives.
            tree.pop("{urn:xmpp:sid:0}stanza-id[*]", None)
            label = f"{stanza.get('id')}: response to {client}"
        elif page_entry is not None and page_entry.find(".//{*}error") is not None:
            # An error comes from the recipient, so later messages of the sender may be archived before it.
            archived_errors[page_entry.get("queryid")] += 1
            continue
        elif "presence" in play.session.subjects and stanza.find("{*}event") is not None:
            # A notification comes from the node, and may arrive after its recipient has changed its priority.
            continue
        elif page_entry is not None:
            # A message through a room takes another path than its author's next direct one.
            is_from_room = any(play.plain(message.get("from", "")).startswith("ROOM")
                               for message in page_entry.iterfind("{*}forwarded/{*}message"))
            label = f"{page_entry.get('queryid')}: archived message{' from the room' if is_from_room else ''}"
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
    with running(options.setup, 2 * len(sessions)) as members, ThreadPoolExecutor(CONCURRENCY) as pool:
        results = pool.map(lambda number: differences(sessions[number], members, number), range(len(sessions)))
        for session, found in zip(sessions, results, strict=True):
            if found:
                failed += 1
                print(f"seed {session.seed}:", describe(session), *found[:3], sep="\n", flush=True)
    print(f"{len(sessions) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
