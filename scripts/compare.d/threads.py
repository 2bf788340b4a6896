"""The table of scripts/compare --tables threads: what it costs when operations pass from one thread to another."""

from typing import Any

from archives import StentorArchive
from rows import Row, cpu
from servers import StentorThreads


class StentorArchiveThreads(StentorArchive):
    name = "Stentor, archive, 7 threads"
    more = StentorThreads.more
    is_compared = False


KINDS = {"stentor": StentorArchive, "stentor-threads": StentorArchiveThreads}


def rows(size: dict[str, int]) -> list[Any]:
    chat = ["--clients", 100, "--sm"]
    return [
        Row("CPU per chat message, 200 per second", "us", cpu, "chat", *chat, "--rate", 200,
            "--seconds", size["paced_seconds"]),
        Row("CPU per chat message, full load, 32 in flight", "us", cpu, "chat", *chat, "--seconds", size["seconds"]),
        Row("CPU per login", "us", cpu, "login", "--clients", 16, "--seconds", size["seconds"]),
    ]
