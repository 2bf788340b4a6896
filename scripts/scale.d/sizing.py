"""The tables of docs/sizing.md, computed from the costs that `scripts/compare --tables day` has measured."""

import math

USERS = [10_000, 1_000_000, 10_000_000]
# The servers by whose costs a cluster is sized. The first one that was measured counts.
SIZED = ["Stentor, 3 members", "Stentor on PostgreSQL"]
# What the workload does not say, and how much is kept in reserve. ASSUMED explains each.
SESSIONS, PEAK, DAYS = 1.5, 3, 30
USED, MEMBER_SESSIONS, MEMBERS_MIN, CORES_MIN, BASE_BYTES = 0.5, 100_000, 3, 2, 1e9
# The memory of a user was measured with so many sessions.
DEVICES = 2
ASSUMED = [
    ("sessions of a user in the busiest hour, including that of a sleeping phone", f"{SESSIONS}"),
    ("the busiest hour, compared with the average", f"{PEAK} times"),
    ("days for which messages are archived", f"{DAYS}"),
    ("the share of cores and memory that is in use, after one member has failed", f"{USED:.0%}".replace("%", " %")),
    ("sessions of a member at most, after one has failed", f"{MEMBER_SESSIONS:,}"),
    ("members at least, and cores of a machine at least", f"{MEMBERS_MIN}, {CORES_MIN}"),
    ("memory of a machine for the system and for buffers", f"{BASE_BYTES / 1e9:.0f} GB"),
]


def size(count: float) -> str:
    """Bytes, rounded up."""
    return f"{math.ceil(count / 1e11) / 10:,} TB" if count >= 1e12 else f"{math.ceil(count / 1e9):,} GB"


def measured(server: str, costs: dict[str, float]) -> list[list[str]]:
    return [
        [f"measured: {server}", "members", "database"],
        ["CPU per user and day", f"{costs['server_cpu']:,.0f} ms", f"{costs['database_cpu']:,.0f} ms"],
        ["memory per user, with two devices connected", f"{costs['memory'] / 1e3:,.0f} kB", ""],
        ["disk per user and day", "", f"{costs['disk'] / 1e3:,.0f} kB"],
    ]


def needs(users: int, costs: dict[str, float]) -> dict[str, str]:
    sessions = users * SESSIONS
    user_days_per_second = users * PEAK / 86_400
    server_cores, database_cores = (user_days_per_second * costs[name] / 1e3 for name in ("server_cpu", "database_cpu"))
    members = max(MEMBERS_MIN, math.ceil(sessions / MEMBER_SESSIONS) + 1)
    survivors = members - 1
    return {
        "sessions": f"{sessions:,.0f}",
        "members": f"{members}",
        "cores of each member": f"{max(CORES_MIN, math.ceil(server_cores / survivors / USED))}",
        "memory of each member": size(BASE_BYTES + sessions * costs["memory"] / DEVICES / survivors / USED),
        "cores of the database": f"{max(CORES_MIN, math.ceil(database_cores / USED))}",
        # Clients mostly read what was written in the last hour.
        "memory of the database": size(BASE_BYTES + user_days_per_second * 3_600 * costs["disk"]),
        "disk of the database": size(users * DAYS * costs["disk"]),
    }


def computed(costs: dict[str, float]) -> list[list[str]]:
    columns = [needs(users, costs) for users in USERS]
    head = ["computed, not measured", *(f"{users:,} users" for users in USERS)]
    return [head, *([name, *(column[name] for column in columns)] for name in columns[0])]
