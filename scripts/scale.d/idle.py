"""Counts how often each thread of an idle server wakes up: that of a single server, and that of a cluster member."""

import contextlib
import time

import usage
from bench import Bench, say
from counts import AFTERMATH_SECONDS, MEMBERS
from database import Database
from deployment import Deployment

# isort: split
from servers import StentorKept

# One round of the slowest periodic work, which releases memory.
SECONDS = 60


def measure(bench: Bench, ending: contextlib.ExitStack) -> list[list[str]]:
    """The lines of the table. A member's threads include its share of those of the database."""
    single = bench.server(StentorKept, 0, ending)
    ending.enter_context(single.running())
    cluster = Deployment(bench, Database(bench, ending, {}), MEMBERS)
    ending.enter_context(cluster.running())
    time.sleep(AFTERMATH_SECONDS)
    say(f"counting for {SECONDS} s")
    servers = [("single server", single.pids(), 1), ("member", cluster.pids(), MEMBERS)]
    before = [usage.wake_ups_by_thread(pids) for _, pids, _ in servers]
    time.sleep(SECONDS)
    lines = [["", "thread", "wake-ups in a second"]]
    for (name, pids, count), earlier in zip(servers, before, strict=True):
        threads = usage.wake_ups_by_thread(pids) - earlier
        for thread, wake_ups in [*threads.most_common(), ("all", threads.total())]:
            lines.append([name, thread, f"{wake_ups / SECONDS / count:.2f}"])
    return lines
