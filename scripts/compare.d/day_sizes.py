"""The sizes of the measurements of a day, and their flags."""

import argparse
import dataclasses
import sys

from history import MESH_USERS, WAKE_UPS

# Messages whose size on disk is measured are sent in batches of this size.
BATCH = 20
# The same users also play at so many times the pace, which is the traffic of so many times as many users.
BUSY_FACTOR = 10


@dataclasses.dataclass(frozen=True)
class DaySizes:
    users: int
    day_seconds: int
    slice_seconds: int
    history_days: int
    runs: int
    idle_users: int
    disk_users: int
    messages: int

    def played_days(self) -> float:
        """The days in all slices: at most one in each, and in total at least one step of each group of contacts."""
        if self.slice_seconds >= self.day_seconds:
            return self.runs
        return float(max(self.runs * self.slice_seconds / self.day_seconds, 1 / (MESH_USERS * WAKE_UPS)))

    def busy(self) -> DaySizes:
        return dataclasses.replace(self, day_seconds=self.day_seconds // BUSY_FACTOR)

    def idle_seconds(self) -> float:
        return max(1, min(10, self.slice_seconds / 10))

    def few_idle_users(self) -> int:
        """About a tenth, in whole groups of contacts."""
        return int(max(1, round(self.idle_users / 10 / MESH_USERS)) * MESH_USERS)


# With two connections each, and the files that Prosody keeps open, the idle users fit into a limit of 20,000.
FULL = DaySizes(users=1_001, day_seconds=86_400, slice_seconds=131, history_days=2, runs=3, idle_users=9_009,
                disk_users=55, messages=5_000)
QUICK = DaySizes(users=33, day_seconds=300, slice_seconds=10, history_days=2, runs=1, idle_users=110, disk_users=11,
                 messages=1_000)
FLAGS = {
    "users": "users who play the day, a multiple of 11", "day_seconds": "seconds that the whole day would take",
    "slice_seconds": "seconds of each slice of it; --repeat sets their number",
    "history_days": "days of chats in the users' archives",
    "idle_users": "users for the rows of memory, a multiple of 11; a tenth of them is measured too",
    "disk_users": "users who play a whole day for the row of disk, a multiple of 11",
    "messages": "messages for each row of disk per message",
}


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("sizes of --tables day")
    for name, text in FLAGS.items():
        defaults = f"[{getattr(FULL, name)}, quick: {getattr(QUICK, name)}]"
        group.add_argument(f"--{name.replace('_', '-')}", type=int, metavar="NUMBER", help=f"{text} {defaults}")


def sizes_of(options: argparse.Namespace) -> DaySizes:
    given = {name: getattr(options, name) for name in FLAGS if getattr(options, name) is not None}
    sizes = QUICK if options.quick else FULL
    sizes = dataclasses.replace(sizes, **given, runs=options.repeat or sizes.runs)
    if any(count < MESH_USERS or count % MESH_USERS for count in (sizes.users, sizes.idle_users, sizes.disk_users)):
        sys.exit(f"--users, --idle-users and --disk-users must be positive multiples of {MESH_USERS}")
    if sizes.messages < BATCH or min(sizes.day_seconds, sizes.slice_seconds, sizes.history_days) < 0:
        sys.exit(f"--messages must be at least {BATCH}, and the numbers of seconds and days at least 0")
    # A slope needs two different sizes.
    return dataclasses.replace(sizes, idle_users=max(sizes.idle_users, 2 * MESH_USERS))
