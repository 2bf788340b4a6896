"""The CPU time of a day: at a real pace, and at a higher one. All servers play the same slices in the same minutes.

Together they leave most of the machine idle, so they hardly meet. Whatever slows the machine slows them alike.
"""

import contextlib
import itertools
import json
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import usage
from day_servers import PATIENCE, Costs, Site
from day_sizes import DaySizes
from history import History
from rows import faults

# Long enough for each phone to have slept, and for most chats to have unread messages.
WARM_UP_DAYS = 0.04


class Player:
    """The clients of one server. They log in and warm up at once, and then wait for `play`."""

    def __init__(self, server: Any, sizes: DaySizes, process: subprocess.Popen[str]) -> None:
        self.server, self.sizes, self.process = server, sizes, process

    @classmethod
    @contextlib.contextmanager
    def started(cls, server: Any, sizes: DaySizes, seed: int) -> Iterator[Player]:
        command = server.load_command(
            "day", "--clients", sizes.users, "--days", sizes.played_days(), "--day-seconds", sizes.day_seconds,
            "--warm-up-days", WARM_UP_DAYS, "--seed", seed, "--start-on-input", *server.push_options(), *PATIENCE,
        )
        pipes: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with subprocess.Popen(command, text=True, **pipes) as process:
            try:
                yield cls(server, sizes, process)
            finally:
                process.kill()

    def wait_until_ready(self) -> None:
        assert self.process.stderr
        if (line := self.process.stderr.readline()) != "ready\n":
            sys.exit(f"{self.server.name}: {line}{self.process.stderr.read()}")
        self.server.settle_database()
        self.server.wait_until_quiet()
        self.server.say("ready")

    def play(self) -> dict[str, Any]:
        """Measures the server while nobody acts, and then in each slice. Returns its part of the results."""
        assert self.process.stdin
        pids, idle_seconds = self.server.pids(), self.sizes.idle_seconds()
        before = usage.cpu(pids)
        time.sleep(idle_seconds)
        samples, began = [usage.cpu(pids)], time.monotonic()
        print(file=self.process.stdin, flush=True)
        slice_seconds = self.sizes.played_days() * self.sizes.day_seconds / self.sizes.runs
        for number in range(1, self.sizes.runs):
            time.sleep(max(0, began + number * slice_seconds - time.monotonic()))
            samples.append(usage.cpu(pids))
        output, error = self.process.communicate()
        if not output.startswith("{"):
            sys.exit(f"{self.server.name}: {error}")
        report = self.server.completed(json.loads(output))
        # The generator knows when the last slice has ended.
        samples.append(samples[0] + report["server"]["cpu_seconds"])
        user_days = report["day"]["user_days"] / self.sizes.runs
        slices = [(end - start) * 1000 / user_days for start, end in itertools.pairwise(samples)]
        costs = self.costs(report) | {
            "cpu_min": min(slices), "cpu_max": max(slices), "idle_cores": (samples[0] - before) / idle_seconds,
        }
        return {"version": self.server.version(), "costs": costs, "report": report}

    def costs(self, report: dict[str, Any]) -> Costs:
        day, own = report["day"], self.server.own_pids()
        shares = [share for share in report["server"]["each"] if share["pid"] in own]
        cpu = report["server"]["cpu_seconds"] * 1000 / day["user_days"]
        server_cpu = sum(share["cpu_seconds"] for share in shares) * 1000 / day["user_days"]
        latencies = {"delivery": report["latency_milliseconds"], **day["catch_up_milliseconds"]}
        return {
            "cpu": cpu, "server_cpu": server_cpu, "database_cpu": max(0, cpu - server_cpu),
            "resident": sum(share["resident_bytes_at_end"] for share in shares),
            **{f"{name}_{rank}": ranks[rank] for name, ranks in latencies.items() if ranks for rank in ("p50", "p99")},
            "seconds": report["seconds"], "pushes": day["events"].get("pushes", 0) / day["user_days"],
            "refused_resumptions": day["events"].get("refused_resumptions", 0), "faults": sum(faults(report).values()),
        }


def play_together(servers: list[Any], sizes: DaySizes, seed: int) -> list[dict[str, Any]]:
    with ThreadPoolExecutor(len(servers)) as threads, contextlib.ExitStack() as ending:
        players = [ending.enter_context(Player.started(server, sizes, seed)) for server in servers]
        for player in players:
            player.wait_until_ready()
        return list(threads.map(Player.play, players))


def measure(site: Site, kinds: list[Any], sizes: DaySizes) -> dict[str, dict[str, Any]]:
    """For each server: its `version`, its `costs`, and the generator's `report`. The costs at the higher pace have the
    prefix `busy_`."""
    history = History(sizes.users, sizes.history_days)
    with contextlib.ExitStack() as ending:
        servers = []
        for kind in kinds:
            servers.append(ending.enter_context(site.deployed(kind, sizes.users, history)))
            ending.enter_context(servers[-1].running())
            servers[-1].say(f"started with {sizes.users} users and {sizes.history_days} days of history")
        results = play_together(servers, sizes, seed=1)
        for result, busy in zip(results, play_together(servers, sizes.busy(), seed=2), strict=True):
            result["costs"] |= {f"busy_{name}": cost for name, cost in busy["costs"].items()}
        return dict(zip((kind.name for kind in kinds), results, strict=True))
