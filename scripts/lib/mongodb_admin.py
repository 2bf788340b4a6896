"""Sends the commands of mongodb.sh to its servers: mongodb_admin.py DIR VERB [NAME]."""

import random
import socket
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from pymongo import MongoClient
from pymongo.errors import OperationFailure, PyMongoError

FOLDER = Path(sys.argv[1])
NODES = (FOLDER / "nodes").read_text().split()
# The names by which the nodes know each other.
NAMES = (FOLDER / "names").read_text().split()
# Only against hanging: a busy machine needs a minute to start nine servers.
SECONDS_MAX = 300
ALREADY_INITIALIZED = 23

# The privileges that docs/stores.md gives to Stentor's user. Tests use several databases, so they hold for all.
PRIVILEGES = [
    {"resource": {"db": "", "collection": "rows"}, "actions": ["enableSharding", "moveChunk"]},
    {"resource": {"db": "config", "collection": "shards"}, "actions": ["find"]},
    {"resource": {"db": "config", "collection": "collections"}, "actions": ["find"]},
    {"resource": {"db": "config", "collection": "chunks"}, "actions": ["find"]},
]


def port(name: str) -> int:
    return int((FOLDER / f"{name}.port").read_text())


def is_free(number: int) -> bool:
    if any(file.read_text() == str(number) for file in FOLDER.glob("*.port")):
        return False
    try:
        for node in NODES:
            socket.create_server((node, number)).close()
    except OSError:
        return False
    return True


def choose_port(name: str) -> None:
    """Takes it from below the ports that the system gives to outgoing connections."""
    number = next(filter(is_free, random.sample(range(20_000, 32_000), 1_000)))
    (FOLDER / f"{name}.port").write_text(str(number))


def until(attempt: Callable[[], Any], is_starting: bool = False) -> Any:
    """Repeats an attempt until it returns something. During a start, it gives up as soon as a server has ended."""
    deadline = time.monotonic() + SECONDS_MAX
    reason = "no answer"
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except PyMongoError as error:
            reason = str(error)
        for file in FOLDER.glob("127.*/*/pid") if is_starting else []:
            if not Path("/proc", file.read_text().strip(), "exe").exists():
                sys.exit(f"{file.parent} has ended")
        time.sleep(0.1)
    sys.exit(f"MongoDB in {FOLDER}: {reason}")


def server(node: str, name: str, **options: Any) -> Any:
    return MongoClient(node, port(name), directConnection=True, serverSelectionTimeoutMS=10_000, **options)


def administrator() -> Any:
    routers = [f"{node}:{port('router')}" for node in NODES]
    return MongoClient(routers, username="admin", password=(FOLDER / "key").read_text())


def initiate(shard: str) -> str:
    """Makes a replica set of the shard's servers, and returns its address."""
    hosts = [f"{name}:{port(shard)}" for name in NAMES]
    members = [{"_id": number, "host": host} for number, host in enumerate(hosts)]
    first = server(NODES[0], shard)

    def attempt() -> bool:
        try:
            first.admin.command("replSetInitiate", {"_id": shard, "configsvr": shard == "a", "members": members})
        except OperationFailure as error:
            if error.code != ALREADY_INITIALIZED:
                raise
        return True

    until(attempt)
    return f"{shard}/{','.join(hosts)}"


def set_up() -> None:
    until(lambda: all(hello(node, shard) for node in NODES for shard in "ab"), is_starting=True)
    initiate("a")
    second = initiate("b")
    until(lambda: all(hello(node, "router") for node in NODES), is_starting=True)
    # Until there is a user, a client on the same machine may create one.
    server(NODES[0], "router").admin.command("createUser", "admin", pwd=(FOLDER / "key").read_text(), roles=["root"])
    client = administrator()
    until(lambda: client.admin.command("transitionFromDedicatedConfigServer"))
    client.admin.command("enableSharding", "stentor", primaryShard="config")
    until(lambda: client.admin.command("addShard", second))
    client.admin.command("createRole", "stentorSharding", privileges=PRIVILEGES, roles=[])
    roles = [{"role": role, "db": "admin"} for role in ("readWriteAnyDatabase", "stentorSharding")]
    client.stentor.command("createUser", "stentor", pwd=(FOLDER / "password").read_text().strip(), roles=roles)
    ready()


def hello(node: str, name: str) -> Any:
    """What a process says about its role. Empty if it does not answer."""
    try:
        with server(node, name, timeoutMS=2_000) as client:
            return client.admin.command("hello")
    except PyMongoError:
        return {}


def primary() -> None:
    print(next((node for node in NODES if hello(node, "a").get("isWritablePrimary")), None) or sys.exit(1))


def ready() -> None:
    def works(name: str) -> bool:
        roles = [hello(node, name) for node in NODES]
        has_primary = any(role.get("isWritablePrimary") for role in roles)
        return has_primary and all(role.get("isWritablePrimary") or role.get("secondary") for role in roles)

    until(lambda: all(works(file.stem) for file in FOLDER.glob("*.port")))


def add_shard() -> None:
    """The balancer would move nothing before a shard has hundreds of megabytes."""
    client = administrator()
    address = initiate("c")
    until(lambda: client.admin.command("addShard", address))
    for first, end in ("555", "800"), ("800", "aab"):
        move = {"moveRange": "stentor.rows", "toShard": "c", "min": {"_id": first}, "max": {"_id": end}}
        until(partial(client.admin.command, move))


VERBS: dict[str, Callable[..., None]] = {
    "choose-port": choose_port,
    "set-up": set_up,
    "primary": primary,
    "ready": ready,
    "add-shard": add_shard,
}
VERBS[sys.argv[2]](*sys.argv[3:])
