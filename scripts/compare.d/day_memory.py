"""The memory of a server as a base and a slope: the line through its sizes with two numbers of connected users."""

from typing import Any

from day_servers import Costs, Site
from day_sizes import DaySizes


def resident(site: Site, kind: Any, users: int) -> int:
    """The bytes of a new server without its database, once both devices of each user have logged in."""
    with site.deployed(kind, users) as server, server.running():
        server.say(f"logging in {users} users")
        shares = server.play("--clients", users, "--days", 0)["server"]["each"]
        return sum(share["resident_bytes_at_end"] for share in shares if share["pid"] in server.own_pids())


def measure(site: Site, kind: Any, sizes: DaySizes) -> Costs:
    few, many = sizes.few_idle_users(), sizes.idle_users
    with_few, with_many = (resident(site, kind, users) for users in (few, many))
    slope = (with_many - with_few) / (many - few)
    return {
        "memory": slope, "memory_base": with_few - few * slope, "memory_few": with_few, "memory_many": with_many,
        "memory_users": many,
    }
