"""The row for a seller who has a room for each order."""

import contextlib
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import usage
from bench import Bench, Failed, say
from client import Client
from database import Database
from deployment import Deployment, Member
from figures import Figure
from messenger import AFTERMATH_SECONDS, PAGE, PAGING, TEXT
from sizes import Sizes

# isort: split
from servers import DOMAIN

FEW_ORDERS = 20
# The first account's login pays for loading code and preparing statements.
FIRST, SMALL, LARGE = "load0", "load1", "load2"
CALLERS = 16
FIRST_PAGE = f"<inbox xmlns='urn:xmpp:inbox:1'><set {PAGING}><max>{PAGE}</max></set></inbox>"


def orders(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    """Each run starts the server anew, so that no account is in memory."""
    one = Deployment(bench, Database(bench, ending, {}), 0)
    one.seed("--accounts", 3, "--active", 0, "--quiet")
    counts = {FIRST: FEW_ORDERS, SMALL: FEW_ORDERS, LARGE: sizes.orders}
    with one.running(sizes.rest_seconds):
        for seller, count in counts.items():
            open_shop(one.members[0], seller, count)
        time.sleep(AFTERMATH_SECONDS)
        usage.wait_until_quiet(one.pids(), sizes.rest_seconds)
    runs = []
    for _ in range(2 * sizes.repeat + 1):
        with one.running(sizes.rest_seconds):
            runs.append({seller: costs(one, seller) for seller in counts})
    for index, what in enumerate(["a login", "the first page of chats"]):
        large, small = (statistics.median(run[seller][index] for run in runs) for seller in (LARGE, SMALL))
        yield Figure(f"CPU of {what}, {sizes.orders:,} rooms against {FEW_ORDERS}", large / small, 3, 1.5,
                     f"{large:.1f} ms against {small:.1f} ms, of the server and PostgreSQL")


def open_shop(member: Member, seller: str, count: int) -> None:
    """Gives the seller so many rooms with one message each, which a client then receives."""
    def order(number: int) -> None:
        room = f"{seller}-{number}@rooms.{DOMAIN}"
        member.call("room.set", room=room, members=[f"{seller}@{DOMAIN}"])
        member.call("room.post", room=room, nickname="Shop", text=TEXT)

    began = time.monotonic()
    with ThreadPoolExecutor(CALLERS) as threads:
        list(threads.map(order, range(count)))
    created = time.monotonic()
    say(f"{count:,} rooms are set in {created - began:.1f} s")
    client = Client(member.server, seller)
    client.send("<presence/>")
    for _ in range(count):
        while client.read().findtext("{*}event//{*}body") != TEXT:
            pass
    say(f"their messages are delivered in {time.monotonic() - created:.1f} s")
    client.result("type='get'", FIRST_PAGE)
    client.close()


def costs(one: Deployment, seller: str) -> tuple[float, float]:
    """The milliseconds of CPU for a login with its presence, and for the first page of chats."""
    before = usage.cpu(one.pids())
    client = Client(one.members[0].server, seller)
    client.send("<presence/>")
    client.result(f"type='get' to='{DOMAIN}'", "<ping xmlns='urn:xmpp:ping'/>")
    usage.wait_until_quiet(one.pids(), 5)
    logged_in = usage.cpu(one.pids())
    client.received.clear()
    client.result("type='get'", FIRST_PAGE)
    paged = usage.cpu(one.pids())
    if len(client.received) != PAGE:
        raise Failed(f"a page has {len(client.received)} chats")
    client.close()
    return (logged_in - before) * 1e3, (paged - logged_in) * 1e3
