"""Ports on loopback for servers that a script starts later."""

import contextlib
import itertools
import random
import socket

# Below the ports that the system gives to outgoing connections, and those of throwaway databases. Asking the system for
# any free port can give the same one twice.
PORTS = range(15_000, 20_000)
# Scripts that run at the same time begin at different ports.
NEXT = itertools.islice(itertools.cycle(PORTS), random.randrange(len(PORTS)), None)


def free_port() -> int:
    """A port that is free now, and that the last calls have not returned."""
    for port in itertools.islice(NEXT, len(PORTS)):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise OSError(f"no port from {PORTS.start} to {PORTS.stop - 1} is free")
