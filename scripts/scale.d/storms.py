"""The rows in which more comes at once than usual: logins, returning clients, messages."""

import contextlib
import math
import time
from collections import Counter
from collections.abc import Callable, Iterator

import usage
from bench import Bench, Failed, Report, clean, faults, say
from database import COUNTING, Database
from deployment import SOURCES, Deployment
from figures import Figure
from generator import Generator
from sizes import FULL, Sizes

# isort: split
from servers import CONTACTS

FAR_MILLISECONDS = 10
# Files that a member needs besides its clients.
SPARE_FILES = 1_500
# Messages a second of all sessions together.
CROWD_RATE = 300
# How long clients wait, in seconds, before they drop a connection or try another member. All members, the database and
# the clients share this machine's cores, so a storm lasts longer than it would on machines of their own.
CROWD_PATIENCE = ["--silence", 60, "--attempt", 60, "--give-up", 180, "--patience", 60, "--login-timeout", 120]
RETURN_SECONDS = 180


def logins(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    """Each login is of an account that the member has not loaded."""
    database, accounts = Database(bench, ending, COUNTING), sizes.logins + sizes.storm
    Deployment(bench, database, 1).seed("--accounts", 2 * accounts, "--messages", 2, "--quiet")

    def storm(first: int, address: str | None) -> tuple[float, float]:
        one = Deployment(bench, database, 1, address)
        with one.running(sizes.rest_seconds):
            before = database.statements()
            report = clean(one.load("login", "--first", first, "--clients", sizes.storm, "--accounts", accounts,
                                    "--count", sizes.logins, "--login-concurrency", sizes.storm, *SOURCES))
            usage.wait_until_quiet(one.pids(), sizes.rest_seconds)
            return report["operations_per_second"], (database.statements() - before) / report["logged_in"]

    near, near_statements = storm(0, None)
    with database.far_away(FAR_MILLISECONDS) as address:
        far, far_statements = storm(accounts, address)
    yield Figure(f"logins a second, database {FAR_MILLISECONDS} ms away against 0 ms", far / near, 0.7, 0.9,
                 f"{far:,.0f} against {near:,.0f}, {sizes.storm} at a time", is_more_better=True,
                 sentence=f"With {sizes.storm} clients logging in at a time, a server handled {far:,.0f} logins per "
                          f"second while its database was {FAR_MILLISECONDS} ms away, and {near:,.0f} with a "
                          "local one.")
    yield Figure("statements for a login in a storm", max(near_statements, far_statements), 4, 1,
                 f"{near_statements:.2f} at 0 ms, {far_statements:.2f} at {FAR_MILLISECONDS} ms")


def sessions(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    """There is a generator for each survivor. Its clients go to that one, as a load balancer would spread them."""
    survivors = sizes.members - 1
    # Whole pairs, whole groups of contacts, and as many at each member.
    step = math.lcm(2, CONTACTS + 1, sizes.members)
    each = step * math.ceil(sizes.sessions / survivors / step)
    total, victims = each * survivors, each * survivors // sizes.members
    if each + SPARE_FILES > bench.files_max:
        raise Failed(f"a member needs {each + SPARE_FILES:,} open files, and `ulimit -Hn` is {bench.files_max:,}")
    cluster = Deployment(bench, Database(bench, ending, {"shared_buffers": "1GB"}), sizes.members)
    cluster.seed("--accounts", total, "--messages", 0, "--quiet")
    ending.enter_context(cluster.running())
    victim, *others = cluster.members
    generators = [
        Generator(bench, ending, cluster.load_command(
            "failover", "--first", number * each, "--clients", each, "--rate", min(CROWD_RATE, total / 4) / survivors,
            "--seconds", 86_400, "--until-eof", "--login-concurrency", 50, *CROWD_PATIENCE, *SOURCES,
            members=[victim, *others[number:], *others[:number]],
        ))
        for number in range(survivors)
    ]

    def count(name: str) -> int:
        return sum(generator.count(name) for generator in generators)

    entered = follow(lambda: all(generator.is_working() for generator in generators),
                     lambda: f"{count('logged in'):,} of {total:,} clients have logged in")
    time.sleep(sizes.seconds / 2)
    memory = sum(usage.resident(member.pid()) for member in cluster.members)
    victim.kill()
    back = follow(lambda: count("back") >= max(victims, count("lost")),
                  lambda: f"{count('lost'):,} connections are lost, {count('back'):,} are back", RETURN_SECONDS)
    time.sleep(sizes.seconds / 2)
    for generator in generators:
        generator.end_input()
    follow(lambda: all(generator.has_ended() for generator in generators),
           lambda: f"{count('received'):,} of {count('sent'):,} messages have arrived")
    reports = [generator.report() for generator in generators]
    wrong = crowd_faults(reports, victims)
    if not cluster.is_settled():
        wrong["the others do not serve all slots"] = 1
    waited = max((report["failover"]["acknowledged_milliseconds"] or {"max": 0})["max"] for report in reports)
    yield Figure(
        f"TLS sessions with contacts on {sizes.members} members, of which one is killed",
        sum(report["logged_in"] for report in reports), FULL.sessions, 100_000,
        f"logins took {entered:.0f} s; {victims:,} returned in {back:.0f} s; "
        f"{sum(report['operations'] for report in reports):,} messages; longest wait for an acknowledgement "
        f"{waited / 1e3:.1f} s; {memory / total / 1e3:.0f} kB for each session",
        is_more_better=True, faults=str(dict(wrong) or ""),
        sentence=f"{sizes.members} cluster members held {total:,} TLS sessions with contacts, at "
                 f"{memory / total / 1e3:.0f} kB each. When one member was killed, its {victims:,} clients were back "
                 f"in {back:.0f} seconds, and no acknowledgement took longer than {waited / 1e3:.1f} seconds.",
    )


def follow(holds: Callable[[], bool], progress: Callable[[], str], seconds_max: float = math.inf) -> float:
    """Waits, with progress, and returns the seconds that it took."""
    began = shown = time.monotonic()
    while not holds() and time.monotonic() - began < seconds_max:
        time.sleep(0.1)
        if time.monotonic() - shown > 10:
            shown = time.monotonic()
            say(progress())
    return time.monotonic() - began


def crowd_faults(reports: list[Report], victims: int) -> Counter[str]:
    wrong: Counter[str] = Counter()
    lost = returned = 0
    for report in reports:
        outcome = report["failover"]
        wrong.update(faults(report) | {"impossible counts of handled stanzas": outcome["impossible_h"]})
        lost += outcome["connections_lost"]
        returned += sum(map(len, outcome["returns"].values()))
    if lost > victims:
        say(f"connections ended by: {sum((Counter(report['failover']['losses']) for report in reports), Counter())}")
    wrong.update({"other connections dropped": lost - victims, "did not return": max(lost, victims) - returned})
    return +wrong


def overload(bench: Bench, sizes: Sizes, ending: contextlib.ExitStack) -> Iterator[Figure]:
    """At the peak, clients wait for their messages. Then they send twice as many, and wait for nothing."""
    clients = 20 if sizes.is_small else 200
    one = Deployment(bench, Database(bench, ending, {"max_wal_size": "4GB"}), 1)
    one.seed("--accounts", clients, "--messages", 0, "--quiet")
    ending.enter_context(one.running())
    chat = ["--clients", clients, "--settle", 0.2, "--patience", 30]
    peak = max(
        clean(one.load("chat", *chat, "--window", window, "--seconds", sizes.seconds / 2))["operations_per_second"]
        for window in (16, 64)
    )
    generator = Generator(bench, ending, one.load_command(
        "chat", *chat, "--window", 100_000, "--rate", 2 * peak, "--seconds", sizes.seconds))
    generator.wait_until_working()
    memory: list[int] = []
    while not generator.has_ended() or len(memory) < 4:
        memory.append(usage.resident(one.members[0].pid()))
        time.sleep(0.25)
    report = generator.report()
    rate, offered = report["operations_per_second"], report["check"]["sent"] / sizes.seconds
    yield Figure("messages delivered at twice the sustainable load, against the peak", rate / peak, 0.8, 0.95,
                 f"{rate:,.0f} a second against {peak:,.0f}; {offered:,.0f} were offered",
                 is_more_better=True, faults=str(faults(report) or ""),
                 sentence=f"A server with a peak of {peak:,.0f} messages per second still delivered {rate:,.0f} when "
                          f"its clients offered {offered:,.0f}.")
    # The backlog grows for half of the run. So a queue without a bound ends twice as long as after a quarter.
    early, most = max(memory[:len(memory) // 4]), max(memory)
    yield Figure("most memory at twice the load, against that in the first quarter", most / early, 1.25, 1.25,
                 f"{most / 1e6:,.0f} MB against {early / 1e6:,.0f} MB")
