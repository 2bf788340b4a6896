"""Plays a product's story on one server and on a cluster."""

import contextlib
import sys
import traceback
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any

from bench import FAILURES, Bench, run, say
from product.backend import Backend
from product.client import Client
from product.installation import Installation
from product.record import Record

PLACES = ["server", "cluster"]


class Product:
    """The servers, the backend and the clients. The story has to expect each event, and each line of a client."""

    def __init__(self, bench: Bench, ending: contextlib.ExitStack, place: str, changes: dict[str, str],
                 doomed: str) -> None:
        """`changes` are those of `Installation`. `victim` is the member that serves the account `doomed`."""
        self.ending, self.folder = ending, bench.place()
        run(bench.stentor, "init", "--for", "app", "--folder", self.folder, "localhost")
        self.certificate = self.folder / "certificates/localhost.crt"
        # By their subject, such as an account or a node, because only the events of one subject are in order.
        self.events: defaultdict[str, Record] = defaultdict(Record)
        self.clients: list[Client] = []
        self.backend = Backend(ending, self.folder, self.note)
        self.call = self.backend.call
        changes = {**changes, "127.0.0.1:8000": f"127.0.0.1:{self.backend.server_port}"}
        self.servers = Installation(bench, ending, self.folder, changes, is_cluster=place == "cluster")
        self.victim = self.servers.member_of(doomed)
        self.survivor = next((member for member in self.servers.members if member is not self.victim), self.victim)
        self.backend.connect(self.servers.api_ports[self.survivor], self.servers.api_token())

    def note(self, kind: str, data: Any) -> None:
        """Adds an event to `events`. A product overrides it for the types that have more to say."""
        match kind:
            case "device.online":
                self.events[data.account].lines.append(f"{data.resource} online")
            case "device.offline":
                self.events[data.account].lines.append(f"{data.resource} {data.cause}")
            case _:
                self.events[data.account].lines.append(kind)

    def node(self, script: str) -> list[str]:
        """The command for a script of Node.js that trusts the server. The links listen only on 127.0.0.1."""
        return ["env", f"NODE_EXTRA_CA_CERTS={self.certificate}", "node", "--dns-result-order=ipv4first",
                "--no-network-family-autoselection", script]

    def unexpected(self) -> list[tuple[str, list[str]]]:
        records = [(f"events of {subject}", record) for subject, record in list(self.events.items())]
        for client in self.clients:
            records += [(f"{client.name}: {kind}", record) for kind, record in list(client.records.items())]
        return [(name, record.lines) for name, record in records if record.lines]

    def print_logs(self) -> None:
        for member in self.servers.members:
            print(f"{member.server.folder.name}:\n{member.log()}", file=sys.stderr)
        for log in self.folder.glob("*.log"):
            print(f"{log.stem}:\n{log.read_text()[-1000:]}", file=sys.stderr)
        for name, lines in self.unexpected():
            print(f"not expected so far, {name}: {lines}", file=sys.stderr)


def selected(*choices: Sequence[str]) -> list[list[str]]:
    """For each list of choices, those that the command line names, or else all of them."""
    known = [word for words in choices for word in words]
    assert set(sys.argv[1:]) <= set(known), f"the arguments are {known}"
    return [[word for word in words if word in sys.argv[1:]] or list(words) for words in choices]


def play[Story: Product](story: Callable[..., Story], steps: Sequence[Callable[[Story], None]],
                         variants: Sequence[Sequence[str]]) -> None:
    """Plays the steps on a new `story(bench, ending, *variant)` for each variant, and ends the program."""
    failed = 0
    with contextlib.ExitStack() as bench_ending:
        bench = Bench(bench_ending, needs_load=False)
        for variant in variants:
            try:
                with contextlib.ExitStack() as ending:
                    take_steps(story(bench, ending, *variant), steps, " ".join(variant))
            except FAILURES:
                failed += 1
                print(f"failed: {' '.join(variant)}\n{traceback.format_exc()}", flush=True)
    print(f"{len(variants) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


def take_steps[Story: Product](story: Story, steps: Sequence[Callable[[Story], None]], name: str) -> None:
    try:
        for step in steps:
            say(f"{name}: {step.__name__.replace('_', ' ')}")
            step(story)
            assert not story.unexpected()
    except FAILURES:
        story.print_logs()
        raise
