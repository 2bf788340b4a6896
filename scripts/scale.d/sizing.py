"""The tables of docs/sizing.md, computed from the costs that scripts/benchmarks has measured."""

import math

USERS = [10_000, 1_000_000, 10_000_000]
# What a user does, and how much is kept in reserve. ASSUMED explains each.
CONNECTED, MESSAGES, SESSIONS, PEAK, DAYS = 0.3, 40, 20, 3, 30
USED, MEMBER_SESSIONS, MEMBERS_MIN, CORES_MIN, BASE_BYTES = 0.5, 100_000, 3, 2, 1e9
ASSUMED = [
    ("users who are connected in the busiest hour", f"{CONNECTED:.0%}".replace("%", " %")),
    ("messages that a user sends in a day", f"{MESSAGES}"),
    ("sessions that a user begins in a day, each with 10 contacts", f"{SESSIONS}"),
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


def measured(costs: dict[str, float]) -> list[list[str]]:
    def cpu(name: str) -> list[str]:
        return [f"{costs[name] - costs[f'{name}_database']:,.0f} µs", f"{costs[f'{name}_database']:,.0f} µs"]

    return [
        ["measured", "members", "database"],
        ["CPU for a message, at 200 a second", *cpu("ordinary")],
        ["CPU for a session: login, contact list, presence and logout", *cpu("session")],
        ["memory for a session", f"{costs['memory'] / 1e3:,.0f} kB", ""],
        ["disk for an account with 10 contacts", "", f"{costs['account_disk']:,.0f} bytes"],
        ["disk for a message, in the archives of both users", "", f"{costs['message_disk']:,.0f} bytes"],
    ]


def needs(users: int, costs: dict[str, float]) -> dict[str, str]:
    sessions = users * CONNECTED
    messages, logins = (users * each * PEAK / 86_400 for each in (MESSAGES, SESSIONS))
    busy = (messages * costs["ordinary"] + logins * costs["session"]) / 1e6
    database = (messages * costs["ordinary_database"] + logins * costs["session_database"]) / 1e6
    members = max(MEMBERS_MIN, math.ceil(sessions / MEMBER_SESSIONS) + 1)
    survivors = members - 1
    return {
        "sessions": f"{sessions:,.0f}",
        "messages a second": f"{messages:,.0f}",
        "logins a second": f"{logins:,.0f}",
        "members": f"{members}",
        "cores of each member": f"{max(CORES_MIN, math.ceil((busy - database) / survivors / USED))}",
        "memory of each member": size(BASE_BYTES + sessions * costs["memory"] / survivors / USED),
        "cores of the database": f"{max(CORES_MIN, math.ceil(database / USED))}",
        # Clients mostly read their accounts, and the messages of the last hour.
        "memory of the database": size(
            BASE_BYTES + users * costs["account_disk"] + messages * 3_600 * costs["message_disk"]),
        "disk of the database": size(users * (costs["account_disk"] + MESSAGES * DAYS * costs["message_disk"])),
    }


def computed(costs: dict[str, float]) -> list[list[str]]:
    columns = [needs(users, costs) for users in USERS]
    head = ["computed, not measured", *(f"{users:,} users" for users in USERS)]
    return [head, *([name, *(column[name] for column in columns)] for name in columns[0])]
