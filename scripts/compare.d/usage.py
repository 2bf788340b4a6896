"""The CPU time and memory of processes, from /proc."""

import contextlib
import os
import re
import time
from collections import Counter
from pathlib import Path

# Processes that use less of a core are at rest. Idle members renew their leases, which takes about a hundredth.
QUIET_SHARE = 0.1
QUIET_SECONDS = 0.5


def with_children(pids: list[int]) -> list[int]:
    """The processes and their children. Neither a server nor PostgreSQL has deeper descendants."""
    children = []
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if int(status(int(path.name))[1]) in pids:
                children.append(int(path.name))
    return [*pids, *children]


def status(pid: int) -> list[str]:
    """The fields of /proc/PID/stat from the third on (proc(5))."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def cpu(pids: list[int]) -> float:
    """The seconds of these processes and their children, also of those that have ended."""
    seconds = 0.0
    for pid in with_children(pids):
        with contextlib.suppress(OSError):
            ended = sum(map(int, status(pid)[13:15])) / os.sysconf("SC_CLK_TCK")
            # The number that clock_getcpuclockid(3) returns on Linux. This clock counts nanoseconds.
            seconds += ended + time.clock_gettime(~pid << 3 | 2)
    return seconds


def wake_ups_by_thread(pids: list[int]) -> Counter[str]:
    """How often the running threads of these processes and their children have gone to sleep, by the threads' names."""
    counts: Counter[str] = Counter()
    for pid in with_children(pids):
        for file in Path(f"/proc/{pid}/task").glob("*/status"):
            with contextlib.suppress(OSError):
                fields = dict(line.split(":", 1) for line in file.read_text().splitlines())
                counts[fields["Name"].strip()] += int(fields["voluntary_ctxt_switches"])
    return counts


def wake_ups(pids: list[int]) -> int:
    return wake_ups_by_thread(pids).total()


def resident(pid: int) -> int:
    """The bytes of one process. Those that it shares count by its part, as in the reports of stentor-load."""
    found = re.search(r"^Pss:\s+(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.MULTILINE)
    return int(found[1]) * 1024 if found else 0


def anonymous(pid: int) -> int:
    """The resident bytes of one process without the pages of files, which the kernel may evict at any time."""
    found = re.search(r"^RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    return int(found[1]) * 1024 if found else 0


def wait_until_quiet(pids: list[int], seconds_max: float) -> float:
    """Waits until the processes are at rest, and returns for how many seconds they were busy."""
    began, before = time.monotonic(), cpu(pids)
    while (busy := time.monotonic() - began) < seconds_max:
        time.sleep(QUIET_SECONDS)
        now = cpu(pids)
        if now - before < QUIET_SHARE * QUIET_SECONDS:
            break
        before = now
    return busy
