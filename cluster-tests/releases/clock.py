"""A server whose clock moves only when the session says so.

So timers fire at the same step on each machine, and a minute passes in milliseconds. The session runs in a PID
namespace of its own, and has finished a step when all other threads there sleep.
"""

import ctypes
import errno
import os
import platform
import signal
import struct
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait

from harness import Server
from session import TIMEOUT_SECONDS

# In seconds since 1970. A server takes a time before its build for a clock that was never set.
START = 2_200_000_000
# The clock's steps while a caller waits for a timer of the server, and the longest such wait.
TICK_MILLISECONDS, WAIT_MILLISECONDS_MAX = 20, 120_000
PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX = 0.0005, 0.005
# The number of the system call: that of x86-64, or that of the generic table.
TIMERFD_CREATE = 283 if platform.machine() == "x86_64" else 85
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2


def hide_timerfd() -> None:
    """Makes timerfd_create(2) fail for this thread and all that it starts. Such a timer would follow the real clock.
    Without it, the server uses the timers that it has on other systems."""
    load_number, skip_unless_equal, end = 0x20, 0x15, 0x06
    fail, allow = 0x0005_0000 | errno.ENOSYS, 0x7FFF_0000
    steps = [(load_number, 0, 0, 0), (skip_unless_equal, 0, 1, TIMERFD_CREATE), (end, 0, 0, fail), (end, 0, 0, allow)]
    # `struct sock_filter` and `struct sock_fprog` of seccomp(2).
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = ctypes.create_string_buffer(struct.pack("HP", len(steps), ctypes.addressof(code)))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int, *4 * [ctypes.c_ulong]]
    for arguments in [(PR_SET_NO_NEW_PRIVS, 1, 0), (PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program))]:
        if prctl(*arguments, 0, 0):
            sys.exit(f"cannot hide timerfd: {os.strerror(ctypes.get_errno())}")


class IdleDetector:
    """Finds a moment at which all threads of the namespace sleep, except the caller's."""

    def __init__(self) -> None:
        # The open file `stat` of each thread.
        self.files: dict[int, int] = {}

    def threads(self) -> dict[int, int]:
        """Each other thread with its process."""
        processes = [int(name) for name in os.listdir("/proc") if name.isdigit()]
        threads = {int(name): process for process in processes for name in os.listdir(f"/proc/{process}/task")}
        del threads[threading.get_native_id()]
        for ended in self.files.keys() - threads.keys():
            os.close(self.files.pop(ended))
        return threads

    def is_asleep(self, process: int, thread: int) -> bool:
        """False also for a thread that waits for a processor or the disk."""
        if thread not in self.files:
            self.files[thread] = os.open(f"/proc/{process}/task/{thread}/stat", os.O_RDONLY)
        return os.pread(self.files[thread], 64, 0).rpartition(b") ")[2][:1] in (b"S", b"Z")

    def is_idle(self) -> bool:
        """A thread may wake one that was checked before it. Then it has used CPU time during the check."""
        try:
            threads = self.threads()
            # The ids of clock_getcpuclockid(3) and pthread_getcpuclockid(3).
            clocks = {~thread << 3 | 6 if process == os.getpid() else ~process << 3 | 2
                      for thread, process in threads.items()}
            before = list(map(time.clock_gettime_ns, clocks))
            if not all(self.is_asleep(process, thread) for thread, process in threads.items()):
                return False
            return before == list(map(time.clock_gettime_ns, clocks)) and threads == self.threads()
        except OSError:
            # A thread has ended meanwhile.
            return False

    def wait(self) -> None:
        deadline, pause = time.monotonic() + TIMEOUT_SECONDS, PAUSE_SECONDS_MIN
        while not self.is_idle():
            if time.monotonic() > deadline:
                sys.exit("the server does not come to rest")
            time.sleep(pause)
            pause = min(2 * pause, PAUSE_SECONDS_MAX)


wait_until_idle = IdleDetector().wait


class ClockedServer(Server):
    """libfaketime gives the server and its commands both their wall clock and their monotonic clock."""

    def __init__(self, program: str, settings: str = "") -> None:
        hide_timerfd()
        self.milliseconds = 0
        self.callers = ThreadPoolExecutor(1)
        self.file = os.open("clock", os.O_WRONLY | os.O_CREAT)
        self.write_time()
        os.environ.update(LD_PRELOAD="/usr/$LIB/faketime/libfaketimeMT.so.1", FAKETIME_NO_CACHE="1", NO_FAKE_STAT="1",
                          FAKETIME_TIMESTAMP_FILE=os.path.abspath("clock"), TZ="UTC", STENTOR__RUNTIME__THREADS="1")
        super().__init__(program, settings)

    def now(self) -> int:
        """In seconds since 1970."""
        return START + self.milliseconds // 1000

    def write_time(self) -> None:
        date = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(self.now()))
        # libfaketime truncates a float, so half a nanosecond is added. A clock that stands one nanosecond before a
        # deadline would wake the waiting thread without end.
        os.pwrite(self.file, f"{date}.{self.milliseconds % 1000:03}0000005".encode(), 0)

    def advance(self, milliseconds: int) -> None:
        """Moves the clock, and waits until the server has handled its due timers."""
        self.milliseconds += milliseconds
        # After a stop, Linux ends each `epoll_wait`. So all threads look at the clock.
        self.process.send_signal(signal.SIGSTOP)
        if self.process.returncode is None:
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.write_time()
        self.process.send_signal(signal.SIGCONT)
        wait_until_idle()

    def finish[T](self, action: Callable[[], T]) -> T:
        """Runs a blocking action. The clock moves only while nothing else can."""
        future = self.callers.submit(action)
        end = self.milliseconds + WAIT_MILLISECONDS_MAX
        while not wait([future], PAUSE_SECONDS_MAX).done:
            wait_until_idle()
            if self.milliseconds > end:
                sys.exit("an action does not end")
            if not wait([future], PAUSE_SECONDS_MAX).done:
                self.advance(TICK_MILLISECONDS)
        wait_until_idle()
        return future.result()

    def has_started(self) -> bool:
        wait_until_idle()
        self.advance(TICK_MILLISECONDS)
        return self.finish(lambda: self.run("status")).returncode == 0
