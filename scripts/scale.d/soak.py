"""Runs the workload `day` for a long time at a steady rate, and checks that the server's memory does not grow.

The embedded store is at least ten times as large as its cache. Meanwhile, retention removes one day of history after
the other, and further accounts are registered, used and deleted. After all users have left, the server stays idle.
"Memory" is anonymous memory (RssAnon), without the pages of the program's file. The run also fails if retention has
deleted nothing.

STENTOR_PROGRAM and STENTOR_LOAD name the programs. Otherwise they are those of `cargo build --profile dist`.

The exit code is 0 if each figure reaches what it must, 1 if one does not, and 2 if the run could not be made.
"""

import argparse
import contextlib
import dataclasses
import json
import re
import statistics
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import chart
from bench import FAILURES, Bench, Failed, child, faults, say
from deployment import HTTP
from figures import Figure
from generator import Generator

# isort: split
import usage
from day_servers import StentorClusterDay, StentorDay, replace_in_file
from history import MESH_USERS, History
from servers import DOMAIN

MEBIBYTE = 1 << 20
STORE_TO_CACHE = 10
# The history, and how much of it is left when retention has done its last step.
HISTORY_DAYS, RETAINED_DAYS = 30, 20
# The part of a day for which a temporary account is used.
TEMPORARY_DAYS = 0.1
SAMPLE_SECONDS_MAX = 10

# The values at one moment, by name. Memory and disk are in bytes, and latencies in milliseconds.
Sample = dict[str, float]


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser("scale soak", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=60, help="duration of the workload [%(default)s]")
    parser.add_argument("--idle-minutes", type=float, default=20, help="time after all users have left [%(default)s]")
    parser.add_argument("--cluster", action="store_true", help="three members on PostgreSQL, not the embedded store")
    parser.add_argument("--users", type=int, default=110, help="a multiple of 11 [%(default)s]")
    parser.add_argument("--rate", type=float, default=20, help="user-days per minute [%(default)s]")
    parser.add_argument("--churn-seconds", type=float, default=30, metavar="SECONDS",
                        help="how often 11 accounts are registered, used and deleted [%(default)s]")
    parser.add_argument("--cache-megabytes", type=int, default=8, metavar="NUMBER",
                        help="the embedded store's cache [%(default)s]")
    parser.add_argument("--json", type=Path, default="soak.json", metavar="FILE", help="the samples [%(default)s]")
    parser.add_argument("--svg", type=Path, default="soak.svg", metavar="FILE", help="their plot [%(default)s]")
    options = parser.parse_args(arguments)
    if options.users < MESH_USERS or options.users % MESH_USERS:
        parser.error(f"--users must be a positive multiple of {MESH_USERS}")
    for name in ("minutes", "rate", "churn_seconds", "cache_megabytes"):
        if not getattr(options, name) > 0:
            parser.error(f"--{name.replace('_', '-')} must be above 0")
    if not options.idle_minutes >= 0:
        parser.error("--idle-minutes must be at least 0")
    return options


class Soak:
    """One run. `samples` and `results` hold what it has measured so far."""

    def __init__(self, bench: Bench, options: argparse.Namespace) -> None:
        self.bench, self.options = bench, options
        self.cache_bytes = 0 if options.cluster else options.cache_megabytes * MEBIBYTE
        self.server = self.new_server(bench.ending)
        self.members = self.members_of(self.server)
        self.archive_days = HISTORY_DAYS
        self.deleted_accounts = 0
        self.latency_log = bench.place() / "latencies"
        self.latency_offset = 0
        self.interval = min(SAMPLE_SECONDS_MAX, options.minutes)
        self.began = time.monotonic()
        self.samples: list[Sample] = []
        settings = {name: value for name, value in vars(options).items() if not isinstance(value, Path)}
        self.results: dict[str, Any] = {"build": bench.build(), "options": settings, "samples": self.samples}

    def new_server(self, ending: contextlib.ExitStack) -> Any:
        """A configured server or cluster, with an empty store."""
        kind = StentorClusterDay if self.options.cluster else StentorDay
        server = kind(self.bench.place() / "server", *self.bench.certificate, self.bench.options())
        ending.callback(server.end)
        if self.cache_bytes:
            server.more = f"[store]\ncache_bytes = {self.cache_bytes}\n"
        server.configure()
        return server

    def members_of(self, server: Any) -> list[Any]:
        return list(server.members) if self.options.cluster else [server]

    def fresh_memory(self) -> int:
        """Measured on an empty store. A start on the filled one also loads its recent writes into memory."""
        with contextlib.ExitStack() as ending:
            server = self.new_server(ending)
            ending.enter_context(server.running())
            usage.wait_until_quiet(server.pids(), 30)
            return int(sum(usage.anonymous(member.process.pid) for member in self.members_of(server)))

    def fill(self) -> None:
        say(f"filling the store with {HISTORY_DAYS} days of {self.options.users} users")
        self.server.history = History(self.options.users, HISTORY_DAYS)
        self.configure_members("archive = true\n", f"archive = true\narchive_days = {self.archive_days}\n")
        self.server.add_accounts(self.options.users)
        self.server.settle_database()
        retained = self.server.disk_bytes() * RETAINED_DAYS / HISTORY_DAYS
        if retained < STORE_TO_CACHE * self.cache_bytes:
            raise Failed(f"the store keeps {retained / MEBIBYTE:.0f} MiB, which is less than {STORE_TO_CACHE} times "
                         "its cache: raise --users, or lower --cache-megabytes")

    def stored_history(self) -> int:
        """How many entries of the history the store has. A backup shows them, whereas a query hides expired ones."""
        member = self.members[0]
        command = [self.bench.stentor, "--config", str(member.folder / "stentor.toml"), "backup", "-"]
        count = 0
        with child(command, stdout=subprocess.PIPE) as backup:
            assert backup.stdout
            for line in backup.stdout:
                entry = json.loads(line).get("entry")
                # An ID begins with the time.
                if entry and entry["id"] >> 10 < self.server.history.end:
                    count += 1
            if backup.wait():
                raise Failed("stentor backup has failed, so the work of retention is unknown")
        return count

    def configure_members(self, old: str, new: str) -> None:
        for member in self.members:
            replace_in_file(member.folder / "stentor.toml", old, new)

    def shorten_retention(self, progress: float) -> None:
        """Retention works in whole days, so the limit goes down during the run. A reload makes the server apply it."""
        days = max(RETAINED_DAYS, HISTORY_DAYS - int(progress * (HISTORY_DAYS - RETAINED_DAYS + 1)))
        if days < self.archive_days:
            self.configure_members(f"archive_days = {self.archive_days}\n", f"archive_days = {days}\n")
            self.archive_days = days
            for member in self.members:
                member.control("reload")

    def use_temporary_accounts(self) -> None:
        """Registers a mesh of accounts, lets them chat, and deletes them. A deleted name cannot be used again."""
        first = self.options.users + self.deleted_accounts
        accounts = ["--first", first, "--clients", MESH_USERS]
        self.server.load("prepare", *accounts)
        for scenario in (["prepare-rosters"], ["day", "--days", TEMPORARY_DAYS, "--day-seconds", 0]):
            if wrong := faults(self.server.load(*scenario, *accounts, "--patience", 60)):
                raise Failed(f"temporary accounts: {wrong}")
        for number in range(first, first + MESH_USERS):
            self.members[0].control("user", "delete", "--yes", f"load{number}@{DOMAIN}")
        self.deleted_accounts += MESH_USERS

    def new_latencies(self) -> list[float]:
        """Those that the generator has logged since the last call, in ascending order."""
        if not self.latency_log.exists():
            return []
        with open(self.latency_log, "rb") as log:
            log.seek(self.latency_offset)
            lines = [line for line in log if line.endswith(b"\n")]
        self.latency_offset += sum(map(len, lines))
        return sorted(float(line.split()[1]) for line in lines)

    def sample(self) -> Sample:
        """Memory and open files are summed over the members, without the database."""
        if ended := [member for member in self.members if member.process.poll() is not None]:
            raise Failed(f"the server has ended:\n{(ended[0].folder / 'output.log').read_text()[-2000:]}")
        pids = [member.process.pid for member in self.members]
        sample: Sample = {
            "minute": (time.monotonic() - self.began) / 60, "memory": sum(map(usage.anonymous, pids)),
            "open_files": sum(len(list(Path(f"/proc/{pid}/fd").iterdir())) for pid in pids),
            "disk": self.server.disk_bytes(), "cpu_seconds": usage.cpu(self.server.pids()),
        }
        if latencies := self.new_latencies():
            sample |= {"p50": statistics.median(latencies), "p99": latencies[len(latencies) * 99 // 100]}
        for member in self.members:
            with HTTP.open(f"http://127.0.0.1:{member.http_port}/metrics", timeout=60) as response:
                metrics = response.read().decode()
            for holder, value in re.findall(r'^stentor_memory_bytes\{holder="([^"]+)"\} (\S+)', metrics, re.MULTILINE):
                sample[f"holder {holder}"] = sample.get(f"holder {holder}", 0) + float(value)
        return sample

    def record_sample(self) -> None:
        self.samples.append(self.sample())
        self.save()

    def save(self) -> None:
        self.results["deleted_accounts"] = self.deleted_accounts
        self.options.json.write_text(json.dumps(self.results, indent=1) + "\n")
        self.options.svg.write_text(plot(self.samples))

    def run_workload(self, ending: contextlib.ExitStack) -> None:
        options = self.options
        day_seconds = options.users / options.rate * 60
        command = self.server.load_command(
            "day", "--clients", options.users, "--days", options.minutes * 60 / day_seconds, "--day-seconds",
            day_seconds, "--patience", 60, "--latency-log", self.latency_log, *self.server.push_options())
        generator = Generator(self.bench, ending, command)
        executor = ending.enter_context(ThreadPoolExecutor(1))
        churn: Future[None] = executor.submit(self.use_temporary_accounts)
        churn_due = time.monotonic() + options.churn_seconds
        while not generator.has_ended():
            time.sleep(self.interval)
            self.record_sample()
            self.shorten_retention(self.samples[-1]["minute"] / options.minutes)
            if churn.done() and time.monotonic() > churn_due and not generator.has_ended():
                churn.result()
                churn = executor.submit(self.use_temporary_accounts)
                churn_due += options.churn_seconds
        churn.result()
        self.results["report"] = generator.report()
        self.results["left_at_minute"] = self.samples[-1]["minute"]
        if self.results["report"]["errors"]:
            raise Failed(f"the workload did not complete: {faults(self.results['report'])}")

    def run(self) -> list[Figure]:
        self.results["fresh_memory"] = self.fresh_memory()
        self.fill()
        self.results["history_before"] = self.stored_history()
        with self.server.running(), contextlib.ExitStack() as ending:
            usage.wait_until_quiet(self.server.pids(), 30)
            self.began = time.monotonic()
            self.record_sample()
            say(f"running the workload for {self.options.minutes:g} minutes; {self.options.svg} shows the progress")
            self.run_workload(ending)
            say(f"all users have left; waiting for {self.options.idle_minutes:g} minutes")
            end = time.monotonic() + self.options.idle_minutes * 60
            while (remaining := end - time.monotonic()) > 0:
                time.sleep(min(self.interval, remaining))
                self.record_sample()
            self.results["history_after"] = self.stored_history()
        figures = list(self.figures())
        self.results["figures"] = [dataclasses.asdict(figure) for figure in figures]
        self.save()
        return figures

    def mean(self, name: str, first_minute: float, last_minute: float) -> float:
        values = [sample[name] for sample in self.samples if first_minute <= sample["minute"] <= last_minute]
        if not values:
            raise Failed("the run was too short for its figures: raise --minutes")
        return statistics.mean(values)

    def figures(self) -> Iterator[Figure]:
        """In an hour, the windows are minutes 10 to 20 and the last ten. A shorter run has shorter windows."""
        window = min(10, self.options.minutes / 6)
        wrong = faults(self.results["report"])
        windows = [(window, 2 * window), (self.options.minutes - window, self.options.minutes)]
        early, late = (self.mean("memory", *minutes) for minutes in windows)
        early_memtables, late_memtables = (self.mean("holder memtables", *minutes) for minutes in windows)
        detail = (f"{late / 1e6:.0f} MB against {early / 1e6:.0f} MB, with {late_memtables / 1e6:.0f} and "
                  f"{early_memtables / 1e6:.0f} MB of memtables; {self.deleted_accounts} accounts deleted")
        yield Figure(
            f"memory in the last {window:.3g} minutes, against minutes {window:.3g} to {2 * window:.3g}", late / early,
            1.1, 1.0, detail, faults=str(wrong) if wrong else "")
        fresh, idle = self.results["fresh_memory"], self.samples[-1]["memory"]
        caches = self.cache_bytes + self.samples[-1]["holder memtables"]
        yield Figure(
            f"memory {self.options.idle_minutes:g} minutes after all have left, less the store's configured caches, "
            "against a fresh start", max(0, idle - caches) / fresh, 3, 1.5,
            f"{idle / 1e6:.0f} MB less {caches / 1e6:.0f} MB, against {fresh / 1e6:.0f} MB")
        before, after = self.results["history_before"], self.results["history_after"]
        # The server may keep an entry for a day after it has expired.
        expired = before * (HISTORY_DAYS - self.archive_days - 1) // HISTORY_DAYS
        yield Figure("entries of the history that retention has deleted", before - after, 1, max(1, expired),
                     f"{after:,} of {before:,} are left, with archive_days = {self.archive_days}", is_more_better=True)


def plot(samples: list[Sample]) -> str:
    def line(name: str, unit: float = 1) -> list[tuple[float, float]]:
        return [(sample["minute"], sample[name] / unit) for sample in samples if name in sample]

    holders = sorted({name for sample in samples for name in sample if name.startswith("holder ")})
    memory = {"anonymous": line("memory", 1e6)} | {name.removeprefix("holder "): line(name, 1e6) for name in holders}
    return chart.lines({
        "memory, MB": memory, "open files": {"all members": line("open_files")},
        "disk, MB": {"store": line("disk", 1e6)},
        "latency of a message, ms": {"p99": line("p99"), "median": line("p50")},
    }, "minutes")


def main(arguments: list[str]) -> int:
    options = parse(arguments)
    try:
        with contextlib.ExitStack() as ending:
            figures = Soak(Bench(ending), options).run()
    except FAILURES as failure:
        say(f"soak: {failure if isinstance(failure, Failed | SystemExit) else repr(failure)}")
        return 2
    except KeyboardInterrupt:
        say("soak: stopped")
        return 2
    print(*figures, f"written: {options.json}, {options.svg}", sep="\n")
    return 0 if all(figure.reaches(figure.must) for figure in figures) else 1
