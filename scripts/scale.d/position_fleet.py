"""Devices that publish positions, and a dispatcher that checks them."""

import random
import selectors
import time
from collections.abc import Callable
from typing import Any

from bench import Failed
from position_clients import Connection, Position
from position_servers import DISPATCHER

WAIT_SECONDS = 30
FIRST_TIME = 1_800_000_000


def node_of(device: int) -> str:
    return f"positions/load{device + 1}"


class Fleet:
    """All clients of one server. It fails if a position arrives twice, changed, or behind a later one of its device."""

    def __init__(self, server: Any) -> None:
        self.server = server
        self.selector = selectors.DefaultSelector()
        self.rng = random.Random(0)
        self.devices: list[Connection] = []
        self.published = 0
        # The positions that have not arrived, by their numbers, each with the time at which it was published.
        self.undelivered: dict[int, tuple[Position, float]] = {}
        # The number of the last position that has arrived, by its node.
        self.newest: dict[str, int] = {}
        self.latencies: list[float] = []
        self.dispatcher = self.connect(DISPATCHER)

    def connections(self) -> list[Connection]:
        return [key.data for key in self.selector.get_map().values()]

    def connect(self, name: str) -> Connection:
        client: Connection = self.server.connect(name)
        self.selector.register(client.connection, selectors.EVENT_READ, client)
        self.wait_for_responses(client)
        return client

    def connect_device(self) -> Connection:
        self.devices.append(self.connect(f"load{len(self.devices) + 1}"))
        return self.devices[-1]

    def grow(self, size: int) -> None:
        """Each new device gets a node, to which the dispatcher subscribes, and publishes its first position."""
        for number in range(len(self.devices), size):
            device = self.connect_device()
            device.create(node_of(number))
            self.wait_for_responses(device)
            self.dispatcher.subscribe(node_of(number))
            self.wait_for_responses(self.dispatcher)
            self.publish(number)
        self.wait_for_delivery()

    def publish(self, device: int) -> None:
        self.published += 1
        position = Position(node_of(device), {
            "seq": self.published, "time": FIRST_TIME + self.published,
            "lat": round(self.rng.uniform(52.3, 52.7), 6), "lon": round(self.rng.uniform(13.1, 13.7), 6),
            "speed": round(self.rng.uniform(0, 30), 1), "course": self.rng.randrange(360),
        })
        self.undelivered[position.number] = position, time.monotonic()
        self.devices[device].publish(position)

    def drive(self, count: int, rate: float) -> None:
        """The devices publish in turns, at even intervals. They do not wait for the server."""
        began = time.monotonic()
        for number in range(count):
            self.poll_until(began + number / rate)
            self.publish(number % len(self.devices))

    def receive(self, position: Position) -> None:
        if position.number not in self.undelivered:
            raise Failed(f"this position has arrived twice: {position}")
        published, moment = self.undelivered.pop(position.number)
        self.latencies.append(time.monotonic() - moment)
        if position != published:
            raise Failed(f"{published} has arrived as {position}")
        if position.number < self.newest.get(position.node, 0):
            raise Failed(f"this position has arrived out of order: {position}")
        self.newest[position.node] = position.number

    def poll(self, seconds: float) -> None:
        for key, _ in self.selector.select(seconds):
            for position in key.data.poll():
                self.receive(position)

    def poll_until(self, moment: float) -> None:
        while (seconds := moment - time.monotonic()) > 0:
            self.poll(seconds)

    def wait_for(self, what: str, holds: Callable[[], bool]) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        while not holds():
            if time.monotonic() > deadline:
                raise Failed(f"waited {WAIT_SECONDS} s for {what}; {len(self.undelivered)} positions have not arrived")
            self.poll(1)

    def wait_for_responses(self, *clients: Connection) -> None:
        self.wait_for("responses", lambda: not any(client.pending for client in clients))

    def wait_for_delivery(self) -> None:
        self.wait_for_responses(*self.devices)
        self.wait_for("the dispatcher", lambda: not self.undelivered)

    def log_out(self, client: Connection) -> None:
        self.selector.unregister(client.connection)
        client.close()

    def drop_connections(self) -> None:
        for client in self.connections():
            self.selector.unregister(client.connection)
            client.connection.close()

    def reconnect_devices(self) -> None:
        """For after a restart of the server."""
        size = len(self.devices)
        self.drop_connections()
        self.devices.clear()
        for _ in range(size):
            self.connect_device()

    def catch_up(self) -> None:
        """The dispatcher returns. Afterwards, the positions that are still undelivered are lost."""
        self.dispatcher = self.connect(DISPATCHER)
        # A new position of a device arrives behind all that the server has kept of that device.
        last_queued = self.published
        for number in range(len(self.devices)):
            self.publish(number)
        self.wait_for("the dispatcher", lambda: max(self.undelivered, default=0) <= last_queued)

    def close(self) -> None:
        self.drop_connections()
        self.selector.close()
