"""The row that looks for pauses of the embedded store while it writes and merges its tables."""

import contextlib
from collections.abc import Iterator

from bench import Bench, clean, faults, say
from figures import Figure
from sizes import Sizes

# isort: split
from archives import StentorArchive

CLIENTS = 200


def stalls(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    server = bench.server(StentorArchive, CLIENTS, ending)
    chat = ["chat", "--clients", CLIENTS, "--sm", "--patience", 60]
    with server.running():
        highest = clean(server.load(*chat, "--seconds", sizes.duration / 10))["operations_per_second"]
        rate = round(highest / 2)
        say(f"the highest rate is {highest:,.0f} a second; sending {rate:,} a second for {sizes.duration} s")
        report = server.load(*chat, "--rate", rate, "--seconds", sizes.duration)
    latency = report["latency_milliseconds"]
    detail = (f"{latency['p99']:,.1f} ms against {latency['p50']:,.1f} ms; longest {latency['max']:,.0f} ms; "
              f"{report['operations_per_second']:,.0f} messages a second, of at most {highest:,.0f}")
    title = f"p99 against the median, embedded, at half of the highest rate, for {sizes.duration / 60:.3g} minutes"
    yield Figure(title, latency["p99"] / latency["p50"], 5, 3, detail, faults=str(faults(report) or ""))
