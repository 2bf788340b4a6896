"""The rows for what a messenger needs: absent subscribers of a room, the list of chats, and search."""

import contextlib
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

import usage
from bench import Bench, Failed, clean, faults, say
from client import Client
from database import LARGE, Database, sql
from deployment import Deployment
from figures import Figure
from sizes import Sizes

# isort: split
from archives import EjabberdArchived
from day_servers import replace_in_file
from servers import DOMAIN

ROOM = f"hall@rooms.{DOMAIN}"
TEXT = "The train is late again, so do not wait for me with dinner."
# Stentor's accounts store where the room's log ends up to five seconds after a message. That work counts too.
AFTERMATH_SECONDS = 6
# The first accounts chat. The next one has the small archive, and those behind it search, as `large` does.
CHATTING, SEARCHING = 100, 10
FEW_ENTRIES = 1_000
NO_STANDBY = {"wal_level": "minimal", "max_wal_senders": "0"}
PAGE = 20
PAGING = "xmlns='http://jabber.org/protocol/rsm'"


class EjabberdSubscribed(EjabberdArchived):  # type: ignore[misc]
    """With its rooms and offline messages in PostgreSQL too. It reads a subscriber's messages from the room's archive,
    where by default it stores copies for each."""

    modules = f"""{EjabberdArchived.modules}    user_mucsub_from_muc_archive: true
  mod_muc:
    host: rooms.{DOMAIN}
    max_users: 100000
    default_room_options: {{allow_subscription: true, mam: true, persistent: true, max_users: 100000}}
"""
    settings: str

    def configure(self) -> None:
        self.settings += "default_db: sql\n"
        super().configure()
        replace_in_file(self.folder / "ejabberd.yml", "mod_offline:\n", "mod_offline:\n    use_mam_for_storage: true\n")


class Cost(NamedTuple):
    """Of one message: the CPU time of server and database, and the bytes of the rows that it adds."""

    milliseconds: float
    stored: float


def subscribers(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    one = Deployment(bench, Database(bench, ending, {}), 0)
    one.seed("--accounts", sizes.subscribers + 1, "--active", 0, "--quiet")
    server = one.members[0].server
    with one.running(sizes.rest_seconds):
        ours, our_single = costs_in_room(server, one.pids(), one.database.url, sizes, AFTERMATH_SECONDS)
    ejabberd = bench.server(EjabberdSubscribed, sizes.subscribers + 1, ending)
    with ejabberd.running():
        theirs, their_single = costs_in_room(ejabberd, ejabberd.pids(), ejabberd.postgres.url, sizes)
    what = f"per message to {sizes.subscribers:,} absent subscribers, ejabberd's against Stentor's, both on PostgreSQL"
    yield Figure(f"CPU {what}", theirs.milliseconds / ours.milliseconds, 10, 50,
                 f"{theirs.milliseconds:,.0f} ms against {ours.milliseconds:,.1f} ms at a message a second; "
                 f"{their_single.milliseconds:,.0f} ms against {our_single.milliseconds:,.0f} ms for a single one",
                 is_more_better=True)
    yield Figure(f"stored bytes {what}", theirs.stored / ours.stored, 10, 50,
                 f"{theirs.stored:,.0f} against {ours.stored:,.0f}, without indexes", is_more_better=True)


def costs_in_room(server: Any, pids: list[int], url: str, sizes: Sizes, aftermath: int = 0) -> tuple[Cost, Cost]:
    """The cost of a message in a conversation, and that of a single one."""
    owner = Client(server, "load0")
    to_room = f"type='set' to='{ROOM}'"
    owner.send(f"<presence to='{ROOM}/owner'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
    owner.result(to_room, "<query xmlns='http://jabber.org/protocol/muc#owner'>"
                          "<x xmlns='jabber:x:data' type='submit'/></query>")
    for number in range(1, sizes.subscribers + 1):
        owner.result(to_room, f"<subscribe xmlns='urn:xmpp:mucsub:0' jid='load{number}@{DOMAIN}' nick='n{number}'>"
                              "<event node='urn:xmpp:mucsub:nodes:messages'/></subscribe>")

    def cost(count: int) -> Cost:
        stored, cpu, began = row_bytes(url), usage.cpu(pids), time.monotonic()
        for number in range(count):
            owner.send(f"<message to='{ROOM}' type='groupchat' id='said'><body>{TEXT}</body></message>")
            owner.read_until("said")
            time.sleep(max(0, began + number + 1 - time.monotonic()))
        time.sleep(aftermath)
        usage.wait_until_quiet(pids, sizes.rest_seconds)
        return Cost((usage.cpu(pids) - cpu) * 1e3 / count, (row_bytes(url) - stored) / count)

    # The first message pays for loading code and preparing statements.
    count = int(sizes.seconds)
    _, many, single = cost(1), cost(count), cost(1)
    returned = Client(server, f"load{sizes.subscribers}")
    returned.send("<presence/>")
    for _message in range(count + 2):
        while returned.read().findtext("{*}event//{*}body") != TEXT:
            pass
    return many, single


def row_bytes(url: str) -> int:
    tables = sql(url, "SELECT relid::regclass FROM pg_stat_user_tables").split()
    return sum(map(int, sql(url, *(f"SELECT sum(pg_column_size(t.*)) FROM {name} t" for name in tables)).split()))


def archives(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    one = Deployment(bench, Database(bench, ending, LARGE | NO_STANDBY), 0)
    small, *copies = (f"load{CHATTING + number}" for number in range(SEARCHING))
    one.seed("--accounts", CHATTING + SEARCHING, "--active", 0, "--large", sizes.entries, "--quiet")
    say(f"an archive of {sizes.entries:,} messages is restored")
    copy_archive(one.database, {small: FEW_ENTRIES} | dict.fromkeys(["large", *copies], sizes.entries))
    say(f"it is copied to {len(copies)} accounts: {one.database.bytes() / 1e6:,.0f} MB")
    server = one.members[0].server
    with one.running(sizes.rest_seconds):
        yield chats(Client(server, "large"), Client(server, small), sizes)
        yield searches(one, [Client(server, name, "searching") for name in ("large", *copies)], sizes)


def copy_archive(database: Database, counts: dict[str, int]) -> None:
    """Gives each account so many of the newest messages of `large`. That is many times faster than a restore.
    A compressed entry has a placeholder for its owner's address, so its bytes suit every account."""
    source = f"'ularge@{DOMAIN}'"
    index = database.sql("SELECT indexdef FROM pg_indexes WHERE indexname = 'log_by_chat'")
    statements = [
        "SET search_path = stentor", "BEGIN",
        """CREATE TEMPORARY TABLE large AS
           SELECT id, contact, value, row_number() OVER (ORDER BY id DESC) AS age
           FROM log ORDER BY id""",
        # With NO_STANDBY, PostgreSQL logs nothing of a table that the same transaction has emptied.
        "TRUNCATE log", "DROP INDEX log_by_chat", "ALTER TABLE log DROP CONSTRAINT log_pkey",
    ]
    for name, count in counts.items():
        target = f"'u{name}@{DOMAIN}'"
        statements += [
            f"""INSERT INTO log (owner, id, contact, value)
                SELECT {target}, id, contact, value FROM large WHERE age <= {count}""",
            f"""INSERT INTO records (owner, collection, key, version, value)
                SELECT {target}, collection, key, version, value FROM records
                WHERE owner = {source} AND collection = 'log' ON CONFLICT DO NOTHING""",
        ]
    targets = ", ".join(f"'u{name}@{DOMAIN}'" for name in counts)
    with database.filling():
        database.sql(*statements, "ALTER TABLE log ADD PRIMARY KEY (owner, id)", index,
                     f"UPDATE owners SET tail = (SELECT max(id) FROM large) WHERE owner IN ({targets})", "COMMIT")


def chats(large: Client, small: Client, sizes: Sizes) -> Figure:
    """Both accounts have the same hundred chats."""
    def first_page(client: Client) -> float:
        began = time.monotonic()
        client.result("type='get'", f"<inbox xmlns='urn:xmpp:inbox:1'><set {PAGING}><max>{PAGE}</max></set></inbox>")
        milliseconds = (time.monotonic() - began) * 1e3
        if len(client.received) != PAGE:
            raise Failed(f"a page has {len(client.received)} chats")
        client.received.clear()
        return milliseconds

    building = f"{first_page(large):,.0f} ms against {first_page(small):,.0f} ms"
    pairs = [(first_page(large), first_page(small)) for _ in range(50 * sizes.repeat)]
    of_large, of_small = map(statistics.median, zip(*pairs, strict=True))
    return Figure(f"time of the first page of chats, an archive of {sizes.entries:,} against {FEW_ENTRIES:,}",
                  of_large / of_small, 2, 1,
                  f"{of_large:.2f} ms against {of_small:.2f} ms; {building} for the request that builds the list")


def search(client: Client, words: str, after: str | None = None) -> str | None:
    """Asks for a page. Returns where the next one begins, unless it was the last."""
    form = ("<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>"
            f"<field var='{{urn:xmpp:fulltext:0}}fulltext'><value>{words}</value></field></x>")
    page = f"<set {PAGING}><max>{PAGE}</max>{f'<after>{after}</after>' if after else ''}</set>"
    answer = client.result("type='set'", f"<query xmlns='urn:xmpp:mam:2'>{form}{page}</query>")
    return None if answer[0].get("complete") == "true" else answer.findtext(".//{*}last")


def searches(one: Deployment, clients: list[Client], sizes: Sizes) -> Figure:
    """Each client pages through its archive without a pause, for a word that no message has."""
    is_over = threading.Event()

    def keep_searching(client: Client) -> int:
        after, requests = None, 0
        while not is_over.is_set():
            after, requests = search(client, "nightingale", after), requests + 1
        return requests

    for client in clients:
        # A seeded archive gets the key for its ids with the next message. Paging needs that key.
        client.send(f"<message to='load{CHATTING}@{DOMAIN}' type='chat'><body>Hello</body></message>")
        search(client, "DINNER train")
        if len(client.received) != PAGE:
            raise Failed(f"a search finds {len(client.received)} messages")
    chat = ["--clients", CHATTING, "--sm", "--rate", sizes.rate, "--settle", 0.2, "--patience", 60, "--seconds"]
    one.load("chat", *chat, 1)
    alone = clean(one.load("chat", *chat, sizes.seconds))["latency_milliseconds"]
    with ThreadPoolExecutor(len(clients)) as threads:
        began, requests = time.monotonic(), threads.map(keep_searching, clients)
        try:
            report = one.load("chat", *chat, sizes.seconds)
        finally:
            is_over.set()
        rate = sum(requests) / (time.monotonic() - began)
    beside = report["latency_milliseconds"]
    return Figure(f"others' p99 while {len(clients)} accounts search {sizes.entries:,} messages each",
                  beside["p99"] / alone["p99"], 2, 1.2,
                  f"{beside['p99']:.1f} ms against {alone['p99']:.1f} ms; longest {beside['max']:,.0f} ms; "
                  f"{rate:,.0f} requests of search a second", faults=str(faults(report) or ""))
