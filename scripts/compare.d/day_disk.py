"""The disk space of a day, and of single messages. It does not depend on the pace, so a whole day is played at once."""

import random
from collections.abc import Callable
from typing import Any

import day_backup
import history
from client import Client
from day_servers import Costs, Site, StentorDay
from day_sizes import BATCH, DaySizes
from servers import DOMAIN

# Messages whose size is measured go to so many recipients.
RECIPIENTS = 5
TEXTS = {"text_disk": history.natural, "prose_disk": history.prose, "encrypted_disk": history.encrypted}


def send_messages(server: Any, sizes: DaySizes, children: Callable[[random.Random, str], str]) -> int:
    """Returns the number of delivered messages. Each is in the archives of both its users."""
    names = [f"load{sizes.disk_users + number}" for number in range(RECIPIENTS + 1)]
    sender, *recipients = clients = [Client(server.entrance(), name) for name in names]
    for client in clients:
        client.send("<presence/>")
        client.result("type='get'", "<query xmlns='jabber:iq:roster'/>")
    rng = random.Random(children.__name__)
    batches = sizes.messages // BATCH
    for batch in range(batches):
        number = batch % RECIPIENTS
        ids = [history.random_id(rng) for _ in range(BATCH)]
        sender.send("".join(
            f"<message type='chat' to='{names[number + 1]}@{DOMAIN}' id='{id_}'>{children(rng, id_)}</message>"
            for id_ in ids
        ))
        recipients[number].read_until(ids[-1])
        recipients[number].received.clear()
    for client in clients:
        client.close()
    return int(batches * BATCH)


def measure(site: Site, kind: Any, sizes: DaySizes) -> Costs:
    with site.deployed(kind, sizes.disk_users + history.MESH_USERS) as server, server.running():
        def size() -> int:
            server.wait_until_quiet()
            return int(server.compacted_bytes())

        day = ["--clients", sizes.disk_users, "--day-seconds", 0, *server.push_options()]
        # Rooms, avatars and push registrations are stored once, and are no part of a day's growth.
        server.play(*day, "--days", 0)
        before = size()
        server.say(f"playing a whole day of {sizes.disk_users} users")
        user_days = server.play(*day)["day"]["user_days"]
        after = size()
        costs = {"disk": (after - before) / user_days}
        for name, children in TEXTS.items():
            count = send_messages(server, sizes, children)
            server.wait_until_quiet()
            in_use = server.disk_bytes() if server.postgres else None
            before, after = after, size()
            costs[name] = (after - before) / count
            # The embedded store compacts itself.
            costs[f"{name}_in_use"] = ((in_use or after) - before) / count
    if kind is StentorDay:
        costs["backup"] = day_backup.measure([site], sizes, runs=1)[0]["backup"]
    return costs
