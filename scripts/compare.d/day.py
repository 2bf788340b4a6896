"""The table of scripts/compare --tables day: what a user costs, measured with `stentor-load day`."""

import argparse
import dataclasses
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import day_cpu
import day_disk
import day_memory
from day_peers import EjabberdClusterDay, EjabberdDay, ProsodyDay
from day_servers import Costs, Site, StentorClusterDay, StentorDay, StentorPostgresDay
from day_sizes import BUSY_FACTOR, DaySizes, sizes_of

KINDS = {
    "prosody": ProsodyDay, "ejabberd": EjabberdDay, "stentor": StentorDay, "stentor-postgres": StentorPostgresDay,
    "ejabberd-cluster": EjabberdClusterDay, "stentor-cluster": StentorClusterDay,
}
QUICK_KINDS = "prosody,ejabberd,stentor,stentor-postgres"


def results_of(sizes: DaySizes, servers: dict[str, Any]) -> dict[str, Any]:
    return {
        "date": time.strftime("%Y-%m-%d"), "cores": len(os.sched_getaffinity(0)), "sizes": dataclasses.asdict(sizes),
        "servers": servers,
    }


def measure(kinds: list[Any], folder: Path, pair: tuple[Path, Path], options: argparse.Namespace) -> dict[str, Any]:
    site, sizes = Site(folder, pair, options), sizes_of(options)
    servers = day_cpu.measure(site, kinds, sizes)
    for kind in kinds:
        servers[kind.name]["costs"] |= day_memory.measure(site, kind, sizes) | day_disk.measure(site, kind, sizes)
    return results_of(sizes, servers)


def latency(name: str) -> Callable[[Costs], str]:
    """At the higher pace, which has enough steps for a p99."""
    p50, p99 = f"busy_{name}_p50", f"busy_{name}_p99"
    return lambda costs: f"{costs[p50]:,.1f}/{costs[p99]:,.0f} ms" if p50 in costs else ""


def at_both_paces(name: str) -> Callable[[Costs], str]:
    return lambda costs: f"{costs[name] + costs[f'busy_{name}']:,.0f}"


CPU, BUSY_CPU = "CPU per user and day, with the database", f"likewise, at {BUSY_FACTOR} times the traffic"
MEMORY_BASE, MEMORY = "memory without the database, base", "memory per connected user"
DISK, PUSHES = "disk per user and day", "pushes per user and day"
# The title of each row, and how its cell is made.
ROWS: dict[str, Callable[[Costs], str]] = {
    CPU: lambda costs: f"{costs['cpu']:,.0f} ms",
    BUSY_CPU: lambda costs: f"{costs['busy_cpu']:,.0f} ms",
    "its range over the slices": lambda costs: f"{costs['busy_cpu_min']:,.0f} to {costs['busy_cpu_max']:,.0f} ms",
    "the database's part of it": lambda costs: f"{costs['busy_database_cpu']:,.0f} ms",
    "share of a core while nobody acts": lambda costs: f"{costs['idle_cores'] * 100:.2f} %",
    MEMORY_BASE: lambda costs: f"{costs['memory_base'] / 1e6:,.0f} MB",
    MEMORY: lambda costs: f"{costs['memory'] / 1e3:,.0f} kB",
    DISK: lambda costs: f"{costs['disk'] / 1e3:,.0f} kB",
    "disk per archived message, 100 bytes of text": lambda costs: f"{costs['text_disk']:,.0f} bytes",
    "likewise, 100 bytes of prose": lambda costs: f"{costs['prose_disk']:,.0f} bytes",
    "likewise, without `VACUUM FULL`": lambda costs: f"{costs['prose_disk_in_use']:,.0f} bytes",
    "disk per archived message, encrypted": lambda costs: f"{costs['encrypted_disk']:,.0f} bytes",
    "delivery of a message, median/p99": latency("delivery"),
    "resumption until caught up, median/p99": latency("resumptions"),
    "login until caught up, median/p99": latency("logins"),
    PUSHES: lambda costs: f"{costs['pushes']:,.0f}",
    f"pushes at {BUSY_FACTOR} times the traffic": lambda costs: f"{costs['busy_pushes']:,.0f}",
    "refused resumptions": at_both_paces("refused_resumptions"),
    "lost, changed or refused messages": at_both_paces("faults"),
}


def markdown(servers: dict[str, Any], titles: list[str] | None = None) -> str:
    """The rows with these titles, or all."""
    lines = [f"| | {' | '.join(servers)} |", "|---|" + "---:|" * len(servers)]
    for title in titles or ROWS:
        lines.append(f"| {title} | {' | '.join(ROWS[title](result['costs']) for result in servers.values())} |")
    return "\n".join(lines) + "\n"
