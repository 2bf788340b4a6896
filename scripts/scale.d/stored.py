"""The rows that compare a large store with a small one, or disturb people with work on the large one."""

import contextlib
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator

import usage
from bench import Bench, Failed, child, clean, faults, say
from database import LARGE, Database
from deployment import Deployment, wait_for
from figures import Figure
from generator import Generator
from sizes import Sizes

# isort: split
from servers import DOMAIN

FEW_ACCOUNTS, FEW_ROOMS = 2_000, 1_000
# Pages begin in the middle of the names, so that a store which skips rows is seen.
PAGES = {
    "rooms": ["--service", f"rooms.{DOMAIN}", "--after", f"room5@rooms.{DOMAIN}"],
    "nodes": ["--service", f"pubsub.{DOMAIN}", "--after", "node5"],
}
# A figure of each of the two stores.
Measure = Callable[[Deployment], float]


class Stores:
    """The two stores. They are made once, for all these rows."""

    def __init__(self, bench: Bench, sizes: Sizes) -> None:
        self.bench, self.sizes = bench, sizes
        self.ending = bench.ending.enter_context(contextlib.ExitStack())
        self.small = self.make(FEW_ACCOUNTS, FEW_ROOMS)
        self.large = self.make(sizes.accounts, sizes.rooms, "--large", sizes.entries)

    def make(self, accounts: int, rooms: int, *more: object) -> Database:
        began = time.monotonic()
        database = Database(self.bench, self.ending, LARGE)
        one = Deployment(self.bench, database, 1)
        one.seed("--accounts", accounts, "--active", self.sizes.active, "--rooms", rooms, "--nodes", rooms, *more)
        say(f"{accounts:,} accounts, {rooms:,} rooms and as many nodes: {database.bytes() / 1e6:,.0f} MB, "
            f"restored in {time.monotonic() - began:.0f} s")
        # The first start after a restore has work of its own.
        with one.running(self.sizes.rest_seconds):
            return database

    def both(self, members: int, measure: Measure) -> tuple[float, float]:
        """The figure of the large store, and that of the small one."""
        small, large = (measure(Deployment(self.bench, database, members)) for database in (self.small, self.large))
        return large, small

    def accounts(self) -> str:
        return f"{self.sizes.accounts:,} stored accounts against {FEW_ACCOUNTS:,}"


def start(stores: Stores) -> Iterator[Figure]:
    def once(one: Deployment) -> float:
        before = usage.cpu([one.database.pid()])
        with one.running(stores.sizes.rest_seconds):
            return float(usage.cpu(one.pids()) - before)

    large, small = stores.both(1, lambda one: statistics.median(once(one) for _ in range(stores.sizes.repeat)))
    yield Figure(f"CPU of a start, {stores.accounts()}", large / small, 1.5, 1.5,
                 f"{large * 1e3:,.0f} ms against {small * 1e3:,.0f} ms")


def takeover(stores: Stores) -> Iterator[Figure]:
    def once(three: Deployment) -> float:
        with three.running(stores.sizes.rest_seconds):
            killed = time.monotonic()
            three.members[1].kill()
            wait_for("the takeover", three.is_settled)
            serving = time.monotonic() - killed
            return serving + float(usage.wait_until_quiet(three.pids(), stores.sizes.rest_seconds))

    large, small = stores.both(3, once)
    yield Figure(f"time of a takeover, {stores.accounts()}", large / small, 1.5, 1.5,
                 f"{large:.1f} s against {small:.1f} s",
                 sentence=f"A failover took {large:.1f} seconds with {stores.sizes.accounts:,} stored accounts, and "
                          f"{small:.1f} seconds with {FEW_ACCOUNTS:,}.")


def pages(stores: Stores) -> Iterator[Figure]:
    def of_accounts(one: Deployment) -> float:
        def once(number: int) -> float:
            began = time.monotonic()
            if not one.members[0].accounts(f"load{1 + number % 5}@{DOMAIN}"):
                raise Failed("a page of accounts is empty")
            return (time.monotonic() - began) * 1e3

        return statistics.median(map(once, range(5 * stores.sizes.repeat)))

    def of_service(one: Deployment, kind: str) -> float:
        report = one.load("directory", "--clients", 1, "--seconds", stores.sizes.seconds / 5, "--settle", 0,
                          "--patience", 30, *PAGES[kind])
        return float(clean(report)["latency_milliseconds"]["p50"])

    def figure(kind: str, sizes: str, measure: Measure) -> Figure:
        of_large, of_small = measure(large), measure(small)
        return Figure(f"time of a page of {kind}, {sizes}", of_large / of_small, 2, 2,
                      f"{of_large:.2f} ms against {of_small:.2f} ms")

    large, small = (Deployment(stores.bench, database, 1) for database in (stores.large, stores.small))
    with large.running(stores.sizes.rest_seconds), small.running(stores.sizes.rest_seconds):
        yield figure("accounts", f"{stores.sizes.accounts:,} against {FEW_ACCOUNTS:,}", of_accounts)
        sizes = f"{stores.sizes.rooms:,} against {FEW_ROOMS:,}"
        yield figure("rooms", sizes, lambda one: of_service(one, "rooms"))
        yield figure("nodes", sizes, lambda one: of_service(one, "nodes"))


def backup(stores: Stores) -> Iterator[Figure]:
    one = Deployment(stores.bench, stores.large, 1)
    folder = one.members[0].server.folder

    def written() -> str:
        return f"{sum(path.stat().st_size for path in folder.glob('*backup*')) / 1e6:,.0f} MB were written"

    try:
        yield disturbed(stores, one, "a backup runs", ["backup", folder / "backup"], written)
    finally:
        for path in folder.glob("*backup*"):
            path.unlink()


def removal(stores: Stores) -> Iterator[Figure]:
    one, before = Deployment(stores.bench, stores.large, 1), stores.large.deleted_rows()
    yield disturbed(stores, one, f"an account of {stores.sizes.entries:,} entries is removed",
                    ["user", "delete", "--yes", f"large@{DOMAIN}"],
                    lambda: f"{stores.large.deleted_rows() - before:,} rows were deleted")


def disturbed(stores: Stores, one: Deployment, what: str, command: list[object], done: Callable[[], str]) -> Figure:
    """The latency of a chat beside a command, against that of the same chat before. `done` says how far it came."""
    sizes = stores.sizes
    chat = ["--clients", 100, "--sm", "--rate", sizes.rate, "--settle", 0.2, "--patience", 60]
    with one.running(sizes.rest_seconds), contextlib.ExitStack() as ending:
        one.load("chat", *chat, "--seconds", 1)
        alone = clean(one.load("chat", *chat, "--seconds", sizes.seconds))["latency_milliseconds"]
        generator = Generator(stores.bench, ending, one.load_command("chat", *chat, "--seconds", sizes.seconds + 1))
        generator.wait_until_working()
        with open(one.folder / "errors", "w") as errors:
            work = ending.enter_context(
                child(one.members[0].command(*command), stdout=subprocess.DEVNULL, stderr=errors))
        report = generator.report()
        if work.poll():
            raise Failed(f"stentor {command[0]}: {(one.folder / 'errors').read_text()[-2000:]}")
        beside = report["latency_milliseconds"]
        detail = f"{beside['p99']:.1f} ms against {alone['p99']:.1f} ms; longest {beside['max']:,.0f} ms; {done()}"
        # It would wait for the command's end.
        one.members[0].kill()
    return Figure(f"others' p99 while {what}", beside["p99"] / alone["p99"], 2, 1.2, detail,
                  faults=str(faults(report) or ""))
