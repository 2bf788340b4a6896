"""The size and the CPU time of a scheduled backup, after a whole day."""

import contextlib
import statistics
from typing import Any

import history
import usage
from day_servers import Costs, Site, StentorDay
from day_sizes import DaySizes


class StentorWithBackups(StentorDay):
    more = '[backups]\nfolder = "backups"\nkeep_count = 1\nreserve_bytes = 16_777_216\n'

    def back_up(self) -> tuple[int, float]:
        """Makes a backup. Returns its bytes, and the server's CPU time in milliseconds."""
        self.wait_until_quiet()
        before = usage.cpu(self.pids())
        self.control("backups", "create")
        milliseconds = (usage.cpu(self.pids()) - before) * 1e3
        files = [path for path in (self.folder / "data/backups").rglob("*") if path.is_file()]
        return sum(file.stat().st_size for file in files), milliseconds


def play_day(server: Any, sizes: DaySizes) -> float:
    """Returns the bytes by which a backup grows for each user and day."""
    day = ["--clients", sizes.disk_users, "--day-seconds", 0, *server.push_options()]
    # Rooms, avatars and push registrations are stored once, and are no part of a day's growth.
    server.play(*day, "--days", 0)
    before, _ = server.back_up()
    server.say(f"playing a whole day of {sizes.disk_users} users")
    user_days = server.play(*day)["day"]["user_days"]
    after, _ = server.back_up()
    return float((after - before) / user_days)


def measure(sites: list[Site], sizes: DaySizes, runs: int) -> list[Costs]:
    """The costs with the program of each site. Each makes `runs` backups, in turn with the others."""
    with contextlib.ExitStack() as ending:
        servers = []
        for site in sites:
            server = ending.enter_context(site.deployed(StentorWithBackups, sizes.disk_users + history.MESH_USERS))
            ending.enter_context(server.running())
            servers.append(server)
        growths = [play_day(server, sizes) for server in servers]
        rounds = [[server.back_up() for server in servers] for _ in range(runs)]
    return [
        {"backup": growth, "backup_bytes": made[-1][0], "backup_cpu": statistics.median(cpu for _, cpu in made)}
        for growth, made in zip(growths, zip(*rounds, strict=True), strict=True)
    ]
