"""The tables of docs/sizing.md, computed from the measured costs of a day."""

import math

from family import CAP_BYTES

SERVERS = {"a family of 20": 20, "an office of 1,000": 1_000, "100,000 users": 100_000}
CLUSTERS = {"100,000 users": 100_000, "400,000 users": 400_000}
MEMBERS = 3
# The busiest hour has so many times the traffic of an average one.
PEAK = 3
# What is kept in reserve. ASSUMED explains each.
USED, SYSTEM_BYTES, DISK_RESERVE = 0.5, 128 << 20, 2
# The default of backups.keep_count, and the backup that is being made.
BACKUP_COPIES = 7 + 1
# PostgreSQL's limit for one table.
TABLE_BYTES_MAX = 32 * 2**40
ARCHIVE_DAYS = {"30 days": 30, "a year": 365, "five years": 5 * 365}
ASSUMED = [
    ["users who are active on a day, and who have both devices connected in its busiest hour", "all"],
    ["the busiest hour, compared with the average", f"{PEAK} times"],
    ["the share of cores and memory that is in use (in a cluster: with one member down)", f"{USED * 100:.0f} %"],
    ["memory for the operating system", f"{SYSTEM_BYTES >> 20} MiB"],
    ["minimum memory for Stentor", f"{CAP_BYTES >> 20} MiB"],
    ["disk, compared with the compacted data", f"{DISK_RESERVE} times"],
    ["scheduled backups on the disk, with the one that is being made", f"{BACKUP_COPIES}"],
]

Costs = dict[str, float]


def size(count: float) -> str:
    """Bytes, rounded up to two digits."""
    unit, name = next(pair for pair in ((1e12, "TB"), (1e9, "GB"), (1e6, "MB")) if count >= pair[0] or pair[0] == 1e6)
    step = 10.0 ** (math.floor(math.log10(count / unit)) - 1)
    return f"{math.ceil(count / unit / step) * step:g} {name}"


def cores(users: float, milliseconds: float) -> str:
    """`milliseconds` are the CPU time for one user and day."""
    return str(math.ceil(users * PEAK / 86_400 * milliseconds / 1e3 / USED))


def memory(users: float, base: float, costs: Costs) -> str:
    return size(SYSTEM_BYTES + max(CAP_BYTES, (base + users * costs["memory"]) / USED))


def yearly_disk(users: int, costs: Costs) -> str:
    return size(users * 365 * costs["disk"] * DISK_RESERVE)


def one_server(users: int, costs: Costs) -> dict[str, str]:
    return {
        "memory": memory(users, costs["memory_base"], costs), "cores": cores(users, costs["busy_cpu"]),
        "disk for a year of messages": yearly_disk(users, costs),
        "disk for their scheduled backups": size(users * 365 * costs["backup"] * BACKUP_COPIES),
    }


def cluster(users: int, costs: Costs) -> dict[str, str]:
    """`costs` were measured with MEMBERS members, and are their sum."""
    each = users / (MEMBERS - 1)
    return {
        f"memory of each of {MEMBERS} members": memory(each, costs["memory_base"] / MEMBERS, costs),
        "cores of each member": cores(each, costs["busy_server_cpu"]),
        "cores of the database": cores(users, costs["busy_database_cpu"]),
        "disk of the database, for a year of messages": yearly_disk(users, costs),
    }


def columns(cases: dict[str, dict[str, str]]) -> list[list[str]]:
    rows = next(iter(cases.values()))
    return [["", *cases], *([row, *(case[row] for case in cases.values())] for row in rows)]


def table_limit(costs: Costs) -> list[list[str]]:
    def users(days: int) -> str:
        count = TABLE_BYTES_MAX / (days * costs["disk"])
        return f"{float(f'{count:.2g}'):,.0f}"

    return [["messages are kept for", *ARCHIVE_DAYS], ["users who fill the table", *map(users, ARCHIVE_DAYS.values())]]


def tables(costs: dict[str, Costs]) -> dict[str, list[list[str]]]:
    """The tables by the names of their marks. That of clusters needs costs that were measured on one."""
    found = {
        "one server": columns({name: one_server(users, costs["Stentor"]) for name, users in SERVERS.items()}),
        "table limit": table_limit(costs["Stentor on PostgreSQL"]),
        "assumptions": [["assumed", ""], *ASSUMED],
    }
    if of_cluster := costs.get(f"Stentor, {MEMBERS} members"):
        found["cluster"] = columns({name: cluster(users, of_cluster) for name, users in CLUSTERS.items()})
    return found
