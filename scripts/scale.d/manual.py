"""Writes the results of scripts/benchmarks into the manual, between marks in its pages."""

import re
import statistics
import textwrap
from pathlib import Path
from typing import Any

import capacity
import chart
import figures
import isolation
import operations
import positions
import published
import sizing

# isort: split
import day
import threads
from day_sizes import BUSY_FACTOR
from rows import faults

# The README shows these rows of the day.
HEADLINES = [day.CPU, day.BUSY_CPU, day.PUSHES, day.DISK, day.MEMORY_BASE, day.MEMORY]
CAPACITY = "capacity, in messages per second"
# The text around the tables needs these columns.
NEEDED_SERVERS = ["Prosody", "ejabberd", "Stentor", "Stentor on PostgreSQL"]
# The rows of scripts/scale by which an operator sizes a deployment.
SCALE_ROWS = ["logins", "overload", "sessions", "node", "takeover"]
# The title, the unit and the number of decimals of each figure of `positions`.
POSITION_ROWS = {
    "cpu": ("CPU per position", "µs", 0),
    "p50": ("latency to the subscriber, median", "ms", 2),
    "p99": ("latency to the subscriber, p99", "ms", 1),
    "commits": ("commits per position", "", 2),
    "memory": ("memory per connected device", "kB", 0),
    "device_bytes": ("traffic of the device per position", "bytes", 0),
    "dispatcher_bytes": ("traffic of the subscriber per position", "bytes", 0),
    "lost": (f"lost in a crash, of {positions.QUEUED} acknowledged positions", "", 0),
}
# The title, the unit and the number of decimals of each figure of `isolation`.
ISOLATION_ROWS = {
    "calm_p50": ("chats on a calm server, median", "ms", 1),
    "calm_p99": ("chats on a calm server, p99", "ms", 1),
    "flood_p50": ("chats during the flood, median", "ms", 1),
    "flood_p99": ("chats during the flood, p99", "ms", 1),
    "flood_rate": ("deliveries of the flood per second", "", 0),
    "flood_server_share": ("CPU of the server during the flood", "%", 0),
    "flood_client_share": ("CPU of the flood's clients", "%", 0),
    "logins_p50": ("chats during the wave of logins, median", "ms", 1),
    "logins_p99": ("chats during the wave of logins, p99", "ms", 1),
    "logins_rate": ("logins of the wave per second", "", 0),
    "logins_server_share": ("CPU of the server during the wave", "%", 0),
    "logins_client_share": ("CPU of the wave's clients", "%", 0),
    "faults": ("lost, duplicated, out of order or refused", "", 0),
}
# A ratio of these figures would say nothing.
WITHOUT_RATIO = ["lost", "faults", *(key for key in ISOLATION_ROWS if key.endswith("_share"))]

# The texts for each page, by the names of their marks.
Blocks = dict[str, dict[str, str]]


def table(lines: list[list[str]]) -> str:
    head, *rest = [f"| {' | '.join(cells)} |\n".replace("|  |", "| |") for cells in lines]
    return "".join([head, "|---|" + "---:|" * (len(lines[0]) - 1) + "\n", *rest])


def paragraph(text: str) -> str:
    return textwrap.fill(text, 120, break_long_words=False, break_on_hyphens=False) + "\n"


def list_item(text: str) -> str:
    return textwrap.fill(text, 120, initial_indent="- ", subsequent_indent="  ", break_on_hyphens=False)


def microseconds(value: float) -> str:
    return f"{value:,.{1 if value < 10 else 0}f} µs"


def operations_table(columns: dict[str, Any]) -> str:
    def cell(column: dict[str, Any], name: str) -> str:
        return median_with_range([run[name] for run in column["runs"]], "", int(column[name] < 10))

    lines = [[title, *(cell(column, name) for column in columns.values())] for name, title in operations.TITLES.items()]
    wrong = ["lost, duplicated, out of order or refused", *(f"{column['faults']:,}" for column in columns.values())]
    return table([["CPU in µs, with the database", *columns], *lines, wrong])


def capacity_cell(column: dict[str, Any]) -> str:
    return median_with_range([run["capacity"] for run in column["runs"]], "", 0)


def capacity_table(columns: dict[str, Any]) -> str:
    proofs = [capacity.proof_of(column) for column in columns.values()]
    return table([
        ["", *columns],
        [CAPACITY, *map(capacity_cell, columns.values())],
        ["latency at that rate, median/p99", *(f"{proof['p50']:.1f}/{proof['p99']:.0f} ms" for proof in proofs)],
    ])


def threads_table(results: list[dict[str, Any]]) -> str:
    """`results` are those of `scripts/compare --tables threads`."""
    names = [kind.name for kind in threads.KINDS.values()]
    lines = [["", "default threads", "7 threads", "ratio"]]
    for result in results:
        if list(result["figures"]) != names:
            raise ValueError("the results are not those of both servers of `./scripts/compare --tables threads`")
        if any(faults(report) for reports in result["reports"].values() for report in reports):
            raise ValueError(f"a run had errors: {result['title']}")
        default, many = result["figures"].values()
        lines.append([result["title"], microseconds(default), microseconds(many), f"{many / default:.2f}"])
    return table(lines)


def median_with_range(values: list[float], unit: str, decimals: int) -> str:
    """The range is left out if its ends look the same."""
    low, median, high = (f"{value:,.{decimals}f}" for value in (min(values), statistics.median(values), max(values)))
    text = f"{median} {unit}".strip()
    return text if low == high else f"{text} ({low} to {high})"


def positions_table(servers: dict[str, Any]) -> str:
    return rounds_table(servers, POSITION_ROWS, [name for name in servers if name != "Stentor"])


def isolation_table(servers: dict[str, Any]) -> str:
    return rounds_table(servers, ISOLATION_ROWS, [name for name in ("ejabberd", isolation.EARLIER) if name in servers])


def ratio(ours: list[float], theirs: list[float]) -> str:
    """The ratio of the medians, with at least two significant digits."""
    value = statistics.median(ours) / statistics.median(theirs)
    return f"{value:.2g}" if value < 0.1 else figures.number(value)


def rounds_table(servers: dict[str, Any], rows: dict[str, tuple[str, str, int]], compared: list[str]) -> str:
    """The median and range of each figure. Ends with the ratios of Stentor's medians to those of `compared`."""
    costs = {name: server["costs"] for name, server in servers.items()}
    others = compared if "Stentor" in costs else []
    lines = [["", *costs, *(f"ratio to {name}" for name in others)]]
    for key, (title, unit, decimals) in rows.items():
        rounds = {name: column[key] for name, column in costs.items() if key in column}
        if not rounds:
            continue
        cells = dict.fromkeys(costs, "") | {
            name: median_with_range(values, unit, decimals) for name, values in rounds.items()}
        ratios = dict.fromkeys(others, "")
        for name in others:
            if key not in WITHOUT_RATIO and {name, "Stentor"} <= rounds.keys():
                ratios[name] = ratio(rounds["Stentor"], rounds[name])
        lines.append([title, *cells.values(), *ratios.values()])
    return table(lines)


def summary(results: dict[str, Any]) -> str:
    """The tables that a run has so far."""
    names = results["cpu"].keys()
    has_day = names and all(name in results[key] for key in published.BYTE_TABLES for name in names)
    return "\n".join([
        *([day.markdown(published.day_results(results)["servers"])] if has_day else []),
        *([operations_table(results["operations"])] if results["operations"] else []),
        *([capacity_table(results["capacity"])] if results["capacity"] else []),
    ])


def readme_block(results: dict[str, Any], capacities: dict[str, Any]) -> str:
    """`results` are those of the day. Without `capacities`, the table lacks that row."""
    servers, sizes = results["servers"], results["sizes"]
    users = sizes["users"]
    text = (
        f"The cost of one of {users:,} users, who has two devices and sends 42 encrypted messages in "
        f"[a day](docs/benchmarks.md#a-day) of {sizes['day_seconds'] / 3600:.2g} hours. "
        f"{peer_versions(servers)} are tuned, and use PostgreSQL. The CPU time is extrapolated from {sizes['runs']} "
        f"slices of {sizes['slice_seconds']} seconds. It includes the push notifications, and "
        f"what an idle server uses, which counts less at the traffic of {users * BUSY_FACTOR:,} users.")
    headlines = day.markdown(servers, HEADLINES)
    if capacities:
        text += (
            " [Capacity](docs/benchmarks.md#capacity) is the highest rate of archived messages with a p99 latency "
            f"under {capacity.P99_MILLISECONDS_MAX} ms for {capacity.FULL.proof_seconds:g} seconds, on "
            f"{results['cores']} shared cores: the median of three runs, and their range. "
            f"Prosody reaches {capacities['Prosody on files']['capacity']:,} with its default "
            "storage, which is not synced to the disk.")
        headlines += f"| {' | '.join([CAPACITY, *(capacity_cell(capacities[name]) for name in servers)])} |\n"
    return f"{paragraph(text)}\n{headlines}"


def peer_versions(servers: dict[str, Any]) -> str:
    return " and ".join(f"{name} {servers[name]['version']}" for name in ("Prosody", "ejabberd"))


def day_blocks(results: dict[str, Any], capacities: dict[str, Any]) -> Blocks:
    """`results` are those of `scripts/compare --tables day`."""
    servers, sizes = results["servers"], results["sizes"]
    if missing := [name for name in NEEDED_SERVERS if "busy_cpu" not in servers.get(name, {}).get("costs", {})]:
        raise ValueError(f"the day was not measured at both paces on: {', '.join(missing)}")
    conditions = (
        f"Measured on {results['date']} with Stentor {servers['Stentor']['version']}, {peer_versions(servers)}. "
        f"{sizes['users']:,} users with {sizes['history_days']} days of history played {sizes['runs']} consecutive "
        f"slices of {sizes['slice_seconds']} seconds, of a day of {sizes['day_seconds']:,} seconds. For "
        f"{BUSY_FACTOR} times the traffic, the same users then played for as long at {BUSY_FACTOR} times the pace. For "
        f"the disk, {sizes['disk_users']} users played a whole day. For the memory, {sizes['idle_users']:,} users "
        "logged in, and a tenth as many on another start.")
    for name, result in servers.items():
        if (users := result["costs"].get("memory_users", sizes["idle_users"])) != sizes["idle_users"]:
            conditions += f" For the memory of {name}, the larger number was {users:,}."
    costs = {name: result["costs"] for name, result in servers.items()}
    return {
        "README.md": {"day": readme_block(results, capacities)},
        "docs/benchmarks.md": {"day": f"{paragraph(conditions)}\n{day.markdown(servers)}"},
        "docs/sizing.md": {name: table(lines) for name, lines in sizing.tables(costs).items()},
    }


def blocks(results: dict[str, Any]) -> Blocks:
    machine, proof = results["machine"], results["family"]["Stentor"]
    pages = day_blocks(published.day_results(results), results["capacity"])
    pages["docs/benchmarks.md"] |= {
        "machine": paragraph(
            f"The machine had {machine['cores']} cores ({machine['processor']}), {machine['memory'] / 2**30:.0f} GB of "
            f"memory, {machine['system']} and PostgreSQL {results['postgres']}."),
        "capacity": capacity_table(results["capacity"]),
        "operations": operations_table(results["operations"]),
    }
    pages["docs/sizing.md"]["family"] = paragraph(
        f"A server with {proof['users']} users and {proof['history_days']} days of their messages started and handled "
        f"a simulated day of chats under a memory cap of {proof['cap'] >> 20} MiB, which included the page cache. It "
        f"lost nothing, and delivered 99 % of the messages within {proof['p99']:.0f} ms. "
        f"Its store took {proof['disk'] / 1e6:,.0f} MB.")
    return pages


def scale_block(results: dict[str, Any]) -> str:
    """`results` are those of scripts/scale. The limits are the developers' own, and are left out."""
    items = []
    for name, row in results["rows"].items():
        if name not in SCALE_ROWS:
            continue
        if row["error"] or any(fields["faults"] for fields in row["figures"]):
            raise ValueError(f"the row `{name}` of ./scripts/scale has failed")
        items += [list_item(fields["sentence"]) for fields in row["figures"] if fields.get("sentence")]
    if not items:
        raise ValueError("the run has none of the rows that the manual shows")
    machine = results["machine"]
    conditions = (f"Measured in one run with Stentor {results['build']['version']}, on {machine['cores']} cores "
                  f"({machine['processor']}).")
    return "\n".join([paragraph(conditions), *items, ""])


def replaced(page: str, name: str, text: str) -> str:
    marks = rf"(<!-- {name}: made by ./scripts/benchmarks -->\n).*?(<!-- end of {name} -->)"
    page, count = re.subn(marks, lambda found: found[1] + text + found[2], page, flags=re.DOTALL)
    if count != 1:
        raise ValueError(f"the marks of `{name}` are missing")
    return page


def updated(root: Path, pages: Blocks) -> dict[str, str]:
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
    return save(root, updated(root, day_blocks(results, {})))


def write_positions(root: Path, results: dict[str, Any]) -> list[str]:
    """Returns the names of the files. The table has no column of an earlier build."""
    measured, sizes, machine = results["positions"], results["sizes"], results["machine"]
    names = [kind.name for kind in positions.KINDS.values()]
    if results["measurements"] != sorted(positions.MEASUREMENTS) or not measured.keys() >= set(names):
        raise ValueError("the run lacks servers or rows: measure without --servers and --only")
    conditions = (
        f"Measured on {machine['date']} with Stentor {measured['Stentor']['version']} and Mosquitto "
        f"{measured[names[0]]['version']}, on {machine['cores']} cores ({machine['processor']}). {positions.DEVICES} "
        f"devices published {positions.RATE} positions per second in total. The figures per position and the latencies "
        f"are the medians of {sizes['rounds']} interleaved rounds, with their range. A round lasted "
        f"{sizes['seconds']} seconds, after a warm-up of {sizes['warm_up_seconds']} seconds. The memory is the growth "
        f"from {positions.DEVICES} to {sizes['many_devices']:,} devices. A ratio is Stentor's figure divided by the "
        "other server's.")
    text = f"{paragraph(conditions)}\n{positions_table({name: measured[name] for name in names})}"
    return save(root, updated(root, {"docs/benchmarks.md": {"positions": text}}))


def write_isolation(root: Path, results: dict[str, Any]) -> list[str]:
    """Returns the names of the files. The table has no column of an earlier build."""
    measured, sizes, machine = results["isolation"], results["sizes"], results["machine"]
    names = [kind.name for kind in isolation.KINDS.values()]
    if results["loads"] != isolation.LOADS or not measured.keys() >= set(names):
        raise ValueError("the run lacks servers or rows: measure without --servers and --only")
    conditions = (
        f"Measured on {machine['date']} with Stentor {measured['Stentor']['version']}, {peer_versions(measured)}. Each "
        f"server had {results['server_cores']} of {machine['cores']} cores ({machine['processor']}). Each figure is "
        f"the median of {sizes['rounds']} interleaved rounds, with their range. In a round, the chats were measured "
        f"for {sizes['seconds']:g} seconds in each state, which is about {sizes['seconds'] * sizes['rate']:,.0f} "
        "messages. A ratio is Stentor's figure divided by ejabberd's.")
    text = f"{paragraph(conditions)}\n{isolation_table({name: measured[name] for name in names})}"
    return save(root, updated(root, {"docs/benchmarks.md": {"isolation": text}}))


def write_scale(root: Path, results: dict[str, Any]) -> list[str]:
    """Returns the names of the files."""
    return save(root, updated(root, {"docs/benchmarks.md": {"scale": scale_block(results)}}))


def write(root: Path, results: dict[str, Any], scale: dict[str, Any] | None) -> list[str]:
    """Writes all files or none, and returns their names. The tables of servers have no columns of earlier builds."""
    results = results | {table: {name: results[table][name] for name in published.column_names(table)}
                         for table in published.TABLES}
    pages = blocks(results)
    if scale:
        pages["docs/benchmarks.md"]["scale"] = scale_block(scale)
    files = updated(root, pages)
    curves = {name: capacity.curve(column["points"]) for name, column in results["capacity"].items()}
    files["docs/benchmarks.svg"] = chart.logarithmic(
        "p99 latency in milliseconds, by offered messages per second", curves, capacity.P99_MILLISECONDS_MAX)
    return save(root, files)
