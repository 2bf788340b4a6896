"""The servers of scripts/compare-chaos: each with its most durable settings, and all with their data in PostgreSQL."""

import argparse
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

from clusters import Postgres, StentorClusterKept, database_beside
from newest import PeerEjabberdCluster, PeerProsody, create_ejabberd_tables
from servers import DOMAIN, Server

# Stream management sends unacknowledged messages again when a session ends, and has no limit. See ejabberd.yml(5).
EJABBERD_STREAMS = """  mod_stream_mgmt:
    resend_on_timeout: true
    max_ack_queue: infinity
"""
EJABBERD_MODULES = f"""  mod_mam:
    default: always
  mod_muc:
    host: "rooms.{DOMAIN}"
    default_room_options:
      persistent: true
      mam: true
"""
# The last two settings keep it from calling other machines.
EJABBERD_SETTINGS = """default_db: sql
sql_type: pgsql
sql_server: {0.hostname}
sql_port: {0.port}
sql_database: postgres
sql_username: {0.username}
sql_password: {0.password}
s2s_access: none
acme:
  auto: false
"""

# Its own files are not synced to the disk, so they only have the accounts.
PROSODY_SETTINGS = """modules_disabled = {{ "s2s" }}
default_storage = "sql"
storage = {{ accounts = "internal" }}
sql = {{ driver = "PostgreSQL"; host = "{0.hostname}"; port = {0.port}; database = "postgres";
        username = "{0.username}"; password = "{0.password}" }}
default_archive_policy = true
archive_expires_after = "never"
smacks_max_queue_size = 100000
"""
PROSODY_ROOMS = f"""Component "rooms.{DOMAIN}" "muc"
modules_enabled = {{ "muc_mam" }}
muc_room_default_persistent = true
muc_log_all_rooms = true
muc_log_expires_after = "never"
"""


class Durable(Server):
    """A server whose processes and database can be made to fail."""

    postgres: Postgres

    def title(self) -> str:
        """Its name and version."""
        raise NotImplementedError

    def processes(self) -> list[Server]:
        """Its members or nodes."""
        raise NotImplementedError


class DurableStentor(StentorClusterKept, Durable):
    """As it is by default."""

    def configure(self) -> None:
        for member in self.members:
            member.archive = "true"
        super().configure()

    def title(self) -> str:
        version = subprocess.check_output([self.options.stentor, "--version"], text=True).split()[1]
        return f"Stentor {version}, 3 members"

    def processes(self) -> list[Server]:
        return list(self.members)


class DurableEjabberd(PeerEjabberdCluster, Durable):
    def __init__(self, folder: Path, certificate: Path, key: Path, options: argparse.Namespace) -> None:
        super().__init__(folder, certificate, key, options)
        self.postgres = database_beside(folder)

    def configure(self) -> None:
        create_ejabberd_tables(self.postgres)
        for node in self.nodes:
            node.settings, node.modules = EJABBERD_SETTINGS.format(urlsplit(self.postgres.url)), EJABBERD_MODULES
            node.has_rosters = False
            node.configure()
            file = node.folder / "ejabberd.yml"
            before, after = file.read_text().split("  mod_stream_mgmt: {}\n")
            file.write_text(before + EJABBERD_STREAMS + after)

    def title(self) -> str:
        return f"ejabberd {self.version()}, 3 nodes"

    def processes(self) -> list[Server]:
        return list(self.nodes)

    def end(self) -> None:
        self.postgres.stop()


class DurableProsody(PeerProsody, Durable):
    modules, components = '"mam";', PROSODY_ROOMS

    def __init__(self, folder: Path, certificate: Path, key: Path, options: argparse.Namespace) -> None:
        super().__init__(folder, certificate, key, options)
        self.postgres = database_beside(folder)
        self.settings = PROSODY_SETTINGS.format(urlsplit(self.postgres.url))

    def title(self) -> str:
        return f"Prosody {self.version()}, 1 process"

    def processes(self) -> list[Server]:
        return [self]

    def end(self) -> None:
        self.postgres.stop()
