"""ejabberd and Prosody for the published figures. docs/benchmarks.md lists the options with which they are tuned."""

import itertools
import random
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

from client import Client
from clusters import database_beside
from day_servers import PUSH_DOMAIN, PUSH_SECRET, DayServer, folder_bytes, psql, replace_in_file
from durable import EJABBERD_SETTINGS, PROSODY_ROOMS
from history import History, random_id
from newest import PeerEjabberd, PeerEjabberdCluster, PeerEjabberdNode, PeerProsody, create_ejabberd_tables
from servers import DOMAIN, ITERATIONS, SALT, contacts, in_base64, stretched

# The streams of sleeping phones are kept for as long as `stentor-load day` asks.
RESUME_SECONDS = 3_600

# ejabberd.yml(5) recommends the number of online users, and twenty times that for rosters. A full cache is cleared.
EJABBERD_CACHES = "cache_size: 100000\n"
EJABBERD_ROSTER = "versioning: true\n    store_current_id: true\n    cache_size: 2000000"

EJABBERD_LISTENER = f"""  -
    port: @WEB_PORT@
    ip: "127.0.0.1"
    module: ejabberd_service
    hosts:
      "{PUSH_DOMAIN}":
        password: "{PUSH_SECRET}"
"""
EJABBERD_MODULES = f"""  mod_caps: {{}}
  mod_mam:
    default: always
    compress_xml: true
    assume_mam_usage: true
  mod_muc:
    host: "rooms.{DOMAIN}"
    preload_rooms: false
    default_room_options:
      mam: true
  mod_pubsub:
    access_createnode: all
    plugins: ["flat", "pep"]
  mod_push: {{}}
  mod_push_keepalive: {{}}
"""
PROSODY_DATABASE = """storage = {{ archive = "sql"; muc_log = "sql" }}
sql = {{ driver = "PostgreSQL"; host = "{0.hostname}"; port = {0.port}; database = "postgres";
        username = "{0.username}"; password = "{0.password}" }}
"""
PROSODY_SETTINGS = f"""modules_disabled = {{ "s2s" }}
default_archive_policy = true
archive_expires_after = "never"
smacks_hibernation_time = {RESUME_SECONDS}
smacks_max_queue_size = 5000
network_settings = {{ nagle = false; tcp_backlog = 1024 }}
gc = {{ mode = "generational" }}
component_ports = {{ @WEB_PORT@ }}
"""


class ProsodyFilesDay(DayServer, PeerProsody):
    """With its default storage, whose files are not synced to the disk. It gets no history."""

    name = "Prosody on files"
    modules = '"mam"; "pep"; "cloud_notify";'
    components = f'{PROSODY_ROOMS}Component "{PUSH_DOMAIN}"\ncomponent_secret = "{PUSH_SECRET}"\n'
    settings = PROSODY_SETTINGS


class ProsodyDay(ProsodyFilesDay):
    """Its archives are in PostgreSQL, so that they are as durable as those of the others."""

    name = "Prosody"

    def configure(self) -> None:
        self.postgres = database_beside(self.folder)
        self.settings += PROSODY_DATABASE.format(urlsplit(self.postgres.url))
        super().configure()

    def add_accounts(self, count: int) -> None:
        super().add_accounts(count)
        # Prosody creates its tables for the first query.
        with self.running():
            client = Client(self, "load0")
            client.result("type='set'", "<query xmlns='urn:xmpp:mam:2'/>")
            client.close()
        rng = random.Random(0)
        rows = (
            (DOMAIN, entry.owner, "archive", random_id(rng), entry.milliseconds // 1000, f"{entry.peer}@{DOMAIN}",
             "xml", entry.stanza())
            for entry in itertools.chain.from_iterable(self.history.meshes())
        )
        columns = 'host, "user", store, key, "when", "with", type, value'
        psql(self.postgres, f"COPY prosodyarchive ({columns}) FROM STDIN", rows)

    def disk_bytes(self) -> int:
        return super().disk_bytes() + folder_bytes(self.folder)


class TunedEjabberd(DayServer, PeerEjabberd):
    """One process, whose data is all in PostgreSQL."""

    modules, listeners = EJABBERD_MODULES, EJABBERD_LISTENER

    def command(self) -> list[str]:
        # With Nagle's algorithm, some statements to PostgreSQL wait 40 ms.
        return [*super().command(), "-kernel", "inet_default_connect_options", "[{nodelay,true}]"]

    def configure_for(self, postgres: Any) -> None:
        self.settings = EJABBERD_SETTINGS.format(urlsplit(postgres.url)) + EJABBERD_CACHES
        super().configure()
        file = self.folder / "ejabberd.yml"
        replace_in_file(file, "auth_method: internal", "auth_method: sql")
        replace_in_file(file, "versioning: true", EJABBERD_ROSTER)
        replace_in_file(file, "mod_stream_mgmt: {}", f"mod_stream_mgmt:\n    max_resume_timeout: {RESUME_SECONDS}")


class EjabberdDay(TunedEjabberd):
    def configure(self) -> None:
        self.postgres = database_beside(self.folder)
        self.configure_for(self.postgres)

    def add_accounts(self, count: int) -> None:
        fill_ejabberd_database(self.postgres, count, self.history)


class EjabberdDayNode(TunedEjabberd, PeerEjabberdNode):
    """A node of `EjabberdClusterDay`."""


class EjabberdClusterDay(DayServer, PeerEjabberdCluster):
    """The nodes share a PostgreSQL. Their sessions and routes are in Mnesia, which is the default."""

    node_kind = EjabberdDayNode

    def configure(self) -> None:
        self.postgres = database_beside(self.folder)
        for node in self.nodes:
            node.configure_for(self.postgres)

    def add_accounts(self, count: int) -> None:
        fill_ejabberd_database(self.postgres, count, self.history)
        self.join()

    def entrance(self) -> Any:
        return self.nodes[0]


def fill_ejabberd_database(postgres: Any, accounts: int, history: History) -> None:
    create_ejabberd_tables(postgres)
    stored_key, *others = (in_base64(key) for key in (*stretched(), SALT.encode()))
    # The type 3 is SCRAM-SHA-256.
    users = ((f"load{number}", 3, stored_key, *others, ITERATIONS) for number in range(accounts))
    psql(postgres, "COPY users (username, type, password, serverkey, salt, iterationcount) FROM STDIN", users)
    rosters = ((f"load{number}", jid, "", "B", False, "N", "", "N", "", "item")
               for number in range(accounts) for jid in contacts(number, accounts, DOMAIN))
    columns = "username, jid, nick, subscription, approved, ask, askmessage, server, subscribe, type"
    psql(postgres, f"COPY rosterusers ({columns}) FROM STDIN", rosters)
    psql(postgres, "COPY archive (username, timestamp, peer, bare_peer, xml, txt, kind, nick) FROM STDIN",
         ejabberd_archive_rows(history))


def ejabberd_archive_rows(history: History) -> Iterator[tuple[object, ...]]:
    for entry in itertools.chain.from_iterable(history.meshes()):
        peer = f"{entry.peer}@{DOMAIN}"
        text = entry.children.partition("<body>")[2].partition("</body>")[0]
        full_peer = peer if entry.is_outgoing else f"{peer}/phone"
        stanza = entry.stanza("jabber:client")
        yield entry.owner, entry.milliseconds * 1000, full_peer, peer, stanza, text, "chat", ""
