"""The rows about the cost of a cluster: beside ejabberd's, by the number of members, and while nobody acts."""

import contextlib
import statistics
import time
from collections.abc import Iterator
from typing import Any

import usage
from bench import COMPARE, Bench, Report, clean, cpu_per_operation
from database import Database
from deployment import SPARE_SECONDS, Deployment
from figures import Figure
from sizes import Sizes

# isort: split
from day_peers import EjabberdClusterDay
from day_servers import Site, StentorClusterDay

CLIENTS, RATE = 500, 300
MEMBERS, FEW_MEMBERS = [3, 12, 24], [2, 3, 4]
CONNECTIONS = {"max_connections": "500"}


def chat(server: Any, sizes: Sizes, seconds: float, is_paced: bool = True) -> Report:
    """Partners connect to different members."""
    scale = 10 if sizes.is_small else 1
    pace = ["--independent", "--rate", RATE // scale] if is_paced else []
    usage.wait_until_quiet(server.pids(), 5)
    return clean(server.load("chat", "--clients", CLIENTS // scale, "--sm", *pace, "--seconds", seconds,
                             "--settle", 0.5, "--patience", 60))


def idle_share(cluster: Deployment, sizes: Sizes) -> float:
    """The percent of a core that the members and their database use."""
    time.sleep(min(SPARE_SECONDS, sizes.rest_seconds))
    before, seconds = usage.cpu(cluster.pids()), 2 * sizes.seconds
    time.sleep(seconds)
    return float((usage.cpu(cluster.pids()) - before) / seconds * 100)


@contextlib.contextmanager
def running(bench: Bench, members: int) -> Iterator[Deployment]:
    with contextlib.ExitStack() as ending:
        cluster = Deployment(bench, Database(bench, ending, CONNECTIONS), members)
        cluster.seed("--accounts", CLIENTS, "--active", 0, "--quiet")
        with cluster.running():
            yield cluster


def cluster(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    """Both clusters get their load in turns. Each figure is the median of a cluster's runs."""
    COMPARE["install"](EjabberdClusterDay.packages)
    site = Site(bench.folder, bench.certificate, bench.options())
    servers = [ending.enter_context(site.deployed(kind, CLIENTS)) for kind in (StentorClusterDay, EjabberdClusterDay)]
    for server in servers:
        ending.enter_context(server.running())
        # The first messages pay for loading code and preparing statements.
        chat(server, sizes, sizes.seconds / 2)
    runs = [[chat(server, sizes, 2 * sizes.seconds) for server in servers] for _ in range(sizes.repeat)]
    for title, read, unit, must, aim in [
        ("CPU", cpu_per_operation, "µs", 0.6, 1 / 3),
        ("median latency", lambda report: report["latency_milliseconds"]["p50"], "ms", 1.5, 1),
        ("p99 latency", lambda report: report["latency_milliseconds"]["p99"], "ms", 1.5, 1),
    ]:
        ours, theirs = (statistics.median(map(read, reports)) for reports in zip(*runs, strict=True))
        digits = int(unit == "ms")
        yield Figure(f"{title} of a message at {RATE} per second, 3 members against 3 nodes of ejabberd", ours / theirs,
                     must, aim, f"{ours:,.{digits}f} {unit} against {theirs:,.{digits}f} {unit}")


def members(bench: Bench, sizes: Sizes, _ending: contextlib.ExitStack) -> Iterator[Figure]:
    counts = FEW_MEMBERS if sizes.is_small else MEMBERS
    costs = {}
    for count in [0, *counts]:
        with running(bench, count) as deployment:
            idle = idle_share(deployment, sizes)
            chat(deployment, sizes, sizes.seconds / 2)
            paced, full = (chat(deployment, sizes, sizes.seconds, is_paced) for is_paced in (True, False))
            costs[count] = [cpu_per_operation(paced), cpu_per_operation(full), idle]
    growth = counts[-1] / counts[0]
    for index, (title, form, must, aim) in enumerate([
        (f"CPU of a message at {RATE} per second", "{:,.0f} µs", 2, 1.25),
        ("CPU of a message at full load", "{:,.0f} µs", growth / 2, 2),
        ("CPU while nobody acts", "{:.2f} % of a core", 2 * growth, growth),
    ]):
        detail = "; ".join(f"{f'{count} members' if count else 'one server'} {form.format(cost[index])}"
                           for count, cost in costs.items())
        yield Figure(f"{title}, {counts[-1]} members against {counts[0]}",
                     costs[counts[-1]][index] / costs[counts[0]][index], must, aim, detail)
