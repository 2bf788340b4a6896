"""The capacity of a server: the highest steady rate of archived messages at which p99 stays under a limit.

Many clients send independently of each other, so the server gets no batches for free. Latency counts from the moment
at which a message was due.
"""

import contextlib
import dataclasses
import math
import statistics
from collections.abc import Iterator
from typing import Any

import search
from bench import Bench, Failed, Report, faults, say
from figures import Figure
from sizes import Sizes

# isort: split
from day_servers import StentorDay

P99_MILLISECONDS_MAX = 50
# The rates that are tried are LOWEST_RATE times a power of 2 ** (1 / STEPS), so they differ by 9 %.
LOWEST_RATE, STEPS = 25, 8


@dataclasses.dataclass(frozen=True)
class CapacitySizes:
    clients: int
    # Short runs find the range. Only a long one counts, because it includes the store's merges and checkpoints.
    probe_seconds: float
    proof_seconds: float
    first_step: int
    last_step: int
    p99_milliseconds_max: float


FULL = CapacitySizes(clients=500, probe_seconds=3, proof_seconds=20, first_step=3 * STEPS, last_step=15 * STEPS,
                     p99_milliseconds_max=P99_MILLISECONDS_MAX)
# Tests use this size, on machines that may be busy. So only a fault, such as a lost message, fails a run.
SMALL = CapacitySizes(clients=20, probe_seconds=0.5, proof_seconds=1, first_step=0, last_step=2,
                      p99_milliseconds_max=math.inf)


def rate_at(step: int) -> int:
    return round(LOWEST_RATE * float(2 ** (step / STEPS)))


def step_of(rate: int) -> int:
    return round(STEPS * math.log2(rate / LOWEST_RATE))


class Search:
    """`points` has each run, with its offered rate."""

    def __init__(self, server: Any, sizes: CapacitySizes) -> None:
        self.server, self.sizes = server, sizes
        self.points: list[dict[str, float]] = []

    def load(self, rate: int, seconds: float) -> Report:
        self.server.wait_until_quiet()
        return dict(self.server.load("chat", "--clients", self.sizes.clients, "--sm", "--independent", "--rate", rate,
                                     "--seconds", seconds, "--settle", 0.3, "--patience", 60))

    def holds(self, step: int, seconds: float) -> bool:
        rate = rate_at(step)
        report = self.load(rate, seconds)
        latency, wrong = report["latency_milliseconds"], faults(report)
        self.points.append({
            "rate": rate, "seconds": seconds, "p50": latency["p50"], "p99": latency["p99"],
            "cpu": report["server"]["cpu_microseconds_per_operation"], "faults": sum(wrong.values()),
        })
        say(f"{rate:,} a second for {seconds} s: p99 {latency['p99']:,.1f} ms {wrong or ''}")
        return not wrong and latency["p99"] < self.sizes.p99_milliseconds_max

    def capacity(self, expected: int | None) -> int:
        """Begins at the `expected` rate, or else a little below the highest one of the short runs."""
        sizes = self.sizes
        # The first messages pay for loading code and preparing statements.
        self.load(rate_at(sizes.first_step), sizes.probe_seconds)
        start = step_of(expected) if expected else search.estimate(
            lambda step: self.holds(step, sizes.probe_seconds), sizes.first_step, sizes.last_step, STEPS) - 1
        best = search.highest(lambda step: self.holds(step, sizes.proof_seconds), start, sizes.last_step)
        if best is None:
            raise Failed(f"there are faults, or p99 is too high, even at {LOWEST_RATE} messages a second")
        return rate_at(best)


def measure(server: Any, sizes: CapacitySizes, expected: int | None = None) -> dict[str, Any]:
    """`server` is one of day_servers.py, and does not run yet."""
    rate_search = Search(server, sizes)
    with server.running():
        return {"capacity": rate_search.capacity(expected), "points": rate_search.points}


def median(runs: list[dict[str, Any]]) -> dict[str, Any]:
    """The result of `measure` with the median capacity, and the points of all."""
    middle = sorted(runs, key=lambda run: run["capacity"])[(len(runs) - 1) // 2]
    others = [point for run in runs if run is not middle for point in run["points"]]
    return middle | {"points": others + middle["points"]}


def proof_of(column: dict[str, Any]) -> dict[str, float]:
    """The long run at the capacity, in a result of `measure`."""
    return next(dict(point) for point in reversed(column["points"]) if point["rate"] == column["capacity"])


def stalls(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    """The capacity of the embedded store, as a row of scripts/scale. It has no limit: that depends on the machine."""
    search_sizes = dataclasses.replace(SMALL if sizes.is_small else FULL, proof_seconds=sizes.duration)
    proof = proof_of(measure(bench.server(StentorDay, search_sizes.clients, ending), search_sizes))
    yield Figure(f"capacity of the embedded store for {sizes.duration} s, in messages per second", proof["rate"],
                 0, 0, f"median {proof['p50']:.1f} ms, p99 {proof['p99']:.1f} ms", is_more_better=True)


def curve(points: list[dict[str, float]]) -> list[tuple[float, float]]:
    """The median p99 at each offered rate. Near the limit, short runs look too good, and are left out."""
    longest = max(point["seconds"] for point in points)
    lowest_long = min(point["rate"] for point in points if point["seconds"] == longest)
    shown = [point for point in points if point["seconds"] == longest or point["rate"] < lowest_long]
    return [(rate, statistics.median(point["p99"] for point in shown if point["rate"] == rate))
            for rate in sorted({point["rate"] for point in shown})]
