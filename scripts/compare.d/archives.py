"""The servers of scripts/compare with an archive (XEP-0313) of every account's messages."""

import contextlib
import re
import time
import urllib.request
from pathlib import Path

from clusters import EjabberdArchive
from servers import Prosody, Stentor, free_port

# Of the store that has two million messages: these accounts have so many each, one has a million, and the others few.
CHATTING, OF_EACH = 100, 10_000
MILLION = "load1000"
SLEEPING, OF_SLEEPER = 100_000, 3
# The account with 100 messages, to which that one is compared.
SMALL, OF_SMALL = "load1001", 100
LINES_AT_ONCE = 1_000


class ProsodyArchive(Prosody):
    name = "Prosody, archive"
    modules = '"mam";'
    settings = """modules_disabled = { "s2s" }
default_archive_policy = true
archive_expires_after = "never"
storage_archive_item_limit = 100000000
"""


class EjabberdArchived(EjabberdArchive):
    """With its archive in PostgreSQL, whose processes count as its own: its own database takes minutes for 10,000 messages."""

    has_rosters = False


class StentorArchive(Stentor):
    name = "Stentor, archive"
    keep = archive = "true"


class StentorUnarchived(Stentor):
    """What it costs to keep messages until they are delivered, and no longer."""

    name = "Stentor, kept, no archive"
    keep, is_compared = "true", False


class StentorMillions(StentorArchive):
    """With a store that has two million messages from before."""

    name = "Stentor, archive of 2 million"
    is_compared = False

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.http_port = free_port()
        self.more = f'[http]\nlisten = ["127.0.0.1:{self.http_port}"]'

    def rows(self, count, credentials, contact):
        yield from super().rows(count, credentials, contact)
        last = int(time.time() * 1000) << 10
        for number in range(SLEEPING):
            yield self.record(f"sleeper{number}", "account", "credentials", credentials)
            yield from self.archived(f"sleeper{number}", OF_SLEEPER, last)
        for number in range(CHATTING):
            yield from self.archived(f"load{number}", OF_EACH, last)
        yield from self.archived(SMALL, OF_SMALL, last)
        yield from self.archived(MILLION, 1_000_000, last)

    def archived(self, localpart, count, last):
        """So many messages to an account, up to that id, all delivered."""
        owner, sender = f"{localpart}@{self.domain}", f"friend@{self.domain}"
        # By hand, for there are millions: nothing in them has to be escaped.
        before = (f'{{"entry":{{"kind":"u","owner":"{owner}","contact":"{sender}","value":"<log:entry '
                  f"xmlns:log='urn:stentor:log:1' xmlns='jabber:client' v='1' at='")
        after = (f"' way='in' archive='1' to='any'><message type='chat' from='{sender}/phone' to='{owner}'><body>It was the "
                 f"nightingale, and not the lark, that pierced the fearful hollow of thine ear.</body></message>"
                 f'</log:entry>","id":')
        for begin in range(last - count + 1, last + 1, LINES_AT_ONCE):
            ids = range(begin, min(begin + LINES_AT_ONCE, last + 1))
            yield "".join([f"{before}{number >> 10}{after}{number}}}}}\n" for number in ids])
        yield from self.archive_state(localpart, last)

    @contextlib.contextmanager
    def running(self, *arguments):
        with super().running(*arguments):
            # A start, and what the restored store has to put in order, are no part of what is measured.
            self.wait_until_quiet()
            yield

    def entities(self):
        """How many accounts, rooms and nodes are in memory."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port}/metrics", timeout=10) as answer:
            return int(re.search(r"^stentor_entities (\d+)", answer.read().decode(), re.MULTILINE)[1])

    def usage(self):
        """CPU in microseconds, exact, and resident bytes."""
        process = Path("/proc") / str(self.process.pid)
        tasks = [int((task / "schedstat").read_text().split()[0]) for task in (process / "task").iterdir()]
        rollup = (process / "smaps_rollup").read_text()
        return sum(tasks) / 1000, int(re.search(r"^Pss: +(\d+)", rollup, re.MULTILINE)[1]) * 1024

    def wait_until_quiet(self):
        """Until it spends next to nothing: what a start begins is over."""
        before, now = 0, self.usage()[0]
        while now - before > 20_000:
            time.sleep(1)
            before, now = now, self.usage()[0]


class Starting:
    """A start with all those accounts."""

    def __init__(self):
        self.scenario, self.arguments, self.only = "start", [], (StentorMillions,)
        self.lines = [
            (f"accounts in memory after a start with {SLEEPING:,} that have an archive", "accounts",
             lambda report: report["entities"]),
            ("CPU of that start", "ms", lambda report: report["cpu"] / 1000),
            ("resident memory after it", "MB", lambda report: report["resident"] / 1e6),
        ]

    def measure(self, server):
        with server.running():
            cpu, resident = server.usage()
            return {"entities": server.entities(), "cpu": cpu, "resident": resident, **nothing_wrong()}


class Loading:
    """The first login of an account after a start, which loads it."""

    def __init__(self, title, account):
        self.scenario, self.arguments, self.only = "load", [account], (StentorMillions,)
        self.lines = [
            (f"CPU to log in and load an account with {title}", "us", lambda report: report["cpu"]),
            (f"memory that it takes, with {title}", "kB", lambda report: report["resident"] / 1e3),
        ]

    def measure(self, server):
        with server.running():
            # What the first client of all costs is no part of it.
            server.load("login", "--clients", 1, "--count", 3, "--first", 900)
            server.wait_until_quiet()
            before = server.usage()
            server.load("login", "--clients", 1, "--count", 1, "--first", self.arguments[0].removeprefix("load"))
            cpu, resident = [now - then for now, then in zip(server.usage(), before)]
            return {"cpu": cpu, "resident": resident, **nothing_wrong()}


def nothing_wrong():
    kinds = ["lost", "doubled", "out_of_order", "corrupted", "refused", "unacknowledged"]
    return {"check": dict.fromkeys(kinds, 0), "errors": {}}
