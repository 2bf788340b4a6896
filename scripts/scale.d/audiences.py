"""The rows in which one node or room reaches tens of thousands of real clients."""

import contextlib
import math
import time
from collections import Counter
from collections.abc import Callable, Iterator

import usage
from bench import Bench, Failed, clean, faults
from client import Client
from database import Database
from deployment import SOURCES, Deployment
from figures import Figure
from generator import Generator
from sizes import FULL, Sizes
from storms import SPARE_FILES, follow

# isort: split
from servers import DOMAIN

ITEMS = 5
CHATTING = 20
# The generators report their progress so often, which is the precision of the time that an item takes.
PROGRESS_MILLISECONDS = 100
# The start of the chatting generator is noticed at most so much later.
START_SECONDS = 1
PUBSUB = "xmlns='http://jabber.org/protocol/pubsub'"
SERVICE, ROOM = f"pubsub.{DOMAIN}", f"hall@rooms.{DOMAIN}"
# Clients wait so long for their next item, while the others log in on the same cores.
PATIENCE = ["--patience", 600, "--login-timeout", 120, "--login-concurrency", 50]


def form(field: str, value: object) -> str:
    return f"<x xmlns='jabber:x:data' type='submit'><field var='{field}'><value>{value}</value></field></x>"


def numbered(number: int) -> str:
    return f"<numbered xmlns='urn:example:load'>{number}</numbered>"


class Audience:
    """A cluster, and a generator for each member but the first. The chatting accounts and the owner come last."""

    def __init__(self, bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> None:
        self.bench, self.sizes, self.ending = bench, sizes, ending
        self.each = math.ceil(sizes.receivers / (sizes.members - 1))
        self.total = self.each * (sizes.members - 1)
        if self.each + SPARE_FILES > bench.files_max:
            raise Failed(f"a member needs {self.each + SPARE_FILES:,} open files; `ulimit -Hn` is {bench.files_max:,}")
        self.cluster = Deployment(bench, Database(bench, ending, {"shared_buffers": "1GB"}), sizes.members)
        self.cluster.seed("--accounts", self.total + CHATTING + 1, "--active", 0, "--quiet")
        ending.enter_context(self.cluster.running())
        self.owner = Client(self.cluster.members[1].server, f"load{self.total + CHATTING}")
        self.generators: list[Generator] = []

    def count(self, name: str) -> int:
        return sum(generator.count(name) for generator in self.generators)

    def gather(self, *source: str) -> None:
        first, *others = self.cluster.members
        self.generators = [
            Generator(self.bench, self.ending, self.cluster.load_command(
                "audience", *source, "--items", ITEMS, "--first", number * self.each, "--clients", self.each, *PATIENCE,
                *SOURCES, "--progress-interval", PROGRESS_MILLISECONDS,
                members=[first, *others[number:], *others[:number]],
            ))
            for number in range(len(others))
        ]
        follow(lambda: all(generator.is_working() for generator in self.generators),
               lambda: f"{self.count('logged in'):,} of {self.total:,} clients have logged in")
        usage.wait_until_quiet(self.cluster.pids(), self.sizes.rest_seconds)

    def wait_for(self, items: int) -> float:
        return follow(lambda: self.count("received") >= items * self.total
                      or all(generator.has_ended() for generator in self.generators),
                      lambda: f"{self.count('received'):,} of {items * self.total:,} have arrived")

    def beside_chat(self, send: Callable[[int], object]) -> tuple[float, str]:
        """Sends the first two items. Returns others' p99 during the second against that before, and the details.
        The first item shows how long others have to chat to cover the second."""
        def chat(seconds: float) -> Generator:
            return Generator(self.bench, self.ending, self.cluster.load_command(
                "chat", "--first", self.total, "--clients", CHATTING, "--rate", 100, "--seconds", seconds))

        def deliver(number: int) -> float:
            began = time.monotonic()
            send(number)
            self.wait_for(number + 1)
            return time.monotonic() - began

        before = clean(chat(self.sizes.seconds).report())["latency_milliseconds"]
        first_seconds = deliver(0)
        chat_seconds = math.ceil(first_seconds) + START_SECONDS
        chatting = chat(chat_seconds)
        chatting.wait_until_working()
        second_seconds = deliver(1)
        during = clean(chatting.report())["latency_milliseconds"]
        detail = (f"{during['p99']:,.1f} ms against {before['p99']:,.1f} ms; longest {during['max']:,.0f} ms in "
                  f"{chat_seconds} s of chat; the first reached all in {first_seconds:.1f} s, and the second, during "
                  f"the chat, in {second_seconds:.1f} s")
        return during["p99"] / before["p99"], detail

    def figure(self, title: str, detail: str, sentence: str = "") -> Figure:
        self.wait_for(ITEMS)
        reports = [generator.report() for generator in self.generators]
        wrong: Counter[str] = sum((Counter(faults(report)) for report in reports), Counter())
        return Figure(title, sum(report["logged_in"] for report in reports), FULL.receivers, 100_000, detail,
                      is_more_better=True, faults=str(dict(wrong) or ""), sentence=sentence)


def node(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    audience, to = Audience(bench, sizes, ending), f"type='set' to='{SERVICE}'"
    audience.owner.result(to, f"<pubsub {PUBSUB}><create node='news'/><configure>"
                              f"{form('pubsub#notification_type', 'normal')}</configure></pubsub>")
    audience.gather("--from", SERVICE, "--node", "news")

    def publish(number: int) -> None:
        item = f"<item>{numbered(number)}</item>"
        audience.owner.result(to, f"<pubsub {PUBSUB}><publish node='news'>{item}</publish></pubsub>")

    slowdown, detail = audience.beside_chat(publish)
    yield Figure(f"others' p99 during an item to {audience.total:,}, against before", slowdown, 3, 1.5, detail)
    for number in range(2, ITEMS - 1):
        publish(number)
    time.sleep(1)
    audience.cluster.members[0].kill()
    # So each client of that member has to come back.
    publish(ITEMS - 1)
    seconds = audience.wait_for(ITEMS)
    yield audience.figure(
        "clients that get each item of one node, once and in order, while a member is killed",
        f"the last three items took {seconds:.0f} s after the kill",
        f"{audience.total:,} subscribers of a PubSub node got each item once and in order, although a cluster member "
        f"was killed. The three items around the crash reached all of them within {seconds:.0f} seconds of it.")


def room(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    audience = Audience(bench, sizes, ending)
    audience.owner.send(f"<presence to='{ROOM}/owner'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
    audience.owner.result(f"type='set' to='{ROOM}'", "<query xmlns='http://jabber.org/protocol/muc#owner'>"
                          f"{form('muc#roomconfig_presencebroadcast', 'moderator')}</query>")
    audience.gather("--from", ROOM)

    def say(number: int) -> None:
        content = f"<body>Now</body>{numbered(number)}"
        audience.owner.send(f"<message to='{ROOM}' type='groupchat' id='said'>{content}</message>")
        audience.owner.read_until("said")

    slowdown, detail = audience.beside_chat(say)
    yield Figure(f"others' p99 during a message to {audience.total:,}, against before", slowdown, 8, 3, detail)
    for number in range(2, ITEMS):
        say(number)
    yield audience.figure("clients that get each message of one room, once and in order", f"{ITEMS} messages")
