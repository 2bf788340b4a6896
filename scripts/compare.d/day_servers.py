"""The servers of the published figures: with archives, rooms, avatars and push, and filled with the same history.

day_peers.py has ejabberd and Prosody.
"""

import argparse
import contextlib
import dataclasses
import itertools
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import usage
from clusters import StentorClusterKept, StentorMember, database_beside
from history import History
from rows import faults
from servers import DOMAIN, Stentor

# isort: split
from ports import free_port

PUSH_DOMAIN, PUSH_SECRET = f"push.{DOMAIN}", "the-secret-of-the-push-component"
PATIENCE = ["--patience", 120, "--login-timeout", 120, "--settle", 0.5]
QUIET_SECONDS_MAX = 20
COMPACT = ["cargo", "run", "--quiet", "--locked", "--profile=ci", "--package=stentor-store", "--example=compact"]
NO_HISTORY = History(0, 0)

# The figures of one server, by name. CPU and latencies are in milliseconds, memory and disk in bytes.
Costs = dict[str, float]


def psql(postgres: Any, statement: str, rows: Iterable[Iterable[object]] = ()) -> str:
    """Runs a statement. `rows` are the input of COPY, and must need no escaping."""
    command = ["psql", "--no-psqlrc", "-qAt", "--set=ON_ERROR_STOP=1", f"--command={statement}", postgres.url]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdin
        with contextlib.suppress(BrokenPipeError):
            process.stdin.writelines("\t".join(map(str, row)) + "\n" for row in rows)
        output = process.communicate()[0]
    if process.returncode:
        sys.exit(f"psql failed: {statement}")
    return output.strip()


def replace_in_file(file: Path, old: str, new: str) -> None:
    text = file.read_text()
    if old not in text:
        sys.exit(f"{file.name} lacks {old!r}")
    file.write_text(text.replace(old, new))


class DayServer:
    """What the servers of this file have in common. Its subclasses are also subclasses of `servers.Server`."""

    name: str
    folder: Path
    options: argparse.Namespace
    port: int
    tls_port: int
    web_port: int
    postgres: Any = None
    history = NO_HISTORY

    def entrance(self) -> Any:
        """The process to which a single client or a component connects."""
        return self

    def say(self, text: str) -> None:
        print(f"{time.strftime('%H:%M:%S')} {self.name}: {text}", file=sys.stderr, flush=True)

    def push_options(self) -> list[str]:
        """None of these servers listens for the web, so the component has that port."""
        address = f"127.0.0.1:{self.entrance().web_port}"
        return ["--push-domain", PUSH_DOMAIN, "--push-connect", address, "--push-secret", PUSH_SECRET]

    def awaited_ports(self) -> list[int]:
        return [self.port, self.tls_port, self.web_port]

    def pids(self) -> list[int]:
        """Those of the server, and last that of its database."""
        pids: list[int] = super().pids()  # type: ignore[misc]
        database = [self.postgres.pid()] if pids and self.postgres else []
        return list(dict.fromkeys(pids + database))

    def own_pids(self) -> list[int]:
        """Those of the server alone."""
        return self.pids()[:-1] if self.postgres else self.pids()

    def wait_until_quiet(self) -> None:
        usage.wait_until_quiet(self.pids(), QUIET_SECONDS_MAX)

    def play(self, *arguments: object) -> dict[str, Any]:
        """Runs `stentor-load day`."""
        return self.completed(self.load("day", *arguments, *PATIENCE))  # type: ignore[attr-defined]

    def completed(self, report: dict[str, Any]) -> dict[str, Any]:
        """The report of a day. One that did not complete has no usable figures."""
        if report["errors"]:
            sys.exit(f"{self.name}: the day did not complete: {faults(report)}")
        return report

    def disk_bytes(self) -> int:
        """The size of the database, without its write-ahead log."""
        return int(psql(self.postgres, "SELECT pg_database_size(current_database())"))

    def compacted_bytes(self) -> int:
        """The size of the store without dead rows and free space. The server must be at rest."""
        psql(self.postgres, "VACUUM FULL")
        return self.disk_bytes()

    def settle_database(self) -> None:
        """Does the maintenance that is due after filling, which would otherwise fall into the measurement."""
        if self.postgres:
            # Statistics of an empty table would make the planner scan all of it once it has rows.
            filled = "SELECT string_agg(relid::regclass::text, ',') FROM pg_stat_user_tables"
            psql(self.postgres, f"VACUUM ANALYZE {psql(self.postgres, f'{filled} WHERE pg_relation_size(relid) > 0')}")
            psql(self.postgres, "CHECKPOINT")

    def end(self) -> None:
        if self.postgres:
            self.postgres.stop()


class StentorDay(DayServer, Stentor):
    """With the embedded store."""

    keep = archive = "true"
    # The sections that the configuration has besides.
    more = ""

    def version(self) -> str:
        return subprocess.check_output([self.options.stentor, "--version"], text=True).split()[1]

    def configure(self) -> None:
        self.http_port = free_port()
        secret = self.folder / "push.secret"
        secret.write_text(f"{PUSH_SECRET}\n")
        secret.chmod(0o600)
        self.more += (f'\n[components]\nlisten = ["127.0.0.1:{self.web_port}"]\n'
                      f'secrets = {{ "{PUSH_DOMAIN}" = "{secret}" }}\n'
                      f'\n[http]\nlisten = ["127.0.0.1:{self.http_port}"]\n')
        super().configure()

    def control(self, *arguments: object) -> None:
        """Runs a command of `stentor` against the running server."""
        words = list(map(str, arguments))
        command = [self.options.stentor, "--config", str(self.folder / "stentor.toml"), *words]
        result = subprocess.run(command, capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
        if result.returncode:
            sys.exit(f"stentor {' '.join(words)}: {result.stderr}")

    def rows(self, count: int, credentials: str, contact: str) -> Iterator[str]:
        yield from super().rows(count, credentials, contact)
        for mesh in self.history.meshes():
            mesh.sort(key=lambda entry: entry.owner)
            for name, entries in itertools.groupby(mesh, lambda entry: entry.owner):
                owner = f'"kind":"u","owner":"{name}@{DOMAIN}"'
                for entry in entries:
                    last = entry.milliseconds << 10
                    way = "way='out'" if entry.is_outgoing else "way='in' to='any'"
                    value = (f"<log:entry xmlns:log='urn:stentor:log:1' xmlns='jabber:client' v='1' "
                             f"at='{entry.milliseconds}' {way} archive='1'>{entry.stanza()}</log:entry>")
                    yield f'{{"entry":{{{owner},"id":{last},"contact":"{entry.peer}@{DOMAIN}","value":"{value}"}}}}\n'
                yield from self.archive_state(name, last)

    def disk_bytes(self) -> int:
        return super().disk_bytes() if self.postgres else folder_bytes(self.folder / "data")

    def compacted_bytes(self) -> int:
        if self.postgres:
            return super().compacted_bytes()
        with tempfile.TemporaryDirectory(dir=self.folder.parent) as place:
            copy = shutil.copytree(next(self.folder.glob("data/**/keyspaces")).parent, Path(place, "copy"))
            return int(subprocess.check_output([*COMPACT, copy], cwd=Path(__file__).parent))


class StentorPostgresDay(StentorDay):
    name = "Stentor on PostgreSQL"

    def configure(self) -> None:
        self.postgres = database_beside(self.folder)
        self.more = self.postgres.stentor_store(self.folder)
        super().configure()


class StentorDayMember(StentorDay, StentorMember):
    """A member of `StentorClusterDay`."""


class StentorClusterDay(DayServer, StentorClusterKept):
    name = "Stentor, 3 members"
    member_kind = StentorDayMember
    members: list[Any]

    def add_accounts(self, count: int) -> None:
        self.members[0].history = self.history
        super().add_accounts(count)

    def entrance(self) -> Any:
        return self.members[0]

    def version(self) -> str:
        return str(self.entrance().version())


@dataclasses.dataclass(frozen=True)
class Site:
    """Where servers are made, with which certificate and key, and with the programs that `options` names."""

    folder: Path
    certificate: tuple[Path, Path]
    options: argparse.Namespace

    @contextlib.contextmanager
    def deployed(self, kind: Any, accounts: int, history: History = NO_HISTORY) -> Iterator[Any]:
        """A server with its accounts, which does not run yet. Its files are removed at the end."""
        files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        with contextlib.ExitStack() as ending:
            place = Path(tempfile.mkdtemp(prefix="", dir=self.folder))
            place.chmod(0o755)
            if not getattr(self.options, "keep", False):
                ending.callback(shutil.rmtree, place)
            server = kind(place / "server", *self.certificate, self.options)
            ending.callback(server.end)
            server.history = history
            server.configure()
            server.add_accounts(accounts)
            server.settle_database()
            yield server


def folder_bytes(folder: Path) -> int:
    """The allocated size. Files that a server removes meanwhile do not count."""
    total = 0
    for path in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total
