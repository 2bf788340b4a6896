"""The table of scripts/compare --tables day: what a user costs, measured with `stentor-load day`."""

import argparse
import contextlib
import dataclasses
import os
import random
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import history
import usage
from client import Client
from day_servers import EjabberdDay, ProsodyDay, StentorClusterDay, StentorDay, StentorPostgresDay
from durable import debian_version
from history import MESH_USERS, History
from rows import faults
from servers import DOMAIN

KINDS = {
    "prosody": ProsodyDay, "ejabberd": EjabberdDay, "stentor": StentorDay, "stentor-postgres": StentorPostgresDay,
    "stentor-cluster": StentorClusterDay,
}
QUICK_KINDS = "prosody,ejabberd,stentor,stentor-postgres"
PATIENCE = ["--patience", 60, "--settle", 0.5]
QUIET_SECONDS_MAX = 20
# Messages whose size on disk is measured go to so many recipients, in batches of this size.
RECIPIENTS, BATCH = 5, 20

# The figures of one server, by name. CPU and latencies are in milliseconds, memory and disk in bytes.
Costs = dict[str, float]


@dataclasses.dataclass(frozen=True)
class DaySizes:
    users: int
    day_seconds: int
    history_days: int
    # Further users, who only log in, so that the memory of a user can be told from that of the server.
    idle_users: int
    # Messages of each kind whose size on disk is measured.
    messages: int


FULL = DaySizes(users=330, day_seconds=360, history_days=30, idle_users=1_100, messages=10_000)
QUICK = DaySizes(users=33, day_seconds=30, history_days=30, idle_users=110, messages=1_000)
FLAGS = {
    "users": "users who play a day, a multiple of 11", "day_seconds": "seconds into which the day is compressed",
    "history_days": "days of chats in their archives", "idle_users": "users for the row of memory, a multiple of 11",
    "messages": "messages for each row of disk per message",
}


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("sizes of --tables day")
    for name, text in FLAGS.items():
        defaults = f"[{getattr(FULL, name)}, quick: {getattr(QUICK, name)}]"
        group.add_argument(f"--{name.replace('_', '-')}", type=int, metavar="NUMBER", help=f"{text} {defaults}")


def sizes_of(options: argparse.Namespace) -> DaySizes:
    given = {name: getattr(options, name) for name in FLAGS if getattr(options, name) is not None}
    sizes = dataclasses.replace(QUICK if options.quick else FULL, **given)
    if any(count < MESH_USERS or count % MESH_USERS for count in (sizes.users, sizes.idle_users)):
        sys.exit(f"--users and --idle-users must be positive multiples of {MESH_USERS}")
    if sizes.messages < BATCH or min(sizes.day_seconds, sizes.history_days) < 0:
        sys.exit(f"--messages must be at least {BATCH}, and --day-seconds and --history-days at least 0")
    return sizes


def say(server: Any, text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {server.name}: {text}", file=sys.stderr, flush=True)


def play(server: Any, *arguments: object) -> dict[str, Any]:
    """Runs `stentor-load day`. A run that did not complete has no usable figures."""
    report: dict[str, Any] = server.load("day", *arguments, *PATIENCE)
    if report["errors"]:
        sys.exit(f"{server.name}: the day did not complete: {faults(report)}")
    return report


def memory_per_user(server: Any, own: list[int], sizes: DaySizes) -> float:
    """The growth of the server's memory for each user who has both devices connected."""
    # The first users pay for loading code.
    play(server, "--days", 0, "--first", sizes.users, "--clients", MESH_USERS)
    before = sum(map(usage.resident, usage.with_children(own)))
    report = play(server, "--days", 0, "--first", sizes.users + MESH_USERS, "--clients", sizes.idle_users)
    after: int = sum(share["resident_bytes_at_end"] for share in report["server"]["each"] if share["pid"] in own)
    return float(after - before) / sizes.idle_users


def disk_per_message(server: Any, sizes: DaySizes, children: Callable[[random.Random, str], str]) -> float:
    """The growth of the store for each delivered message, which is in the archives of both its users."""
    entrance = server.members[0] if isinstance(server, StentorClusterDay) else server
    names = [f"load{sizes.users + number}" for number in range(RECIPIENTS + 1)]
    sender, *recipients = clients = [Client(entrance, name) for name in names]
    for client in clients:
        client.send("<presence/>")
        client.result("type='get'", "<query xmlns='jabber:iq:roster'/>")
    rng = random.Random(children.__name__)
    batches = sizes.messages // BATCH
    before = server.disk_bytes()
    for batch in range(batches):
        number = batch % RECIPIENTS
        ids = [history.random_id(rng) for _ in range(BATCH)]
        sender.send("".join(
            f"<message type='chat' to='{names[number + 1]}@{DOMAIN}' id='{id_}'>{children(rng, id_)}</message>"
            for id_ in ids
        ))
        recipients[number].read_until(ids[-1])
        recipients[number].received.clear()
    for client in clients:
        client.close()
    usage.wait_until_quiet(server.pids(), QUIET_SECONDS_MAX)
    return float(server.disk_bytes() - before) / (batches * BATCH)


def measure_server(server: Any, sizes: DaySizes) -> dict[str, Any]:
    say(server, f"filling the store with {sizes.history_days} days of {sizes.users} users")
    server.configure()
    server.add_accounts(sizes.users + MESH_USERS + sizes.idle_users)
    server.settle_database()
    with server.running():
        database = [server.postgres.pid()] if server.postgres else []
        own = [pid for pid in server.pids() if pid not in database]
        usage.wait_until_quiet(own + database, QUIET_SECONDS_MAX)
        say(server, f"logging in {sizes.idle_users} users")
        costs: Costs = {"memory": memory_per_user(server, own, sizes)}
        # Rooms, avatars and push registrations are stored once, and are no part of a day's growth.
        users = ["--clients", sizes.users, *server.push_options()]
        play(server, *users, "--days", 0)
        usage.wait_until_quiet(own + database, QUIET_SECONDS_MAX)
        say(server, "playing the day")
        before = server.disk_bytes()
        report = play(server, *users, "--day-seconds", sizes.day_seconds)
        usage.wait_until_quiet(own + database, QUIET_SECONDS_MAX)
        costs |= costs_of(report, own, server.disk_bytes() - before)
        say(server, "measuring the size of messages")
        costs["text_disk"] = disk_per_message(server, sizes, history.natural)
        costs["encrypted_disk"] = disk_per_message(server, sizes, history.encrypted)
    return {"costs": costs, "report": report}


def costs_of(report: dict[str, Any], own: list[int], disk_growth: int) -> Costs:
    day, shares = report["day"], report["server"]["each"]
    cpu = report["server"]["cpu_seconds"] * 1000 / day["user_days"]
    server_cpu = sum(share["cpu_seconds"] for share in shares if share["pid"] in own) * 1000 / day["user_days"]
    latencies = {"delivery": report["latency_milliseconds"], **day["catch_up_milliseconds"]}
    return {
        "cpu": cpu, "server_cpu": server_cpu, "database_cpu": max(0, cpu - server_cpu),
        "disk": disk_growth / day["user_days"],
        "resident": sum(share["resident_bytes_at_end"] for share in shares if share["pid"] in own),
        **{f"{name}_{rank}": ranks[rank] for name, ranks in latencies.items() for rank in ("p50", "p99")},
        "seconds": report["seconds"], "pushes": day["events"].get("pushes", 0) / day["user_days"],
        "refused_resumptions": day["events"].get("refused_resumptions", 0), "faults": sum(faults(report).values()),
    }


def measure(kinds: list[Any], folder: Path, pair: tuple[Path, Path], options: argparse.Namespace) -> dict[str, Any]:
    """Measures one server after the other. A server that fails has an `error`, and the others are still measured."""
    sizes = sizes_of(options)
    past = History(sizes.users, sizes.history_days)
    version = subprocess.check_output([options.stentor, "--version"], text=True).split()[1]
    results: dict[str, Any] = {
        "date": time.strftime("%Y-%m-%d"), "cores": len(os.sched_getaffinity(0)), "sizes": dataclasses.asdict(sizes),
        "servers": {},
    }
    for kind in kinds:
        try:
            with contextlib.ExitStack() as ending:
                server = kind(folder / kind.__name__.lower(), *pair, options)
                ending.callback(server.end)
                server.history = past
                result = measure_server(server, sizes)
        except (Exception, SystemExit) as failure:
            if isinstance(failure, SystemExit) and failure.code == "stopped":
                raise
            result = {"error": str(failure) if isinstance(failure, SystemExit) else repr(failure)}
            say(kind, f"FAILED: {result['error']}")
        result["version"] = debian_version(kind.packages[0]) if kind.packages else version
        results["servers"][kind.name] = result
    return results


def latency(name: str) -> Callable[[Costs], str]:
    return lambda costs: f"{costs[f'{name}_p50']:,.1f}/{costs[f'{name}_p99']:,.0f} ms" if f"{name}_p50" in costs else ""


# The title of each row, and how its cell is made. The README has the first three.
ROWS: dict[str, Callable[[Costs], str]] = {
    "CPU per user and day, with the database": lambda costs: f"{costs['cpu']:,.0f} ms",
    "memory per user, with two devices connected": lambda costs: f"{costs['memory'] / 1e3:,.0f} kB",
    "disk per user and day": lambda costs: f"{costs['disk'] / 1e3:,.0f} kB",
    "the database's part of that CPU time": lambda costs: f"{costs['database_cpu']:,.0f} ms",
    "memory of the server after the day": lambda costs: f"{costs['resident'] / 1e6:,.0f} MB",
    "disk per archived message, 100 bytes of text": lambda costs: f"{costs['text_disk']:,.0f} bytes",
    "disk per archived message, encrypted": lambda costs: f"{costs['encrypted_disk']:,.0f} bytes",
    "delivery of a message, median/p99": latency("delivery"),
    "resumption until caught up, median/p99": latency("resumptions"),
    "login until caught up, median/p99": latency("logins"),
    "pushes per user and day": lambda costs: f"{costs['pushes']:,.0f}",
    "duration of the day": lambda costs: f"{costs['seconds']:,.0f} s",
    "refused resumptions": lambda costs: f"{costs['refused_resumptions']:,.0f}",
    "lost, changed or refused messages": lambda costs: f"{costs['faults']:,.0f}",
}


def markdown(servers: dict[str, Any], corner: str = "", rows: int = len(ROWS)) -> str:
    lines = [f"| {corner} | {' | '.join(servers)} |".replace("|  |", "| |"), "|---|" + "---:|" * len(servers)]
    for title, cell in list(ROWS.items())[:rows]:
        cells = [cell(result["costs"]) if "costs" in result else "failed" for result in servers.values()]
        lines.append(f"| {title} | {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"
