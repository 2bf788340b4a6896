"""The run of scripts/benchmarks: the tables of the manual, each with a column for each server."""

import contextlib
import dataclasses
import itertools
import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import capacity
import family
import operations
from bench import COMPARE, FAILURES, Bench, machine, run, say

# isort: split
import day
import day_cpu
import day_disk
import day_memory
import day_sizes
from day_peers import ProsodyDay, ProsodyFilesDay
from day_servers import Site, StentorDay
from newest import Peer

# Bytes do not depend on the state of the machine. So the peers' columns of these tables also hold for another build.
BYTE_TABLES = ["disk", "memory"]
# All servers take turns in each of RUNS runs. A column of these tables has the median, and the single `runs`.
MEDIANS: dict[str, Callable[[list[Any]], dict[str, Any]]] = {
    "operations": operations.median, "capacity": capacity.median,
}
RUNS = 3
TABLES = [*BYTE_TABLES, "family", "cpu", *MEDIANS]
PEERS = [kind.name for kind in day.KINDS.values() if issubclass(kind, Peer)]
SMALL_DAY = dataclasses.replace(day_sizes.QUICK, users=11, slice_seconds=2, history_days=1, idle_users=22, messages=100)


class Benchmark:
    """Measures what its file lacks, and saves the file after each column."""

    def __init__(self, bench: Bench, file: Path, is_small: bool, idle_users: int | None) -> None:
        self.bench, self.file, self.is_small = bench, file, is_small
        self.site = Site(bench.folder, bench.certificate, bench.options())
        self.day_sizes = SMALL_DAY if is_small else day_sizes.FULL
        self.memory_sizes = dataclasses.replace(self.day_sizes, idle_users=idle_users or self.day_sizes.idle_users)
        self.failed: list[str] = []
        self.results: dict[str, Any] = {
            "build": bench.build(), "is_small": is_small, "machine": machine(), "postgres": postgres_version(),
            "sizes": dataclasses.asdict(self.day_sizes), **{table: {} for table in TABLES},
        }
        earlier = json.loads(file.read_text()) if file.exists() else {}
        if earlier.get("sizes") != self.results["sizes"]:
            return
        if earlier["build"] == self.results["build"]:
            self.results = earlier
            return
        for table in BYTE_TABLES:
            self.results[table] = {name: column for name, column in earlier[table].items() if name in PEERS}

    def measure(self, tables: list[str], kinds: list[Any], previous: Path | None) -> None:
        COMPARE["install"]([package for kind in kinds for package in kind.packages])
        for table in tables:
            columns = self.columns(table, kinds, previous)
            if table in MEDIANS:
                self.measure_in_turns(table, columns)
                continue
            missing = [name for name in columns if name not in self.results[table]]
            if table == "cpu" and missing:
                # All servers play the day together.
                with self.step(table):
                    self.results[table] = day_cpu.measure(self.site, kinds, self.day_sizes)
                continue
            for name in missing:
                with self.step(f"{table}: {name}"):
                    self.results[table][name] = self.column(table, *columns[name], earlier={})

    def measure_in_turns(self, table: str, columns: dict[str, tuple[Any, Site]]) -> None:
        for number, name in itertools.product(range(1, runs_of(self.results) + 1), columns):
            earlier = self.results[table].get(name, {"runs": []})
            if len(earlier["runs"]) < number:
                with self.step(f"{table}: {name}, run {number}"):
                    runs = [*earlier["runs"], self.column(table, *columns[name], earlier=earlier)]
                    self.results[table][name] = MEDIANS[table](runs) | {"runs": runs}

    def columns(self, table: str, kinds: list[Any], previous: Path | None) -> dict[str, tuple[Any, Site]]:
        columns = {kind.name: (kind, self.site) for kind in kinds_of(table, kinds)}
        if table == "capacity" and previous:
            site = dataclasses.replace(self.site, options=self.bench.options(self.bench.copy(previous)))
            columns[f"{run(previous, '--version').strip().capitalize()}, earlier build"] = StentorDay, site
        return columns

    @contextlib.contextmanager
    def step(self, title: str) -> Iterator[None]:
        """Saves the results afterwards. A failure does not end the run."""
        say(title)
        try:
            yield
        except FAILURES as failure:
            say(f"FAILED: {failure}")
            self.failed.append(title)
        self.file.write_text(json.dumps(self.results, indent=1) + "\n")

    def column(self, table: str, kind: Any, site: Site, earlier: dict[str, Any]) -> dict[str, Any]:
        """`earlier` is what the runs so far have measured."""
        if table == "disk":
            return dict(day_disk.measure(site, kind, self.day_sizes))
        if table == "memory":
            return dict(day_memory.measure(site, kind, self.memory_sizes))
        if table == "family":
            return family.measure(site, 1 if self.is_small else family.HISTORY_DAYS)
        if table == "operations":
            with site.deployed(kind, operations.ACCOUNTS) as server:
                return operations.measure(server, 0.5 if self.is_small else 3)
        sizes = capacity.SMALL if self.is_small else capacity.FULL
        with site.deployed(kind, sizes.clients) as server:
            return capacity.measure(server, sizes, earlier.get("capacity"))


def kinds_of(table: str, kinds: list[Any]) -> list[Any]:
    """The columns of a table, in a run that measures these servers."""
    if table == "family":
        return [kind for kind in kinds if kind is StentorDay]
    if table == "capacity" and ProsodyDay in kinds:
        return [ProsodyFilesDay, *kinds]
    return kinds


def column_names(table: str) -> list[str]:
    """Those of the manual's table, in its order."""
    return [kind.name for kind in kinds_of(table, list(day.KINDS.values()))]


def runs_of(results: dict[str, Any]) -> int:
    return 2 if results["is_small"] else RUNS


def missing_columns(results: dict[str, Any]) -> list[str]:
    def is_measured(table: str, name: str) -> bool:
        column = results.get(table, {}).get(name)
        return bool(column) and (table not in MEDIANS or len(column.get("runs", [])) >= runs_of(results))

    return [f"{table}: {name}" for table in TABLES for name in column_names(table) if not is_measured(table, name)]


def day_results(results: dict[str, Any]) -> dict[str, Any]:
    """The day, in the form of `scripts/compare --tables day`."""
    servers = {
        name: column | {"costs": column["costs"] | results["disk"][name] | results["memory"][name]}
        for name, column in results["cpu"].items()
    }
    return {key: results["machine"][key] for key in ("date", "cores")} | {"sizes": results["sizes"], "servers": servers}


def postgres_version() -> str:
    run(Path(__file__).resolve().parents[1] / "lib/postgres.sh", "install")
    return str(re.findall(r"\d+\.[\d.]+", run("psql", "--version"))[0])
