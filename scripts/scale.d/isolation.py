"""The delay of unrelated chats while one room is flooded, and during a wave of logins.

A server and its database have half of the cores, and the clients the other half. So the clients of a fast server take
no more CPU time from it than those of a slow one. The chatting clients are a process of their own, with real-time
priority, so they never wait for the clients that make the load.
"""

import contextlib
import dataclasses
import os
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bench import COMPARE, FAILURES, Bench, Failed, Report, faults, machine, run, say
from deployment import SOURCES
from generator import Generator

# isort: split
import day
from day_servers import PATIENCE, Site, StentorDay

KINDS = {name: day.KINDS[name] for name in ("prosody", "ejabberd", "stentor", "stentor-postgres")}
EARLIER = "Stentor, earlier build"
LOADS = ["flood", "logins"]
# The messages of the flood that have not reached all occupants yet.
WINDOW = 64
# The first accounts of the room and of the wave. No account has a contact among those of another part.
FIRST_OCCUPANT, FIRST_LOGIN = 110, 330
REAL_TIME = ["chrt", "--fifo", "1"]

# The figures of one round, by their names. Latencies are in milliseconds, and shares in percent of a core.
Figures = dict[str, float]


@dataclasses.dataclass(frozen=True)
class IsolationSizes:
    rounds: int
    # The unrelated chats: their clients, their messages per second, and how long they are measured in each state.
    chatting: int
    rate: int
    seconds: float
    # A load begins so long before the chats, and ends so long after them.
    margin_seconds: float
    occupants: int
    # The logins that are under way, and the accounts that they use in turn.
    logins: int
    accounts: int


FULL = IsolationSizes(rounds=3, chatting=100, rate=200, seconds=5, margin_seconds=1, occupants=200, logins=500,
                      accounts=5_000)
SMALL = IsolationSizes(rounds=1, chatting=10, rate=40, seconds=1, margin_seconds=0.2, occupants=10, logins=5,
                       accounts=20)


def split_cores() -> tuple[set[int], set[int]]:
    """The cores of the servers, and those of the clients."""
    cores = sorted(os.sched_getaffinity(0))
    if len(cores) < 2:
        raise Failed("the servers and the clients need a core each")
    return set(cores[:len(cores) // 2]), set(cores[len(cores) // 2:])


@contextlib.contextmanager
def on_cores(cores: set[int]) -> Iterator[None]:
    """Processes that start meanwhile stay on these cores, and choose their number of threads for them."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


class Round:
    """One turn of a server that runs."""

    def __init__(self, bench: Bench, server: Any, sizes: IsolationSizes) -> None:
        self.bench, self.server, self.sizes = bench, server, sizes
        self.figures: Figures = {"faults": 0}

    def measure(self, loads: list[str]) -> Figures:
        with contextlib.ExitStack() as ending:
            chats = self.chats(ending)
            self.server.wait_until_quiet()
            chats.end_input()
            self.record_chats("calm", chats)
        for name in loads:
            self.under_load(name)
        return self.figures

    def under_load(self, name: str) -> None:
        sizes = self.sizes
        arguments = {
            "flood": ["rooms", "--first", FIRST_OCCUPANT, "--clients", sizes.occupants, "--occupants", sizes.occupants,
                      "--senders", 1, "--window", WINDOW],
            "logins": ["login", "--first", FIRST_LOGIN, "--clients", sizes.logins, "--login-concurrency", sizes.logins,
                       "--accounts", sizes.accounts, *SOURCES],
        }[name]
        with contextlib.ExitStack() as ending:
            load = self.waiting(ending, [], *arguments, "--seconds", sizes.seconds + 2 * sizes.margin_seconds)
            chats = self.chats(ending)
            load.wait_until_ready()
            self.server.wait_until_quiet()
            load.end_input()
            time.sleep(sizes.margin_seconds)
            chats.end_input()
            self.record_chats(name, chats)
            report = self.counted(load.report())
        rate = report["operations_per_second"]
        self.figures |= {
            f"{name}_rate": rate,
            f"{name}_server_share": 100 * report["server"]["cpu_seconds"] / report["seconds"],
            f"{name}_client_share": report["generator_cpu_microseconds_per_operation"] * rate / 1e4,
        }

    def waiting(self, ending: contextlib.ExitStack, prefix: list[str], *arguments: object) -> Generator:
        """Clients that log in, and then wait for the end of their input."""
        command = self.server.load_command(*arguments, "--start-on-input", *PATIENCE)
        return Generator(self.bench, ending, [*prefix, *command])

    def chats(self, ending: contextlib.ExitStack) -> Generator:
        """The unrelated clients, once they have logged in."""
        sizes = self.sizes
        chats = self.waiting(ending, REAL_TIME, "chat", "--clients", sizes.chatting, "--sm", "--independent",
                             "--rate", sizes.rate, "--seconds", sizes.seconds)
        chats.wait_until_ready()
        return chats

    def record_chats(self, state: str, chats: Generator) -> None:
        latency = self.counted(chats.report())["latency_milliseconds"]
        self.figures |= {f"{state}_{rank}": latency[rank] for rank in ("p50", "p99", "max")}

    def counted(self, report: Report) -> Report:
        """Adds the faults of a report to the figures. A load that has broken off would leave the chats calm."""
        wrong = faults(report)
        if report["errors"] or not report["operations"]:
            raise Failed(f"{report['scenario']}: {wrong or 'nothing arrived'}")
        if wrong:
            say(f"wrong in {report['scenario']}: {wrong}")
        self.figures["faults"] += sum(wrong.values())
        return report


def started(site: Site, kind: Any, accounts: int, sizes: IsolationSizes, ending: contextlib.ExitStack) -> Any:
    server = ending.enter_context(site.deployed(kind, accounts))
    ending.enter_context(server.running())
    # The first messages pay for loading code and preparing statements.
    server.load("chat", "--clients", sizes.chatting, "--sm", "--count", 2 * sizes.chatting, "--settle", 0.1)
    return server


def measure(bench: Bench, kinds: list[Any], previous: Path | None, loads: list[str],
            sizes: IsolationSizes) -> dict[str, Any]:
    """All servers take turns in each round. Each figure in the results is a list, with a value for each round."""
    # Fails at once without the right to that priority.
    run(*REAL_TIME, "true")
    server_cores, client_cores = split_cores()
    COMPARE["install"]([package for kind in kinds for package in kind.packages])
    columns = {kind.name: (kind, bench.options()) for kind in kinds}
    if previous:
        columns[EARLIER] = StentorDay, bench.options(bench.copy(previous))
    accounts = FIRST_LOGIN + (sizes.accounts if "logins" in loads else 0)
    servers, results = {}, {}
    with contextlib.ExitStack() as ending:
        for name, (kind, options) in columns.items():
            say(f"starting {name}")
            with on_cores(server_cores):
                servers[name] = started(Site(bench.folder, bench.certificate, options), kind, accounts, sizes, ending)
            results[name] = {"version": servers[name].version(), "costs": defaultdict(list)}
        for name in list(columns) * sizes.rounds:
            say(f"measuring {name}")
            try:
                with on_cores(client_cores):
                    figures = Round(bench, servers[name], sizes).measure(loads)
            except FAILURES as failure:
                raise Failed(f"{name}: {failure}") from failure
            for key, value in figures.items():
                results[name]["costs"][key].append(value)
    is_small = any(size < getattr(FULL, name) for name, size in dataclasses.asdict(sizes).items())
    return {
        "build": bench.build(), "machine": machine(), "sizes": dataclasses.asdict(sizes), "is_small": is_small,
        "server_cores": len(server_cores), "loads": loads, "isolation": results,
    }
