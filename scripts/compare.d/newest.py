"""The newest ejabberd and Prosody, which run in the system `debian_root.PEERS`."""

import contextlib
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import debian_root
from clusters import EjabberdCluster, EjabberdNode, Postgres
from servers import START_SECONDS, Ejabberd, Prosody, Server


class Peer(Server):
    # The package that has the server.
    package = ""
    packages = [debian_root.TOOL]
    starts_as_root = True

    def in_system(self, command: list[str]) -> list[str]:
        return debian_root.PEERS.command(self.folder, command)

    def command(self) -> list[str]:
        return self.in_system(super().command())

    def version(self) -> str:
        """Without Debian's revision."""
        database = debian_root.PEERS.root / "var/lib/dpkg"
        query = ["dpkg-query", f"--admindir={database}", "-W", "-f", "${source:Upstream-Version}", self.package]
        return subprocess.check_output(query, text=True)


class PeerProsody(Peer, Prosody):
    package = "prosody"


class PeerEjabberd(Peer, Ejabberd):
    package = "ejabberd"

    def environment(self) -> dict[str, str]:
        system = debian_root.PEERS.root
        libraries = next(system.glob("usr/lib/*/ejabberd-*")).parent.relative_to(system)
        return {**super().environment(), "ERL_LIBS": f"/{libraries}"}


class PeerEjabberdNode(PeerEjabberd, EjabberdNode):
    def wait_until_started(self) -> None:
        """A node opens its ports before it has started. Until then, `ejabberdctl status` fails."""
        deadline = time.monotonic() + START_SECONDS
        while True:
            try:
                self.control("status")
                return
            except SystemExit:
                if time.monotonic() > deadline:
                    raise
                time.sleep(1)


class PeerEjabberdCluster(Peer, EjabberdCluster):
    package = "ejabberd"
    node_kind = PeerEjabberdNode
    nodes: list[Any]

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with super().running():
            for node in self.nodes:
                node.wait_until_started()
            yield


def create_ejabberd_tables(postgres: Postgres) -> None:
    schema = debian_root.PEERS.root / "usr/share/ejabberd/sql/pg.sql"
    command = ["psql", "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", f"--file={schema}", postgres.url]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
