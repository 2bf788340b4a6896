"""The run of scripts/benchmarks: Stentor beside Prosody and ejabberd."""

import contextlib
import os
import platform
import re
import time
from pathlib import Path
from typing import Any

import peers
import usage
from bench import FAILURES, Bench, Report, cpu_per_operation, faults, limited, run, say
from database import Database
from deployment import Deployment

# isort: split
from archives import ProsodyArchive, StentorArchive
from servers import CONTACTS
from services import EjabberdServices, ProsodyServices, StentorServices

ORDINARY_RATE = 200
SERVER_SECONDS = 360
# The columns of the two tables. A number stands for Stentor on PostgreSQL with so many members.
ARCHIVING = {
    "Prosody": ProsodyArchive, "ejabberd": peers.Ejabberd, "ejabberd, backport": peers.Backported,
    "ejabberd, 3 nodes": peers.Cluster, "Stentor": StentorArchive, "Stentor on PostgreSQL": 0, "Stentor, 3 members": 3,
}
IN_MEMORY = {"Prosody": ProsodyServices, "ejabberd": EjabberdServices, "Stentor": StentorServices}

# The figures of one server, by name. CPU is in microseconds, delays in milliseconds, memory in bytes.
Costs = dict[str, float]


class Benchmark:
    """Measures one server after the other."""

    def __init__(self, bench: Bench, is_small: bool) -> None:
        self.bench = bench
        self.seconds = 0.5 if is_small else 4.0
        self.sessions, self.clients = (22, 20) if is_small else (2_002, 100)
        self.chat = ["chat", "--clients", self.clients, "--sm"]

    def column(self, table: str, name: str) -> Costs | None:
        """`None` if it fails."""
        say(f"{table}: {name}")
        try:
            with contextlib.ExitStack() as ending, limited(SERVER_SECONDS):
                costs = (self.archiving if table == "archiving" else self.in_memory)(name, ending)
        except FAILURES as failure:
            print(f"FAILED {table}: {name}: {failure!r}", flush=True)
            return None
        print(f"{table}: {name}: " + ", ".join(f"{key} {value:,.1f}" for key, value in costs.items()), flush=True)
        return costs

    def archiving(self, name: str, ending: contextlib.ExitStack) -> Costs:
        costs: Costs = {"faults": 0}
        kind = ARCHIVING[name]
        if isinstance(kind, int):
            server = self.on_postgres(kind, ending)
        else:
            server = self.bench.server(kind, self.sessions, ending)
        with server.running():
            self.idle(server, costs)
            self.messages(server, costs)
            self.measure(server, costs, "login", "login", "--clients", 16, "--seconds", self.seconds)
            self.measure(server, costs, "presence", "presence", "--clients", min(110, self.sessions), "--window", 4,
                         "--seconds", self.seconds)
        return costs

    def in_memory(self, name: str, ending: contextlib.ExitStack) -> Costs:
        costs: Costs = {"faults": 0}
        server = self.bench.server(IN_MEMORY[name], 2 * self.clients, ending)
        groups = ["--clients", 2 * self.clients, "--seconds", self.seconds]
        with server.running():
            self.messages(server, costs)
            self.measure(server, costs, "web", *self.chat, "--websocket", "--seconds", self.seconds)
            self.measure(server, costs, "rooms", "rooms", *groups, "--window", 2)
            self.measure(server, costs, "nodes", "nodes", *groups)
        return costs

    def on_postgres(self, members: int, ending: contextlib.ExitStack) -> Deployment:
        deployment = Deployment(self.bench, Database(self.bench, ending, {}), members)
        deployment.seed("--accounts", self.sessions, "--messages", 0, "--quiet")
        return deployment

    def measure(self, server: Any, costs: Costs, name: str, *arguments: object) -> None:
        report: Report = server.load(*arguments, "--settle", 0.3, "--patience", 30)
        if wrong := faults(report):
            say(f"wrong in {name}: {wrong}")
        costs["faults"] += sum(wrong.values())
        costs[name] = cpu_per_operation(report)
        costs.update({f"{name}_{rank}": report["latency_milliseconds"][rank] for rank in ("p50", "p99")})

    def idle(self, server: Any, costs: Costs) -> None:
        pids = server.pids()
        own = pids[:-1] if len(pids) > 1 else pids
        # The first clients pay for loading code.
        server.load("idle", "--clients", CONTACTS + 1, "--seconds", 0, "--settle", 0.3)
        usage.wait_until_quiet(pids, self.seconds)
        empty = sum(map(usage.resident, usage.with_children(own)))
        report = server.load("idle", "--clients", self.sessions, "--seconds", 2.5 * self.seconds)
        costs["faults"] += sum(faults(report).values())
        memory = sum(share["resident_bytes_at_end"] for share in report["server"]["each"][:len(own)])
        costs["memory"] = (memory - empty) / self.sessions

    def messages(self, server: Any, costs: Costs) -> None:
        ordinary = [*self.chat, "--rate", ORDINARY_RATE]
        # The first messages pay for loading code and preparing statements.
        server.load(*ordinary, "--seconds", self.seconds / 4, "--settle", 0.3)
        self.measure(server, costs, "ordinary", *ordinary, "--seconds", 2 * self.seconds)
        self.measure(server, costs, "few", *self.chat, "--window", 2, "--seconds", self.seconds)
        self.measure(server, costs, "flat", *self.chat, "--seconds", self.seconds)


def machine() -> dict[str, Any]:
    def field(file: str, name: str) -> str:
        found = re.search(rf'^{name}\s*[:=]\s*"?([^"\n]+)', Path(file).read_text(), re.MULTILINE)
        return found[1] if found else platform.machine()

    return {
        "date": time.strftime("%Y-%m-%d"), "cores": len(os.sched_getaffinity(0)),
        "processor": field("/proc/cpuinfo", "model name"), "system": field("/etc/os-release", "PRETTY_NAME"),
        "memory": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
    }


def versions() -> dict[str, str]:
    """Of the other programs, without the revisions of their packages."""
    texts = {name: run("dpkg-query", "-W", "-f", "${Version}", name.lower()) for name in ("Prosody", "ejabberd")}
    texts["the backport of ejabberd"] = peers.backported_version()
    texts["PostgreSQL"] = run("psql", "--version")
    return {name: re.findall(r"\d+\.[\d.]+", text)[0] for name, text in texts.items()}
