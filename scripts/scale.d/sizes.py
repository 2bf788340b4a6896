"""The sizes of a run of scripts/scale."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Sizes:
    # The large store: accounts, those of them with contacts and an archive, rooms and as many nodes, and the messages
    # of an account that is removed or searches.
    accounts: int
    active: int
    rooms: int
    entries: int
    # The logins of a storm, and how many are under way.
    logins: int
    storm: int
    sessions: int
    members: int
    subscribers: int
    receivers: int
    # The rooms of one account.
    orders: int
    # Messages a second beside a backup, a removal or searches.
    rate: int
    # The length of a usual measurement.
    seconds: float
    # The seconds for which the embedded store must hold its capacity.
    duration: int
    # The longest wait until servers are at rest.
    rest_seconds: float
    repeat: int
    # Whether there are as few clients as can show that a row works.
    is_small: bool


FULL = Sizes(
    accounts=2_000_000, active=20_000, rooms=1_000_000, entries=1_000_000, logins=10_000, storm=500, sessions=60_000,
    members=6, subscribers=1_000, receivers=50_000, rate=400, seconds=10, rest_seconds=60, repeat=3,
    orders=20_000, duration=60, is_small=False,
)
SMALL = Sizes(
    accounts=4_000, active=220, rooms=2_000, entries=5_000, logins=100, storm=20, sessions=130,
    members=3, subscribers=20, receivers=1_200, rate=40, seconds=2, rest_seconds=1, repeat=1,
    orders=100, duration=5, is_small=True,
)
