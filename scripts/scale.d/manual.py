"""Writes the results of scripts/benchmarks into the manual, between marks in its pages."""

import re
import textwrap
from pathlib import Path
from typing import Any

import chart
import day
import figures
import sizing
import threads
from rows import faults

TITLES = {
    "ordinary": "CPU per chat message, 200 per second",
    "few": "CPU per chat message, full load, 4 in flight",
    "flat": "CPU per chat message, full load, 32 in flight",
    "login": "CPU per login",
    "presence": "CPU per presence delivered",
    "memory": "memory per idle client",
    "web": "CPU per chat message over WebSocket, full load",
    "rooms": "CPU per delivery in rooms of 20",
    "nodes": "CPU per notification of nodes with 20 subscribers",
    "faults": "lost, duplicated, out of order or refused",
}
HEADLINES = ["ordinary", "few", "login", "memory"]
# The rows of scripts/scale that have a table of their own.
LATENCY_ROWS = ["stalls", "node"]
# The README shows so many rows of the day, for these servers.
DAY_HEADLINES, DAY_SERVERS = 3, ["Prosody", "ejabberd", "Stentor", "Stentor on PostgreSQL"]

# The figures of each server, by its name.
Columns = dict[str, dict[str, float]]


def show(name: str, value: float) -> str:
    if name == "faults":
        return f"{value:,.0f}"
    return f"{value / 1e3:,.0f} kB" if name == "memory" else f"{value:,.{1 if value < 10 else 0}f} µs"


def cell(name: str, costs: dict[str, float]) -> str:
    """A figure, with the median and the 99th percentile of its delay."""
    delays = [costs[key] for key in (f"{name}_p50", f"{name}_p99") if key in costs]
    shown = "/".join(f"{delay:,.{1 if delay < 10 else 0}f}" for delay in delays)
    return show(name, costs[name]) + (f" ({shown} ms)" if delays else "")


def table(lines: list[list[str]]) -> str:
    head, *rest = [f"| {' | '.join(cells)} |\n".replace("|  |", "| |") for cells in lines]
    return "".join([head, "|---|" + "---:|" * (len(lines[0]) - 1) + "\n", *rest])


def comparison(columns: Columns) -> str:
    names = [name for name in TITLES if all(name in costs for costs in columns.values())]
    lines = [[TITLES[name], *(cell(name, costs) for costs in columns.values())] for name in names]
    return table([["", *columns], *lines])


def origin(results: dict[str, Any]) -> str:
    machine = results["machine"]
    others = ", ".join(f"{name} {version}" for name, version in results["versions"].items())
    text = (f"Measured on {machine['date']} with Stentor {results['build']['version']}, {others}. The machine had "
            f"{machine['cores']} cores ({machine['processor']}), {machine['memory'] / 2**30:.0f} GB of memory, and "
            f"{machine['system']}.")
    return textwrap.fill(text, 120) + "\n"


def blocks(results: dict[str, Any], scale: dict[str, Any] | None) -> dict[str, dict[str, str]]:
    """The texts for each page, by the names of their marks."""
    return {
        "docs/benchmarks.md": {
            "machine": origin(results),
            "default settings": comparison(results["archiving"]),
            "in memory": comparison(results["in_memory"]),
            **({"large deployments": large(scale["rows"])} if scale else {}),
        },
    }


def day_blocks(results: dict[str, Any]) -> dict[str, dict[str, str]]:
    """The same for the results of `scripts/compare --tables day`."""
    servers, sizes = results["servers"], results["sizes"]
    if missing := [name for name in [*DAY_SERVERS, *servers] if "costs" not in servers.get(name, {})]:
        raise ValueError(f"the day was not measured on: {', '.join(dict.fromkeys(missing))}")
    sized = next(name for name in sizing.SIZED if name in servers)
    costs = servers[sized]["costs"]
    headline = {name: servers[name] for name in DAY_SERVERS}
    versions = ", ".join(f"{name} {servers[name]['version']}" for name in ("Stentor", "Prosody", "ejabberd"))
    conditions = (f"Measured on {results['date']} on {results['cores']} cores, with {versions}. {sizes['users']:,} "
                  f"users with {sizes['history_days']} days of history played a day in {sizes['day_seconds']} seconds.")
    introduction = ("The cost of a user with two devices, who sends 42 encrypted messages "
                    "[a day](docs/benchmarks.md#a-day). Prosody and ejabberd use PostgreSQL.")
    return {
        "README.md": {
            "day": f"{textwrap.fill(introduction, 120)}\n\n{day.markdown(headline, 'a day', DAY_HEADLINES)}",
        },
        "docs/benchmarks.md": {"day": f"{textwrap.fill(conditions, 120)}\n\n{day.markdown(servers)}"},
        "docs/sizing.md": {
            "needs": table(sizing.computed(costs)),
            "assumptions": table([["assumed", ""], *map(list, sizing.ASSUMED)]),
            "costs": table(sizing.measured(sized, costs)),
        },
    }


def large(rows: dict[str, Any]) -> str:
    """The many rows that compare two releases say nothing about today's, so they are left out."""
    return figures.markdown({name: row for name, row in rows.items()
                             if not name.startswith("previous") and name not in LATENCY_ROWS})


def replaced(page: str, name: str, text: str) -> str:
    marks = rf"(<!-- {name}: made by ./scripts/benchmarks -->\n).*?(<!-- end of {name} -->)"
    page, count = re.subn(marks, lambda found: found[1] + text + found[2], page, flags=re.DOTALL)
    if count != 1:
        raise ValueError(f"the marks of `{name}` are missing")
    return page


def updated(root: Path, pages: dict[str, dict[str, str]]) -> dict[str, str]:
    """The text of each page, with these blocks in it."""
    files = {}
    for file, texts in pages.items():
        files[file] = (root / file).read_text()
        for name, text in texts.items():
            files[file] = replaced(files[file], name, text)
    return files


def save(root: Path, files: dict[str, str]) -> list[str]:
    for file, text in files.items():
        (root / file).write_text(text)
    return list(files)


def write_day(root: Path, results: dict[str, Any]) -> list[str]:
    """Writes all files or none, and returns their names."""
    return save(root, updated(root, day_blocks(results)))


def write_latency(root: Path, rows: dict[str, Any]) -> list[str]:
    """`rows` are results of scripts/scale."""
    measured = {name: rows[name] for name in LATENCY_ROWS if name in rows}
    if not measured:
        raise ValueError(f"none of these rows was measured: {', '.join(LATENCY_ROWS)}")
    return save(root, updated(root, {"docs/benchmarks.md": {"latency": figures.markdown(measured)}}))


def write_threads(root: Path, results: list[dict[str, Any]]) -> list[str]:
    """`results` are those of `scripts/compare --tables threads`."""
    names = [kind.name for kind in threads.KINDS.values()]
    lines = [["", "default threads", "7 threads", "ratio"]]
    for result in results:
        if list(result["figures"]) != names:
            raise ValueError("the results are not those of both servers of `./scripts/compare --tables threads`")
        if any(faults(report) for reports in result["reports"].values() for report in reports):
            raise ValueError(f"a run had errors: {result['title']}")
        default, many = result["figures"].values()
        lines.append([result["title"], show("cpu", default), show("cpu", many), f"{many / default:.2f}"])
    return save(root, updated(root, {"docs/benchmarks.md": {"threads": table(lines)}}))


def write(root: Path, results: dict[str, Any], scale: dict[str, Any] | None) -> list[str]:
    """Writes all files or none, and returns their names."""
    files = updated(root, blocks(results, scale))
    columns = results["archiving"].items()
    files["docs/benchmarks.svg"] = chart.svg([
        (TITLES[name], [(server, costs[name], show(name, costs[name])) for server, costs in columns])
        for name in HEADLINES
    ])
    return save(root, files)
