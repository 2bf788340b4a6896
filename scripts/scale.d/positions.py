"""What the position of a device costs, beside Mosquitto: the measurements of `scripts/benchmarks positions`."""

import contextlib
import dataclasses
import socket
import statistics
import struct
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import usage
from bench import FAILURES, Bench, Failed, machine, say
from position_clients import Connection
from position_fleet import Fleet
from position_servers import Mosquitto, MosquittoSaving, StentorPositions

KINDS = {"mosquitto": Mosquitto, "mosquitto-saving": MosquittoSaving, "stentor": StentorPositions}
EARLIER = "Stentor, earlier build"
DEVICES, RATE = 20, 200
# The positions that are queued for the dispatcher when the server is killed.
QUEUED = 100
# For the last acknowledgements, and for any duplicate that follows them.
SETTLE_SECONDS = 0.3
# tcpi_bytes_received, tcpi_bytes_sent and tcpi_bytes_retrans in `struct tcp_info` of linux/tcp.h.
TCP_BYTES = struct.Struct("128xQ64xQQ")

# The figures of one server, by name. CPU is in microseconds, latencies in milliseconds, and memory in kB.
Costs = dict[str, float]


@dataclasses.dataclass(frozen=True)
class PositionSizes:
    rounds: int
    warm_up_seconds: int
    seconds: int
    many_devices: int


FULL = PositionSizes(rounds=3, warm_up_seconds=3, seconds=10, many_devices=1_000)
SMALL = PositionSizes(rounds=1, warm_up_seconds=1, seconds=2, many_devices=100)


def wire_bytes(clients: list[Connection]) -> int:
    """The TCP payload of these connections so far, in both directions."""
    total = 0
    for client in clients:
        info = client.connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TCP_BYTES.size)
        received, sent, retransmitted = TCP_BYTES.unpack(info)
        total += received + sent - retransmitted
    return total


def totals(fleet: Fleet) -> Counter[str]:
    return Counter({
        "device_bytes": wire_bytes(fleet.devices), "dispatcher_bytes": wire_bytes([fleet.dispatcher]),
        **fleet.server.counters(),
    })


def settle(fleet: Fleet) -> None:
    fleet.poll_until(time.monotonic() + SETTLE_SECONDS)


def traffic(fleet: Fleet, sizes: PositionSizes) -> Costs:
    pids, count = fleet.server.pids(), sizes.seconds * RATE
    fleet.drive(sizes.warm_up_seconds * RATE, RATE)
    fleet.wait_for_delivery()
    fleet.latencies.clear()
    say(f"process {pids[0]} is measured for {sizes.seconds} s")
    before = totals(fleet)
    cpu_before = usage.cpu(pids)
    fleet.drive(count, RATE)
    fleet.wait_for_delivery()
    cpu = usage.cpu(pids) - cpu_before
    after = totals(fleet)
    settle(fleet)
    percentiles = statistics.quantiles(fleet.latencies, n=100, method="inclusive")
    costs = {name: (after[name] - before[name]) / count for name in after}
    return costs | {"cpu": cpu * 1e6 / count, "p50": percentiles[49] * 1e3, "p99": percentiles[98] * 1e3}


def memory(fleet: Fleet, sizes: PositionSizes) -> Costs:
    [pid] = fleet.server.pids()
    settle(fleet)
    with_few = usage.resident(pid)
    fleet.grow(sizes.many_devices)
    settle(fleet)
    return {"memory": (usage.resident(pid) - with_few) / 1e3 / (sizes.many_devices - DEVICES)}


def crash(fleet: Fleet, _sizes: PositionSizes) -> Costs:
    def restart() -> None:
        fleet.server.stop()
        fleet.server.start()
        fleet.server.wait_until_ready()
        fleet.reconnect_devices()

    settle(fleet)
    fleet.log_out(fleet.dispatcher)
    # An orderly stop makes every server save the subscriptions, so that the crash can lose only positions.
    restart()
    fleet.drive(QUEUED, RATE)
    fleet.wait_for_responses(*fleet.devices)
    fleet.server.kill()
    restart()
    fleet.catch_up()
    settle(fleet)
    return {"lost": len(fleet.undelivered)}


MEASUREMENTS: dict[str, Callable[[Fleet, PositionSizes], Costs]] = {
    "traffic": traffic, "memory": memory, "crash": crash,
}


@contextlib.contextmanager
def deployed(bench: Bench, kind: Any, program: str | None, accounts: int) -> Iterator[Fleet]:
    """A new server, with the dispatcher and the first devices online."""
    with contextlib.ExitStack() as ending:
        server = bench.server(kind, accounts, ending, program)
        ending.enter_context(server.running())
        fleet = ending.enter_context(contextlib.closing(Fleet(server)))
        fleet.grow(DEVICES)
        yield fleet


def measure(bench: Bench, kinds: list[Any], previous: Path | None, names: list[str],
            sizes: PositionSizes) -> dict[str, Any]:
    """Makes the measurements with these names. Each figure in the results is a list, with a value for each round."""
    columns: dict[str, tuple[Any, str | None]] = {kind.name: (kind, None) for kind in kinds}
    if previous:
        columns[EARLIER] = StentorPositions, bench.copy(previous)
    servers: dict[str, Any] = {column: {"costs": defaultdict(list)} for column in columns}
    for name in names:
        rounds = sizes.rounds if name == "traffic" else 1
        devices = sizes.many_devices if name == "memory" else DEVICES
        for column in list(columns) * rounds:
            say(f"{name}: {column}")
            try:
                with deployed(bench, *columns[column], devices + 1) as fleet:
                    servers[column]["version"] = fleet.server.version()
                    for key, value in MEASUREMENTS[name](fleet, sizes).items():
                        servers[column]["costs"][key].append(value)
            except FAILURES as failure:
                raise Failed(f"{name}: {column}: {failure}") from failure
    is_small = any(size < getattr(FULL, name) for name, size in dataclasses.asdict(sizes).items())
    return {
        "build": bench.build(), "machine": machine(), "sizes": dataclasses.asdict(sizes),
        "is_small": is_small, "measurements": sorted(names), "positions": servers,
    }
