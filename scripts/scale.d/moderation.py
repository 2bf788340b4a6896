"""The row that measures the CPU time of a moderator's operations, beside few accounts and beside many."""

import contextlib
import hashlib
import json
import resource
import shutil
import statistics
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import usage
from bench import Bench, run, say
from deployment import Member
from figures import Figure
from sizes import Sizes

# isort: split
from servers import DOMAIN, Stentor, newest_backup_version

REGISTRY = {"kind": "s", "owner": "+admin@stentor.invalid"}
# The entries of the audit log about each account.
ENTRIES_PER_ACCOUNT = 2
# An operation that costs what it touches may differ this much, because it is short.
GROWTH_MAX = 3
# The operations whose cost must not depend on the other accounts. An erasure searches all of them.
CONSTANT = ["a later count", "the audit log of one person", "a ban"]

# Seconds of CPU time, by the names of the operations.
Costs = dict[str, float]


def audit_log(accounts: int) -> Iterator[str]:
    """The lines of a backup with an audit log about all accounts."""
    now, count = int(time.time()) * 1000, accounts * ENTRIES_PER_ACCOUNT
    for number in range(1, count + 1):
        event = {"by": "operator", "operation": "user.passwd", "account": f"load{number % accounts}@{DOMAIN}",
                 "outcome": "done", "domain": DOMAIN}
        value = json.dumps({"v": 1, "at": now, "deed": event})
        yield json.dumps({"entry": {**REGISTRY, "id": number, "contact": DOMAIN, "value": value}})
    yield json.dumps({"record": {**REGISTRY, "collection": "log", "key": "quiet", "version": 1, "value": '{"v":1}'}})
    yield json.dumps({"tail": {**REGISTRY, "id": count}})


def write_history(bench: Bench, accounts: int, path: Path) -> None:
    """Writes a backup in which each account has contacts, an archive and entries in the audit log."""
    level = newest_backup_version(bench.stentor) - 1
    run(bench.load, "seed", path, "--domain", DOMAIN, "--accounts", accounts, "--rooms", accounts // 10,
        "--format-level", level, "--quiet")
    seeded, _, end = path.read_bytes().rstrip().rpartition(b"\n")
    added = list(audit_log(accounts))
    text = b"\n".join([seeded, *map(str.encode, added), b""])
    totals = {"rows": json.loads(end)["end"]["rows"] + len(added), "sha256": hashlib.sha256(text).hexdigest()}
    path.write_bytes(text + json.dumps({"end": totals}).encode() + b"\n")


def cost(member: Member, sizes: Sizes, action: Callable[[], object]) -> float:
    """The CPU time of the server until it is at rest again, and of the commands that `action` runs."""
    def used() -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return float(usage.cpu([member.pid()]) + commands.ru_utime + commands.ru_stime)

    before = used()
    action()
    usage.wait_until_quiet([member.pid()], sizes.rest_seconds)
    return used() - before


def measure(bench: Bench, sizes: Sizes, accounts: int) -> Costs:
    folder = bench.place()
    server = Stentor(folder / "server", *bench.certificate, bench.options())
    # With a web port, an export also lists the files of each account.
    server.web = f'"127.0.0.1:{server.web_port}"'
    member = Member(server, "")
    write_history(bench, accounts, folder / "history")
    run(*member.command("restore", folder / "history"))

    def median(operation: str, inputs: Callable[[str], dict[str, object]], first: int) -> float:
        people = [f"load{first + 30 * number}@{DOMAIN}" for number in range(sizes.repeat)]
        return statistics.median(cost(member, sizes, partial(member.call, operation, **inputs(one))) for one in people)

    with server.running():
        usage.wait_until_quiet([member.pid()], sizes.rest_seconds)
        costs = {
            "the first count": cost(member, sizes, partial(member.call, "user.count")),
            "a later count": median("user.count", lambda _: {}, 0),
            "the audit log of one person": median("audit", lambda jid: {"about": jid}, 0),
            "a ban": median("user.ban", lambda jid: {"jid": jid}, 0),
            "an erasure": median("user.remove", lambda jid: {"jid": jid, "everywhere": True}, 100),
            "a backup": cost(member, sizes, partial(run, *member.command("backup", server.folder / "backup"))),
            "an export": cost(member, sizes, partial(run, *member.command("export", DOMAIN, "--folder", folder / "x"))),
        }
    shutil.rmtree(folder)
    say(f"{accounts:,} accounts: " + ", ".join(f"{name} {seconds * 1e3:,.1f} ms" for name, seconds in costs.items()))
    return costs


def moderation(bench: Bench, sizes: Sizes, _ending: contextlib.ExitStack) -> Iterator[Figure]:
    few = max(sizes.active // 10, 200)
    small, large = (measure(bench, sizes, accounts) for accounts in (few, sizes.active))
    for name in CONSTANT:
        yield Figure(f"CPU of {name}, {sizes.active:,} accounts against {few:,}", large[name] / small[name],
                     GROWTH_MAX, 1.5, f"{large[name] * 1e3:,.1f} ms against {small[name] * 1e3:,.1f} ms")
    yield Figure(f"CPU of an erasure beside {sizes.active:,} accounts, against their backup",
                 large["an erasure"] / large["a backup"], 1, 0.5, f"{large['an erasure']:.2f} s")
    export, backup = large["an export"], large["a backup"]
    yield Figure(f"CPU of the export of {sizes.active:,} accounts, against their backup", export / backup, 5, 3,
                 f"{export:.2f} s against {backup:.2f} s")
