"""Unmodified slixmpp and Smack use the SOCKS5 proxy (XEP-0065). CLASSPATH names Smack."""

import asyncio
import contextlib
import itertools
import logging
import os
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

import slixmpp
from slixmpp.exceptions import IqError

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts/scale.d"))
from bench import ROOT, Bench, run
from database import Database
from deployment import Deployment

# isort: split
from pairs import StentorPair
from servers import DOMAIN, PASSWORD, free_port

SMACK = ROOT / "cluster-tests/clients/smack/Transfer.java"
PROXY = f"proxy.{DOMAIN}"
# More than the buffers of sockets hold, and no multiple of a usual size.
FILE_BYTES = 8_000_003
TRANSFERS_MAX = 2
DEADLINE = 120


def add_proxy(server):
    server.proxy_port = free_port()
    with open(server.folder / "stentor.toml", "a") as settings:
        settings.write(f'[bytestreams]\nlisten = ["127.0.0.1:{server.proxy_port}"]\npublic_address = "127.0.0.1"\n'
                       f"transfers_per_account_max = {TRANSFERS_MAX}\n")


def add_setting(server, behind, text):
    settings = server.folder / "stentor.toml"
    settings.write_text(settings.read_text().replace(behind, behind + text))


def add_account(server, name):
    command = [server.options.stentor, f"--config={server.folder}/stentor.toml", "user", "create", "--password-stdin"]
    subprocess.run([*command, f"{name}@{server.domain}"], input=PASSWORD, text=True, check=True, capture_output=True)


def authority(server):
    return getattr(server, "authority", server.certificate)


class Client(slixmpp.ClientXMPP):
    """It accepts every transfer. Without a name, it is a guest."""

    def __init__(self, server, name=None):
        super().__init__(f"{name}@{server.domain}" if name else server.domain, name and PASSWORD)
        self.address, self.ca_certs = ("127.0.0.1", server.tls_port), authority(server)
        self.register_plugin("xep_0065", {"auto_accept": True})
        self.streams, self.data, self.has_closed = self.plugin["xep_0065"], bytearray(), asyncio.Event()
        self.add_event_handler("socks5_data", self.data.extend)
        self.add_event_handler("socks5_closed", lambda _: self.has_closed.set())

    async def __aenter__(self):
        self.connect(*self.address)
        await self.wait_until("session_start", DEADLINE)
        return self

    async def __aexit__(self, *_):
        await self.disconnect()

    async def send_file(self, to, content):
        stream = await self.streams.handshake(to)
        await stream.write(content)
        stream.transport.close()
        return stream.transport.get_extra_info("peername")[1]

    async def file(self):
        await self.has_closed.wait()
        return self.data


async def expect_refusal(request, condition):
    try:
        raise AssertionError(f"not refused: {await request}")
    except IqError as error:
        assert condition in str(error.iq), error.iq


async def slixmpp_sends_to_slixmpp(sender, receiver, proxy):
    content = os.urandom(FILE_BYTES)
    async with Client(*sender) as juliet, Client(*receiver) as romeo:
        assert await juliet.send_file(romeo.boundjid, content) == proxy.proxy_port
        assert await romeo.file() == content


async def smack_sends_and_receives(smack, partner):
    (server, name), there, back = smack, os.urandom(FILE_BYTES), os.urandom(FILE_BYTES)
    with tempfile.TemporaryDirectory() as folder:
        sent, received = Path(folder, "sent"), Path(folder, "received")
        sent.write_bytes(there)
        async with Client(*partner) as romeo:
            arguments = [server.port, f"{name}@{DOMAIN}", PASSWORD, authority(server), romeo.boundjid, sent, received]
            java = await asyncio.create_subprocess_exec("java", SMACK, *map(str, arguments), stdout=subprocess.PIPE)
            try:
                address = (await java.stdout.readline()).decode().strip()
                assert address, "Smack has not logged in"
                assert await romeo.file() == there
                await romeo.send_file(address, back)
                assert await java.wait() == 0
            finally:
                with contextlib.suppress(ProcessLookupError):
                    java.kill()
        assert received.read_bytes() == back


async def limit_counts_open_transfers_of_one_account(server):
    async with Client(server, "nurse") as one, Client(server, "nurse") as other, Client(server, "romeo") as romeo:
        streams = [await one.streams.handshake(romeo.boundjid) for _ in range(TRANSFERS_MAX)]
        await expect_refusal(other.streams.handshake(romeo.boundjid, sid="refused"), "resource-constraint")
        await romeo.streams.handshake(one.boundjid)
        streams[0].transport.close()
        # Both sides still wait at the proxy, which learns of the end a little later.
        while True:
            try:
                return await other.streams.activate(PROXY, "refused", romeo.boundjid)
            except IqError as error:
                assert error.condition == "resource-constraint", error


async def stranger_only_receives(server, stranger, condition):
    content = os.urandom(FILE_BYTES)
    async with Client(server, "juliet") as juliet, Client(*stranger) as other:
        await juliet.send_file(other.boundjid, content)
        assert await other.file() == content
        await expect_refusal(other.streams.get_network_address(PROXY), condition)
        await expect_refusal(other.streams.activate(PROXY, "any", juliet.boundjid), condition)


async def proxy_is_absent_without_listen(server):
    async with Client(server, "tybalt") as tybalt:
        items = await tybalt.plugin["xep_0030"].get_items(server.domain)
        assert f"proxy.{server.domain}" not in str(items), items
        assert await tybalt.streams.discover_proxies() == {}


def with_one_server(bench, ending):
    server = bench.server(StentorPair, 0, ending)
    add_proxy(server)
    add_setting(server, "[[host]]\n", "anonymous = true\n")
    # As if DNS named this server for the proxy too.
    add_setting(server.peer, "servers = { ", f'"{PROXY}" = "127.0.0.1:{server.servers_port}", ')
    with server.running():
        for name in ["juliet", "romeo", "nurse"]:
            add_account(server, name)
        add_account(server.peer, "tybalt")
        juliet, romeo = (server, "juliet"), (server, "romeo")
        yield "one server", slixmpp_sends_to_slixmpp(juliet, romeo, server)
        yield "one server", smack_sends_and_receives(juliet, romeo)
        yield "one server", limit_counts_open_transfers_of_one_account(server)
        yield "a guest", stranger_only_receives(server, (server, None), "forbidden")
        yield "another server", stranger_only_receives(server, (server.peer, "tybalt"), "host-unknown")
        yield "one server", proxy_is_absent_without_listen(server.peer)


def with_cluster(bench, ending):
    """Each client connects to the member that does not serve its account."""
    cluster = Deployment(bench, Database(bench, ending, {}), 2)
    first, second = (member.server for member in cluster.members)
    add_proxy(first)
    add_proxy(second)

    def account_of(member):
        names = (f"user{number}" for number in itertools.count())
        locate = cluster.members[0].command("cluster", "locate")
        name = next(name for name in names if f"served by {member}" in run(*locate, f"{name}@{DOMAIN}"))
        add_account(first, name)
        return name

    with cluster.running():
        juliet, romeo = (second, account_of("m0")), (first, account_of("m1"))
        yield "cluster", slixmpp_sends_to_slixmpp(juliet, romeo, first)
        yield "cluster", slixmpp_sends_to_slixmpp(romeo, juliet, second)
        yield "cluster", smack_sends_and_receives(juliet, romeo)


def main():
    logging.disable(logging.WARNING)
    passed = failed = 0
    with contextlib.ExitStack() as ending:
        bench = Bench(ending)
        for servers in [with_one_server, with_cluster]:
            for place, test in ending.enter_context(contextlib.closing(servers(bench, ending))):
                try:
                    asyncio.run(asyncio.wait_for(test, DEADLINE))
                    passed += 1
                    print(f"passed: {place}: {test.__name__}", flush=True)
                except Exception:
                    failed += 1
                    print(f"failed: {place}: {test.__name__}\n{traceback.format_exc()}", flush=True)
    print(f"{passed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
