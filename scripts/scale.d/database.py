"""A throwaway PostgreSQL with a data set of `stentor-load seed`."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from urllib.parse import urlsplit

from bench import ROOT, Bench, Failed, child, run

# isort: split
from clusters import Postgres

# Six members need more connections than the usual test database allows.
CONNECTIONS = {"max_connections": "300"}
# For a database of some gigabytes.
LARGE = {"shared_buffers": "2GB", "max_wal_size": "3GB", "maintenance_work_mem": "512MB"}
COUNTING = {"shared_preload_libraries": "pg_stat_statements"}


def sql(url: str, *statements: str) -> str:
    commands = [f"--command={statement}" for statement in statements]
    return run("psql", "--no-psqlrc", "-qAt", "--set=ON_ERROR_STOP=1", *commands, url).strip()


class Database:
    """It ends with `ending`. Except for `settings`, it has PostgreSQL's defaults."""

    def __init__(self, bench: Bench, ending: contextlib.ExitStack, settings: dict[str, str]) -> None:
        self.bench = bench
        self.postgres = Postgres(bench.place() / "postgres")
        ending.callback(self.postgres.stop)
        self.url: str = self.postgres.url
        url = urlsplit(self.url)
        self.address, self.password = f"{url.hostname}:{url.port}", url.password
        self.sql(*[f"ALTER SYSTEM SET {name} = '{value}'" for name, value in (CONNECTIONS | settings).items()])
        run(ROOT / "scripts/lib/postgres.sh", "restart", self.postgres.folder)

    def pid(self) -> int:
        return int(self.postgres.pid())

    def sql(self, *statements: str) -> str:
        return sql(self.url, *statements)

    def bytes(self) -> int:
        return int(self.sql("SELECT pg_database_size(current_database())"))

    def statements(self) -> int:
        """How many statements it has executed, BEGIN and COMMIT included. This needs COUNTING."""
        self.sql("CREATE EXTENSION IF NOT EXISTS pg_stat_statements")
        return int(self.sql("SELECT coalesce(sum(calls), 0) FROM pg_stat_statements"))

    def deleted_rows(self) -> int:
        return int(self.sql("SELECT coalesce(sum(n_tup_del), 0) FROM pg_stat_user_tables"))

    @contextlib.contextmanager
    def filling(self) -> Iterator[None]:
        """Waits for the disk only at the end. Then it does the upkeep, which would otherwise fall into a row."""
        hurry = ["fsync", "full_page_writes"]
        self.sql(*[f"ALTER SYSTEM SET {name} = off" for name in hurry], "SELECT pg_reload_conf()")
        yield
        run("vacuumdb", "--quiet", "--analyze", "--jobs=2", "--dbname", self.url)
        self.sql("CHECKPOINT", *[f"ALTER SYSTEM RESET {name}" for name in hurry], "SELECT pg_reload_conf()")
        os.sync()

    @contextlib.contextmanager
    def far_away(self, milliseconds: int) -> Iterator[str]:
        """An address at which each round trip takes so much longer."""
        with child([self.bench.load, "delay", self.address, str(milliseconds)], stdout=subprocess.PIPE) as proxy:
            address = proxy.stdout.readline().strip() if proxy.stdout else ""
            if not address:
                raise Failed("the proxy does not start")
            yield address
