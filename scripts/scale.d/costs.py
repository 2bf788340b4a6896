"""The rows that compare the CPU time and memory of this program with those of another."""

import contextlib
import dataclasses
import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from bench import COMPARE, Bench, Failed, Report, clean, cpu_per_operation, faults
from database import Database, sql
from deployment import SPARE_SECONDS, Deployment
from figures import Figure
from sizes import Sizes

# isort: split
import features
from archives import EjabberdArchived, StentorArchive
from clusters import StentorCluster, StentorClusterKept
from pairs import StentorPair
from rows import Row, cpu, show
from servers import Stentor, StentorKept
from services import StentorServices, StentorServicesKept

ORDINARY_RATE = 200
SLOWER_MAX = 1.1
# The runs of each row of CPU time. The ratio of a single one is off by up to a tenth.
RUNS = 5
# The limit for archived messages is tighter, so their row has more runs.
ARCHIVED_SLOWER_MAX, ARCHIVED_RUNS = 1.05, 11
# These rows of scripts/compare take minutes to prepare.
HUGE = {features.HUGE, 2_000}
# A short run before a row of memory. It loads the code, whose pages would count as memory of the clients.
WARM_UP = {"--clients": 22, "--seconds": 0.5}


def archived(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    def cost(server: Any) -> float:
        chat = ["--clients", 100, "--sm", "--rate", ORDINARY_RATE // (5 if sizes.is_small else 1), "--settle", 0.5]
        with server.running():
            # The first messages pay for loading code and preparing statements.
            server.load("chat", *chat, "--seconds", sizes.seconds / 5)
            return cpu_per_operation(clean(server.load("chat", *chat, "--seconds", sizes.seconds)))

    alone = Deployment(bench, Database(bench, ending, {}), 0)
    # Without contacts, like ejabberd's accounts.
    alone.seed("--accounts", 100, "--active", 0, "--quiet")
    ours, theirs = cost(alone), cost(bench.server(EjabberdArchived, 100, ending))
    yield Figure(f"CPU per archived message at {ORDINARY_RATE} per second, against ejabberd, both on PostgreSQL",
                 ours / theirs, 1 / 2.5, 1 / 4, f"{ours:,.0f} us against {theirs:,.0f} us, or 1/{theirs / ours:.1f}")


def lengths(sizes: Sizes) -> dict[str, float]:
    """The sizes for the rows of scripts/compare: the times of its quick run, and the clients of its full one. Shorter
    runs would mostly measure each client's first message, and new connections to the database."""
    if sizes.is_small:
        times = dict.fromkeys(("seconds", "paced_seconds", "idle_seconds", "silence"), sizes.seconds / 5)
        return times | {"sessions": 110, "room": 60}
    quick: dict[str, float] = COMPARE["QUICK"]
    return quick | {"silence": quick["idle_seconds"], "sessions": COMPARE["FULL"]["sessions"], "room": 500}


def previous(bench: Bench, sizes: Sizes, program: str | None) -> Iterator[Figure]:
    for kind in (Stentor, StentorKept):
        yield from beside(bench, sizes, program, kind, COMPARE["rows"](lengths(sizes)))


def previous_archived(bench: Bench, sizes: Sizes, program: str | None) -> Iterator[Figure]:
    """Each program's store has the newest format level that the program knows."""
    row = Row("CPU per archived message at full load", "us", cpu, "chat", "--clients", 100, "--sm",
              "--seconds", sizes.seconds)
    for figure in beside(bench, sizes, program, StentorArchive, [row], ARCHIVED_RUNS):
        yield dataclasses.replace(figure, must=ARCHIVED_SLOWER_MAX)


def previous_page(bench: Bench, sizes: Sizes, program: str | None) -> Iterator[Figure]:
    row = Row("CPU per page of 50", "us", cpu, "archive", "--clients", 2, "--seconds", sizes.seconds / 2)
    yield from beside(bench, sizes, program, StentorArchive, [row])


def previous_room(bench: Bench, sizes: Sizes, program: str | None) -> Iterator[Figure]:
    """The flood of `./scripts/benchmarks isolation`, without the chats."""
    row = Row("CPU per delivery, a flood in a room of 200", "us", cpu, "rooms", "--clients", 200, "--occupants", 200,
              "--senders", 1, "--window", 64, "--seconds", sizes.seconds / 2, *features.PATIENCE)
    yield from beside(bench, sizes, program, StentorServicesKept, [row])


def previous_cluster(bench: Bench, sizes: Sizes, program: str | None) -> Iterator[Figure]:
    yield from beside(bench, sizes, program, StentorCluster, COMPARE["rows"](lengths(sizes)))
    yield from beside(bench, sizes, program, StentorClusterKept, COMPARE["archived_rows"](lengths(sizes)))


def previous_features(bench: Bench, sizes: Sizes, program: str | None) -> Iterator[Figure]:
    size = lengths(sizes)
    services = [*features.rooms(size), *features.nodes(size)]
    yield from beside(bench, sizes, program, StentorServices, [*services, *features.web(size)])
    yield from beside(bench, sizes, program, StentorServicesKept, [row for row in services if is_of_cpu(row)])
    yield from beside(bench, sizes, program, StentorArchive, features.archives(size))
    yield from beside(bench, sizes, program, StentorPair, features.federation(size))


def is_of_cpu(row: Any) -> bool:
    return isinstance(row, Row) and row.lines[0][2] is cpu


def is_of_memory(row: Any) -> bool:
    return bool(row.lines[0][1] == "B")


def beside(bench: Bench, sizes: Sizes, program: str | None, kind: Any, rows: list[Any],
           runs: int = RUNS) -> Iterator[Figure]:
    """Measures rows of scripts/compare with both programs. Both get the load at the same time, on the same core.
    So whatever slows the machine slows both alike."""
    if not program:
        raise Failed("name the earlier program by --previous or STENTOR_PREVIOUS")
    rows = [row for row in rows if isinstance(row, Row) and kind in (row.only or [kind])]
    rows = [row for row in rows if HUGE.isdisjoint(row.arguments)]
    # Memory grows only in a server that has done nothing yet.
    groups = [[row] for row in rows if is_of_memory(row)] or [[]]
    groups[-1] += [row for row in rows if not is_of_memory(row)]
    if sizes.is_small:
        groups = [groups[-1][:2]]
    accounts = max(int(lengths(sizes)["sessions"]), *map(accounts_of, rows))
    with contextlib.ExitStack() as ending:
        new, old = (bench.server(kind, accounts, ending, stentor) for stentor in (bench.stentor, program))
        for group in groups:
            with new.running(), old.running():
                for process in (*new.pids(), *old.pids()):
                    confine(process, max(os.sched_getaffinity(0)))
                yield from (compared(row, new, old, 1 if sizes.is_small else runs) for row in group)


def confine(process: int, core: int) -> None:
    """Lets a process and its descendants run on only one core."""
    for thread in Path(f"/proc/{process}/task").glob("*"):
        # It may have ended.
        with contextlib.suppress(ProcessLookupError, FileNotFoundError):
            os.sched_setaffinity(int(thread.name), {core})
            for child in (thread / "children").read_text().split():
                confine(int(child), core)


def accounts_of(row: Any) -> int:
    return sum(int(row.arguments[row.arguments.index(name) + 1]) for name in ("--first", "--clients")
               if name in row.arguments)


def compared(row: Any, new: Any, old: Any, repeat: int) -> Figure:
    """A row of CPU time runs `repeat` times, and the run with the median ratio counts."""
    title, unit, figure = row.lines[0]

    def run(*arguments: object) -> list[Report]:
        with ThreadPoolExecutor() as threads:
            return list(threads.map(lambda server: server.load(row.scenario, *arguments, "--settle", 0.2), (new, old)))

    if is_of_memory(row):
        run(*(WARM_UP.get(name, value) for name, value in zip(("", *row.arguments), row.arguments, strict=False)))
        settle_databases(new, old)
    runs = [run(*row.arguments) for _ in range(1 if is_of_memory(row) else repeat)]
    wrong = {kind: count for report, _ in runs for kind, count in faults(report).items()}
    pairs = sorted(((figure(ours), figure(theirs)) for ours, theirs in runs), key=ratio)
    ours, theirs = pairs[len(pairs) // 2]
    detail = f"{show(ours, unit)} against {show(theirs, unit)}"
    if len(pairs) > 1:
        detail += f"; {len(pairs)} pairs from {ratio(pairs[0]):.2f} to {ratio(pairs[-1]):.2f}"
    return Figure(f"{title} ({new.name}), against the earlier program", ratio((ours, theirs)), SLOWER_MAX, 1, detail,
                  faults=str(wrong or ""))


def settle_databases(*servers: Any) -> None:
    """Brings the databases' memory to rest, so that only the clients make it grow. Connections that close would hide
    growth. And a cached page only counts once a process has touched it, which an earlier program does for all accounts
    when it starts. A checkpoint touches them in both databases, after the upkeep."""
    urls = [server.postgres.url for server in servers if hasattr(server, "postgres")]
    for url in urls:
        sql(url, "VACUUM ANALYZE", "CHECKPOINT")
    if urls:
        time.sleep(SPARE_SECONDS)


def ratio(figures: tuple[float, float]) -> float:
    ours, theirs = figures
    return ours / theirs if theirs > 0 else float("inf")
