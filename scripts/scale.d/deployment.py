"""Stentor on PostgreSQL, with its default settings except for the limits on rates: one server, or members."""

import contextlib
import json
import os
import pwd
import re
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import usage
from bench import Bench, Failed, Report, child, run
from database import Database

# isort: split
from clusters import SLOTS
from servers import DOMAIN, PASSWORD, Stentor, free_port, newest_backup_version, own

WAIT_SECONDS = 90
# By then a member has closed the connections to its database that it does not need.
SPARE_SECONDS = 13
# The server lets an address have only a few logins at a time, and a crowd has many addresses.
SOURCES = [word for number in range(1, 251) for word in ("--source", f"127.0.1.{number}")]
# Proxies that the environment names are not for loopback.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def wait_for(what: str, holds: Callable[[], bool], seconds: float = WAIT_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            raise Failed(f"waited {seconds} s for {what}")
        time.sleep(0.05)


class Member:
    """One process. `settings` are the sections that the configuration of scripts/compare lacks."""

    def __init__(self, server: Any, settings: str) -> None:
        self.server, self.http_port = server, free_port()
        server.keep = server.archive = "true"
        server.more = f'{settings}\n[http]\nlisten = ["127.0.0.1:{self.http_port}"]\n'
        server.configure()
        self.address = f"127.0.0.1:{server.port}"

    def pid(self) -> int:
        return int(self.server.process.pid)

    def log(self) -> str:
        return str((self.server.folder / "output.log").read_text(errors="replace")[-2000:])

    def command(self, *arguments: object) -> list[str]:
        return [self.server.options.stentor, f"--config={self.server.folder}/stentor.toml", *map(str, arguments)]

    def metrics(self) -> dict[str, float]:
        """By their names and labels, without the prefix. Empty if it does not answer yet."""
        if self.server.process.poll() is not None:
            raise Failed(f"a member has ended:\n{self.log()}")
        try:
            with HTTP.open(f"http://127.0.0.1:{self.http_port}/metrics", timeout=20) as answer:
                text = answer.read().decode()
        except OSError:
            return {}
        return {name: float(value) for name, value in re.findall(r"^stentor_(\S+) (\S+)$", text, re.MULTILINE)}

    def accounts(self, after: str) -> list[Any]:
        """One page of `stentor user list`, from the control socket. The command itself reads all pages."""
        return list(self.call("user.list", host=DOMAIN, after=after)["entries"])

    def call(self, operation: str, **fields: object) -> Any:
        """The output of an operation."""
        request = {"call": {"operation": operation, "input": fields}}
        with socket.socket(socket.AF_UNIX) as control:
            control.connect(str(self.server.folder / "data/control.sock"))
            control.sendall(json.dumps({"version": 1, "request": request}).encode() + b"\n")
            reply = next(line for line in map(json.loads, control.makefile("rb")) if "progress" not in line)
        if "error" in reply:
            raise Failed(f"{request}: {reply['error']}")
        return reply["response"]

    def kill(self) -> None:
        if self.server.process:
            with contextlib.suppress(ProcessLookupError):
                self.server.kill()
            self.server.stop()


class Deployment:
    """With `members` = 0, it is one server that is no cluster. `address` replaces that of the database."""

    def __init__(self, bench: Bench, database: Database, members: int, address: str | None = None) -> None:
        self.bench, self.database, self.is_cluster = bench, database, members > 0
        self.options = bench.options()
        self.folder = bench.place()
        password = self.folder / "password"
        password.write_text(f"{database.password}\n")
        password.chmod(0o600)
        store = (f'[store]\nengine = "postgres"\npassword_file = "{password}"\ntls = "off"\n'
                 f'url = "postgresql://stentor@{address or database.address}/postgres"\n')
        names = [f"m{number}" for number in range(max(members, 1))]
        if self.is_cluster:
            run(bench.stentor, "cluster", "init", self.folder / "trust", *[f"--member={name}" for name in names])
        self.members = [
            Member(Stentor(self.folder / name, *bench.certificate, self.options), store + self.cluster(name))
            for name in names
        ]

    def cluster(self, name: str) -> str:
        trust = self.folder / "trust"
        return self.is_cluster * (
            f'[cluster]\nid = "scale"\nname = "{name}"\n'
            f'link = "127.0.0.1:{free_port()}"\ngossip = "127.0.0.1:{free_port()}"\n'
            f'authority = "{trust}/authority.crt"\ncertificate = "{trust}/{name}.crt"\nkey = "{trust}/{name}.key"\n'
            f'gossip_keys = "{trust}/gossip.keys"\n'
        )

    def seed(self, *options: object) -> None:
        """Fills the empty database. The options are those of `stentor-load seed`."""
        seed = [self.bench.load, "seed", "-", "--domain", DOMAIN, "--password", PASSWORD, "--keys", "sha-256"]
        format_level = newest_backup_version(self.options.stentor) - 1
        seed += ["--format-level", str(format_level)]
        with self.database.filling(), child([*seed, *map(str, options)], stdout=subprocess.PIPE) as seeding:
            restore = self.members[0].command("restore", "-")
            result = subprocess.run(restore, stdin=seeding.stdout, capture_output=True, text=True, check=False)
            if result.returncode:
                raise Failed(f"stentor restore: {result.stderr[-2000:]}")

    def live(self) -> list[Member]:
        return [member for member in self.members if member.server.process]

    def pids(self) -> list[int]:
        """Those of the members, and at last that of the database."""
        return [*(member.pid() for member in self.live()), self.database.pid()]

    def is_settled(self) -> bool:
        """Whether all that run are ready, see each other, and serve all slots together."""
        seen = [member.metrics() for member in self.live()]
        if not all(metrics.get("ready") for metrics in seen):
            return False
        unrest = ("cluster_members_unlinked", "cluster_slots_gathering", "cluster_slots_quiescing")
        return not self.is_cluster or sum(metrics["cluster_slots"] for metrics in seen) == SLOTS and all(
            metrics["cluster_members"] == len(seen) and metrics["cluster_slots"] > SLOTS / len(seen) / 2
            and not any(metrics[name] for name in unrest)
            for metrics in seen
        )

    @contextlib.contextmanager
    def running(self, rest_seconds: float = 5) -> Iterator[None]:
        """Starts all members, and waits at most `rest_seconds` until they are at rest."""
        if os.geteuid() == 0:
            own(self.folder, pwd.getpwnam("nobody"))
        try:
            for member in self.members:
                member.server.start()
            wait_for("the members", self.is_settled)
            usage.wait_until_quiet(self.pids(), rest_seconds)
            yield
            # A member that was killed leaves its lease behind, for which the next start would wait.
            if len(self.members) == 1:
                self.members[0].server.stop()
        finally:
            for member in self.members:
                member.kill()

    def load_command(self, scenario: str, *arguments: object, members: list[Member] | None = None) -> list[str]:
        addresses = ",".join(member.address for member in members or self.live())
        return [
            self.bench.load, scenario, "--domain", DOMAIN, "--connect", addresses, "--insecure", "--json",
            "--password", PASSWORD, "--mechanism", "scram-sha-256", *map(str, arguments),
        ]

    def load(self, scenario: str, *arguments: object) -> Report:
        pids = ",".join(map(str, self.pids()))
        command = self.load_command(scenario, *arguments, "--quiet", "--server-pid", pids)
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if not result.stdout.startswith("{"):
            raise Failed(f"stentor-load {scenario}: {result.stderr[-2000:]}")
        return dict(json.loads(result.stdout))
