"""Plays generated stories across federation, with Stentor, Prosody and ejabberd in turn as the near server.

Before the first outage, and twice after each, the people check what their apps show: contacts, device lists, chat
messages, rooms, occupants and room messages. A complaint counts if they have it with Stentor, and both peers in its
place have been right about its subject so far. Each such complaint needs a reason in differences.py.
"""

import argparse
import collections
import contextlib
import re
import sys
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

from differences import FEDERATED_DIFFERENCES
from linked import LinkedPair
from peers import PEERS
from stories import Action, Outage, Story, generate
from story_player import TIMEOUT_SECONDS, StoryPlay

# isort: split
from bench import Bench, say

# Stories that act at the same time. The others stay connected.
CONCURRENCY = 24
# How often the people at a peer look again before their complaints count.
PEER_CHECKS = 3
# Its threads last for the whole run, because Stentor ends with the thread that has started it.
POOL = ThreadPoolExecutor(CONCURRENCY)


def for_each[Item](items: Iterable[Item], work: Callable[[Item], None]) -> None:
    list(POOL.map(work, items))


class Comparison:
    """One story on all pairs of servers. Stentor's is the last."""

    def __init__(self, story: Story, pairs: list[LinkedPair], number: int) -> None:
        self.story = story
        self.plays = [StoryPlay(story, pair, number) for pair in pairs]
        # True if a peer has stopped responding. The rest of the story is not compared.
        self.is_abandoned = False
        # The client and the subject of each complaint with a peer. If the peer is right later, that can be an accident.
        self.excused: set[tuple[str, str]] = set()
        # The complaints that only Stentor's users have, without those that have a reason.
        self.unexplained: set[str] = set()
        self.has_failed = False

    def on_each(self, plays: list[StoryPlay], work: Callable[[StoryPlay], None]) -> None:
        for play in plays:
            if self.is_abandoned or self.has_failed:
                return
            try:
                work(play)
            except OSError as error:
                if play is self.plays[-1]:
                    self.unexplained, self.has_failed = {str(error)}, True
                else:
                    self.is_abandoned = True

    def act(self, actions: list[Action]) -> None:
        def act(play: StoryPlay) -> None:
            for action in actions:
                play.act(action)

        self.on_each(self.plays, act)

    def check_peers(self) -> None:
        def check(play: StoryPlay) -> None:
            for _ in range(PEER_CHECKS):
                if not (complaints := play.complaints()):
                    break
            self.excused |= {(complaint.client, complaint.subject) for complaint in complaints}

        self.on_each(self.plays[:-1], check)

    def check_stentor(self) -> None:
        def check(play: StoryPlay) -> None:
            lines = (str(each) for each in play.complaints() if (each.client, each.subject) not in self.excused)
            self.unexplained = {line for line in lines
                                if not any(re.search(known.lines, line) for known in FEDERATED_DIFFERENCES)}

        self.on_each(self.plays[-1:], check)


class Run:
    """All stories, which meet each outage together."""

    def __init__(self, pairs: list[LinkedPair], stories: list[Story], patience: int) -> None:
        self.pairs, self.patience = pairs, patience
        self.comparisons = [Comparison(story, pairs, number) for number, story in enumerate(stories, 1)]
        # Two people on each pair who only watch the link.
        self.watchers = [StoryPlay(stories[0], pair, 0) for pair in pairs]
        self.places: dict[str, list[str]] = collections.defaultdict(list)

    def ongoing(self) -> list[Comparison]:
        return [each for each in self.comparisons if not each.is_abandoned and not each.has_failed]

    def check(self, moment: str) -> None:
        """Stentor has time until its users have nothing to complain about that the others do not."""
        waiting = self.ongoing()
        for_each(waiting, Comparison.check_peers)
        deadline = time.monotonic() + self.patience
        while True:
            for_each(waiting, Comparison.check_stentor)
            waiting = [each for each in waiting if each.unexplained and not each.has_failed]
            if not waiting or time.monotonic() > deadline:
                break
            time.sleep(0.5)
        for comparison in self.comparisons:
            for complaint in comparison.unexplained:
                self.places[complaint].append(f"seed {comparison.story.seed} {moment}")
                comparison.has_failed = True
            comparison.unexplained = set()
        say(f"{len(self.ongoing())} stories agree {moment}")

    def begin_outage(self, outage: Outage, watcher: StoryPlay) -> None:
        watcher.pair.break_link()
        if outage.stopped:
            watcher.pair.servers[outage.stopped].crash()
            watcher.lose_clients(outage.stopped)
        watcher.await_link(False)

    def end_outage(self, outage: Outage | None, watcher: StoryPlay) -> None:
        if outage and outage.stopped:
            watcher.pair.servers[outage.stopped].launch()
        watcher.pair.restore_link()
        for app in watcher.apps.values():
            if not app.client:
                app.log_in()
        watcher.await_link(True)

    def meet(self, outage: Outage) -> None:
        plays = [play for comparison in self.comparisons for play in comparison.plays]
        for_each(self.watchers, lambda watcher: self.begin_outage(outage, watcher))
        for play in plays:
            play.outage = outage
            if outage.stopped:
                play.lose_clients(outage.stopped)
        for_each(self.ongoing(), lambda each: each.act(each.story.during[outage]))
        for_each(self.watchers, lambda watcher: self.end_outage(outage, watcher))
        for play in plays:
            play.outage = None
        for_each(self.ongoing(), lambda each: each.act(each.story.returns[outage]))
        self.check(f"at the end of {outage.value}")
        for_each(self.ongoing(), lambda each: each.act(each.story.after[outage]))
        self.check(f"some time after {outage.value}")

    def play(self) -> None:
        for_each(self.watchers, lambda watcher: self.end_outage(None, watcher))
        for_each(self.ongoing(), lambda each: each.on_each(each.plays, StoryPlay.begin))
        for_each(self.ongoing(), lambda each: each.act(each.story.opening))
        self.check("before the outages")
        for outage in Outage:
            self.meet(outage)

    def report(self) -> None:
        for complaint, places in sorted(self.places.items()):
            print(f"{complaint}  ({len(places)} times, first at {places[0]})")
        passed, failed = len(self.ongoing()), sum(comparison.has_failed for comparison in self.comparisons)
        print(f"{passed} passed, {failed} failed, {len(self.comparisons) - passed - failed} skipped")
        sys.exit(bool(failed) or not passed)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("far", choices=PEERS, help="the server on the other side")
    parser.add_argument("--sessions", type=int, default=250)
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--patience", type=int, default=TIMEOUT_SECONDS, help="seconds until a complaint counts")
    parser.add_argument("--show", action="store_true", help="prints the stories instead of playing them")
    options = parser.parse_args()
    stories = [generate(options.first_seed + number) for number in range(options.sessions)]
    if options.show:
        print(*stories, sep="\n\n")
        return
    with contextlib.ExitStack() as ending:
        bench = Bench(ending)
        pairs = [ending.enter_context(LinkedPair(bench, near, options.far).stopping()) for near in [*PEERS, "Stentor"]]
        for_each(pairs, lambda pair: pair.launch(len(stories) + 1))
        run = Run(pairs, stories, options.patience)
        run.play()
    run.report()


if __name__ == "__main__":
    main()
