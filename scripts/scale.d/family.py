"""Shows that a family's server runs under a memory cap: with a year of history, it plays a whole day."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bench import Failed, faults

# isort: split
import usage
from day_servers import Site, StentorDay
from history import History

USERS, HISTORY_DAYS = 22, 365
# A start needs the most, because it reads the store's journal. It does not fit into 128 MiB.
CAP_BYTES = 256 << 20
CGROUPS = Path("/sys/fs/cgroup")


def own_group() -> tuple[Path, bool]:
    """This process's control group for memory, and whether that is of version 1."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in groups:
        return Path(f"{CGROUPS}/memory{groups['memory']}"), True
    return Path(f"{CGROUPS}{groups['']}"), False


@contextlib.contextmanager
def capped_group() -> Iterator[Path]:
    """A new control group with the cap, which includes the page cache. It may not swap."""
    own, is_version_1 = own_group()
    # In version 2, a group with processes can have no children with limits.
    group = (own if is_version_1 else CGROUPS) / f"stentor-family-{os.getpid()}"
    limits = {"memory.limit_in_bytes": CAP_BYTES, "memory.swappiness": 0} if is_version_1 else {
        "memory.max": CAP_BYTES, "memory.swap.max": 0}
    group.mkdir()
    try:
        for name, value in limits.items():
            (group / name).write_text(str(value))
        yield group
    finally:
        group.rmdir()


@contextlib.contextmanager
def inside(group: Path) -> Iterator[None]:
    """Processes that start meanwhile belong to the group."""
    own, _ = own_group()
    (group / "cgroup.procs").write_text(str(os.getpid()))
    try:
        yield
    finally:
        (own / "cgroup.procs").write_text(str(os.getpid()))


def evict(files: list[Path]) -> None:
    """Cached pages count for the group that has read them first."""
    for file in files:
        with open(file, "rb") as opened:
            os.fsync(opened.fileno())
            os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def measure(site: Site, history_days: int) -> dict[str, Any]:
    with site.deployed(StentorDay, USERS, History(USERS, history_days)) as server, capped_group() as group:
        evict([Path(site.options.stentor), *(path for path in server.folder.rglob("*") if path.is_file())])
        with contextlib.ExitStack() as ending:
            ending.callback(server.stop)
            with inside(group):
                server.start()
            server.wait_until_ready()
            report = server.play("--clients", USERS, "--day-seconds", 0, *server.push_options())
            if wrong := faults(report):
                raise Failed(f"the day went wrong under the cap: {wrong}")
            return {
                "users": USERS, "history_days": history_days, "cap": CAP_BYTES, "disk": server.disk_bytes(),
                "anonymous": usage.anonymous(server.process.pid), "p99": report["latency_milliseconds"]["p99"],
            }
