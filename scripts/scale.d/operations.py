"""The CPU time of single operations, for those whose workload is not that of "a day"."""

import statistics
from typing import Any

from bench import Report, cpu_per_operation, faults, say

ACCOUNTS = 220
TITLES = {
    "message": "an archived message, at 200 per second",
    "login": "a login",
    "presence": "a presence, for each contact",
    "room": "a message in a room of 20, for each occupant",
    "page": "a page of 50 from the archive",
}


def measure(server: Any, seconds: float) -> dict[str, float]:
    """Microseconds by the names of TITLES, and the number of `faults`."""
    chat = ["chat", "--clients", 100, "--sm", "--independent", "--rate", 200]
    scenarios = {
        "message": chat, "login": ["login", "--clients", 16],
        "presence": ["presence", "--clients", 110, "--window", 4],
        "room": ["rooms", "--clients", 200, "--window", 2],
        "page": ["archive", "--clients", 2, "--first", 200, "--messages", 500],
    }
    costs: dict[str, float] = {"faults": 0}
    with server.running():
        # The first messages pay for loading code and preparing statements.
        server.load(*chat, "--seconds", seconds / 4, "--settle", 0.3)
        for name, arguments in scenarios.items():
            server.wait_until_quiet()
            report: Report = server.load(*arguments, "--seconds", seconds, "--settle", 0.3, "--patience", 30)
            if wrong := faults(report):
                say(f"wrong in {name}: {wrong}")
            costs["faults"] += sum(wrong.values())
            costs[name] = cpu_per_operation(report)
    return costs


def median(runs: list[dict[str, float]]) -> dict[str, float]:
    """The median of each cost in these results of `measure`, and the sum of their faults."""
    costs = {name: statistics.median(run[name] for run in runs) for name in TITLES}
    return costs | {"faults": sum(run["faults"] for run in runs)}
