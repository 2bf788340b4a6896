"""Counts the work of single operations on a quiet cluster, for the table of docs/decisions/0045.

Counts hardly depend on the machine or on the build. Each account connects to a fixed member, which is its own for a
third of the accounts.
"""

import contextlib
import random
import time
from collections import Counter
from collections.abc import Callable

import usage
from bench import Bench, say
from client import ManagedClient
from database import COUNTING, Database
from deployment import Deployment
from history import STORE_HINT, encrypted, random_id

# isort: split
from servers import DOMAIN

MEMBERS, ACCOUNTS = 3, 120
# The pace of the operations, in seconds. Each is over long before the next one begins.
PAUSE = 0.25
# By then the writes and timers of the last operation are over.
AFTERMATH_SECONDS = 12
COLUMNS = ["commits", "statements", "frames", "wake-ups"]


class Operations:
    """Each takes the number of an account. They must run in their order."""

    def __init__(self, cluster: Deployment) -> None:
        self.cluster, self.rng = cluster, random.Random(0)
        self.phones: dict[int, ManagedClient] = {}
        self.message_ids = [random_id(self.rng) for _ in range(ACCOUNTS)]

    def login(self, number: int, previous: ManagedClient | None = None) -> None:
        server = self.cluster.members[number % MEMBERS].server
        self.phones[number] = ManagedClient(server, f"load{number}", previous)

    def send(self, sender: int, recipient: int, message_id: str, children: str) -> None:
        message = f"<message type='chat' to='load{recipient}@{DOMAIN}' id='{message_id}'>{children}</message>"
        self.phones[sender].send_with_request(message)
        self.phones[recipient].receive("message")
        self.phones[sender].read_until_tag("a")

    def message(self, number: int) -> None:
        message_id = self.message_ids[number] = random_id(self.rng)
        self.send(number, partner(number), message_id, encrypted(self.rng, message_id))

    def respond(self, number: int, element: str) -> None:
        children = f"<{element} id='{self.message_ids[number]}'/>{STORE_HINT}"
        self.send(partner(number), number, random_id(self.rng), children)

    def receipt(self, number: int) -> None:
        self.respond(number, "received xmlns='urn:xmpp:receipts'")

    def marker(self, number: int) -> None:
        self.respond(number, "displayed xmlns='urn:xmpp:chat-markers:0'")

    def resumption(self, number: int) -> None:
        self.phones[number].connection.close()
        self.login(number, self.phones[number])


def partner(number: int) -> int:
    """It acts long before or after this account."""
    return (number + ACCOUNTS // 2 + 1) % ACCOUNTS


def totals(cluster: Deployment) -> Counter[str]:
    counts = Counter({"statements": cluster.database.statements(), "wake-ups": usage.wake_ups(cluster.pids())})
    for metrics in (member.metrics() for member in cluster.members):
        counts["commits"] += int(metrics["store_commit_seconds_count"])
        counts["frames"] += int(metrics['cluster_events_total{way="sent"}'])
    return counts


def count(cluster: Deployment, operation: Callable[[int], None]) -> Counter[str]:
    """The work while each account does the operation once. That always takes the same time."""
    before, began = totals(cluster), time.monotonic()
    for number in range(ACCOUNTS):
        operation(number)
        time.sleep(max(0, began + (number + 1) * PAUSE - time.monotonic()))
    time.sleep(AFTERMATH_SECONDS)
    return totals(cluster) - before


def measure(bench: Bench, ending: contextlib.ExitStack) -> list[list[str]]:
    """The lines of the table. The work of the idle cluster is subtracted, and has the last line."""
    cluster = Deployment(bench, Database(bench, ending, COUNTING), MEMBERS)
    cluster.seed("--accounts", ACCOUNTS, "--active", 0, "--quiet")
    ending.enter_context(cluster.running())
    operations = Operations(cluster)
    # An account stores more with its first login and its first message.
    for warm_up in (operations.login, operations.message, lambda number: operations.phones[number].close()):
        for number in range(ACCOUNTS):
            warm_up(number)
    time.sleep(AFTERMATH_SECONDS)
    idle = count(cluster, lambda _: None)
    lines = [["", *COLUMNS]]
    for name in ("login", "message", "receipt", "marker", "resumption"):
        say(name)
        counts = count(cluster, getattr(operations, name))
        lines.append([f"a {name}", *(f"{(counts[key] - idle[key]) / ACCOUNTS:.1f}" for key in COLUMNS)])
    member_seconds = MEMBERS * (ACCOUNTS * PAUSE + AFTERMATH_SECONDS)
    return [*lines, ["an idle member's second", *(f"{idle[key] / member_seconds:.1f}" for key in COLUMNS)]]
