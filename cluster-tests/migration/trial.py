"""Moves from Prosody and ejabberd to Stentor, and compares what clients see before and after.

The arguments are the parts to run, by default all: the names in PEERS, the same behind `live-`, `mysql-tls`,
`markers-prosody`, `markers-ejabberd`, `recipe-mnesia`, `recipe-postgresql`, `to-prosody`, `to-ejabberd`, `memory` and
`compressed-memory`.
`memory=100000,1000000` names the sizes of the archives whose import is measured. So does `compressed-memory=…`.
"""

import asyncio
import contextlib
import filecmp
import functools
import json
import logging
import os
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

import recipe
import story
from leaving import leave
from live import move_live
from markers import check_markers
from recipe_servers import DebianEjabberd, NewestEjabberd
from servers import DOMAIN, Ejabberd, MariaDb, Prosody, Stentor, make_certificate, mariadb, postgresql

SCHEMAS = Path("/usr/share/ejabberd/sql")
# Runs a command, and then prints its CPU time and its greatest memory. That includes the memory of the process that
# started the command, so this one is small.
WITH_PEAK = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
"""
# A message as ejabberd 26.07 has stored it with `compress_xml`.
COMPRESSED = ("01060f07030b0620316533376165363361346330343638636137366263346462343538626436653002080201106265747765656e"
              "207468652072756e730404")
# For each part: the old server, from its folder and a function that creates a database, and whether clients use OMEMO.
PEERS = {
    "prosody": (lambda folder, _: Prosody(folder), True),
    "prosody-sqlite": (lambda folder, _: Prosody(folder, "sqlite"), False),
    "prosody-postgresql": (lambda folder, create: Prosody(folder, create(postgresql)), False),
    "prosody-mysql": (lambda folder, create: Prosody(folder, create(mariadb)), False),
    "ejabberd": (lambda folder, _: Ejabberd(folder), True),
    "ejabberd-postgresql": (lambda folder, create: Ejabberd(folder, create(postgresql, "pg.sql")), False),
    "ejabberd-mysql": (lambda folder, create: Ejabberd(folder, create(mariadb, "mysql.sql")), False),
    "ejabberd-mysql-hosts": (lambda folder, create: Ejabberd(folder, create(mariadb, "mysql.new.sql"), True), False),
}


def compare(before, after, old):
    if isinstance(old, Prosody) and before["preferences"] == []:
        # With SQL it stores whose messages are never archived, but does not read that again.
        before["preferences"] = [story.NURSE]
    if isinstance(old, Ejabberd):
        # It has no occupant ids, and calls a room moderated in which everybody may speak.
        before["occupant id"] = after["occupant id"]
        for room in [story.HALL, story.TOMB]:
            kinds = before[f"kind of {room}"]
            before[f"kind of {room}"] = sorted(kind.replace("muc_moderated", "muc_unmoderated") for kind in kinds)
    differences = [f"{name}:\n  before {seen}\n  after  {after[name]}" for name, seen in before.items()
                   if seen != after[name]]
    assert not differences, "\n".join(differences)


def check_export(folder, name, new):
    """Export, import into another server, and export again give the same files."""
    first, second = folder / f"{name}-first", folder / f"{name}-second"
    new.run("export", DOMAIN, "--folder", first)
    with Stentor(folder / f"{name}-third").running() as third:
        assert json.loads(third.run("import", first, "--json"))["left_out"] == {}
        third.run("export", DOMAIN, "--folder", second)
    files = [path.relative_to(first) for path in first.rglob("*") if path.is_file()]
    assert len(files) == 2 and filecmp.cmpfiles(first, second, files, shallow=False)[0] == files


def check_move(folder, name, old, keys, url, before):
    new = Stentor(folder / f"{name}-new", old.web_port)
    with new.running():
        planned = json.loads(new.run("import", *old.source, "--dry-run", "--json"))
        assert json.loads(new.run("user", "list", "--json")) == []
        done = json.loads(new.run("import", *old.source, "--json"))
        assert done == planned and done["settings"] == [] and done["counts"]["accounts"] == 5, done
        again = json.loads(new.run("import", *old.source, "--json"))
        assert again["renewed"] == 0 and again["counts"]["accounts"] == 5, again
        if isinstance(old, Ejabberd):
            assert done["counts"]["last logouts"] >= 2, done
            while (group := json.loads(new.run("group", "show", f"guards@{DOMAIN}", "--json")))["pending"]:
                pass
            assert (group["name"], group["size"]) == ("Guards", 2), group
        compare(before, asyncio.run(story.look(new, url)), old)
        check_export(folder, name, new)
        archive = asyncio.run(story.go_on(new, keys))
        assert archive.count("it waits") == 1 and archive[-1] == "the last", archive


def check_xep_0227(folder, old):
    """ejabberd's own export has its keys in base64 twice, and no nodes, archives or rooms."""
    with Stentor(folder / "xep-0227-new").running() as new:
        new.run("import", old.folder / "xep-0227")
        assert asyncio.run(story.go_on(new, {})) == ["the last"]


def move(folder, name, create):
    make, has_omemo = PEERS[name]
    old = make(folder / name, create)
    keys = {jid: story.Keys() for jid in [story.JULIET, story.ROMEO] if has_omemo}
    with old.running():
        url = asyncio.run(story.fill(old, keys))
        if isinstance(old, Ejabberd):
            old.add_group()
        before = asyncio.run(story.look(old, url))
        old.finish()
    check_move(folder, name, old, keys, url, before)
    if name == "ejabberd":
        check_xep_0227(folder, old)


def check_mysql_tls(folder, create):
    """The certificate is checked. Names that MariaDB's collation takes for the same keep their own data."""
    rows = [(name, key, value) for key in ["password", "created"] for name, value in [("jurgen", "a"), ("jürgen", "b")]]
    values = ", ".join(f"('{DOMAIN}', '{name}', 'accounts', '{key}', 'string', '{value}')" for name, key, value in rows)
    (folder / "accents.sql").write_text(
        "SET NAMES utf8mb4; CREATE TABLE prosody (host TEXT, user TEXT, store TEXT, `key` TEXT, type TEXT, value TEXT);"
        f"INSERT INTO prosody VALUES {values}")
    url = create(mariadb, folder / "accents.sql").replace(f":{MariaDb.PASSWORD}", "") + "?sslmode=require"
    with Stentor(folder / "mysql-tls").running() as new:
        for password, authority, refusal in [(MariaDb.PASSWORD, "cert.pem", "certificate"),
                                             ("wrong", "mariadb/cert.pem", "Access denied"),
                                             (MariaDb.PASSWORD, "mariadb/cert.pem", None)]:
            done = subprocess.run([*new.program, "import", f"{url}&sslrootcert={folder / authority}"], text=True,
                                  capture_output=True, env={**os.environ, "MYSQL_PWD": password})
            assert refusal in done.stderr if refusal else done.returncode == 0, done
        asyncio.run(log_in(new, {"jurgen": "a", "jürgen": "b"}))


async def log_in(server, passwords):
    for name, password in passwords.items():
        async with story.Client(server, name, password=password):
            pass


def prosody_archive(folder, count):
    """A data folder of Prosody, whose one account has so many messages."""
    host = folder / f"source-{count}" / "example%2eorg"
    for store in ["accounts", "archive"]:
        (host / store).mkdir(parents=True)
    (host / "accounts/juliet.dat").write_text('return { ["password"] = "balcony" };')
    with open(host / "archive/juliet.list", "w") as archive:
        for number in range(count):
            archive.write(f'item({{{{"message {number}";name="body"}};name="message";key="{os.urandom(12).hex()}";'
                          f'when={1_700_000_000 + number};attr={{from="{story.ROMEO}/a";type="chat"}}}});\n')
    return host.parent


def compressed_archives(create, count):
    """A database of ejabberd with so many messages, 1,000 for each account."""
    accounts = -(-count // 1_000)
    url = create(postgresql, "pg.new.sql", f"compressed_{count}")
    subprocess.run(["psql", "-q", "--set=ON_ERROR_STOP=1", url, "-c", f"""
        INSERT INTO users (username, server_host, password)
            SELECT 'user' || n, '{DOMAIN}', 'balcony' FROM generate_series(0, {accounts - 1}) n;
        INSERT INTO archive (username, server_host, timestamp, peer, bare_peer, xml, kind)
            SELECT 'user' || n % {accounts}, '{DOMAIN}', 1700000000000000 + n * 1000000::bigint,
                '{story.ROMEO}/a', '{story.ROMEO}', convert_from('\\x{COMPRESSED}', 'UTF8'), 'chat'
            FROM generate_series(1, {count}) n"""], check=True)
    return url


def measure(folder, source, count):
    """The greatest memory, in KiB, of the command that imports so many messages."""
    with Stentor(folder).running() as server:
        command = [sys.executable, "-S", "-c", WITH_PEAK, *server.program, "import", source, "--json"]
        printed, seconds, peak = subprocess.check_output(command).rsplit(maxsplit=2)
        status = Path(f"/proc/{server.process.pid}/status").read_text()
        ticks = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    report, peak = json.loads(printed), int(peak)
    assert report["counts"]["archived messages"] == count, report
    server_peak = int(status.partition("VmHWM:")[2].split()[0])
    print(f"{count} messages: the command needs {peak // 1024} MiB and {float(seconds):.1f} s of CPU, the server "
          f"{server_peak // 1024} MiB and {sum(map(int, ticks)) / os.sysconf('SC_CLK_TCK'):.1f} s")
    return peak


def memory(folder, part, make_source, default_sizes):
    name, _, sizes = part.partition("=")
    counts = map(int, (sizes or default_sizes).split(","))
    small, large = (measure(folder / f"{name}-{count}", make_source(count), count) for count in counts)
    # The caches of the temporary file fill up to this.
    assert large < small + 20 * 1024, f"{small} KiB, and then {large} KiB"


def main():
    logging.disable(logging.WARNING)
    every = [*PEERS, *(f"live-{name}" for name in PEERS), "mysql-tls", "recipe-mnesia", "recipe-postgresql",
             "markers-prosody", "markers-ejabberd", "to-prosody", "to-ejabberd", "memory", "compressed-memory"]
    parts, failed = sys.argv[1:] or every, 0
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o755)
        make_certificate(folder)
        with contextlib.ExitStack() as stack:
            start = functools.cache(lambda engine: stack.enter_context(engine(folder)))
            for part in parts:
                def create(engine, schema=None, name=part):
                    return start(engine)(name.replace("-", "_"), schema and SCHEMAS / schema)

                try:
                    if part in PEERS:
                        move(folder, part, create)
                    elif part.startswith("live-"):
                        old = PEERS[part.removeprefix("live-")][0](folder / part, create)
                        move_live(old, Stentor(folder / f"{part}-new"))
                    elif part.startswith("markers-"):
                        check_markers(folder, part)
                    elif part == "mysql-tls":
                        check_mysql_tls(folder, create)
                    elif part == "recipe-mnesia":
                        recipe.follow(DebianEjabberd(folder / part))
                    elif part == "recipe-postgresql":
                        recipe.follow(NewestEjabberd(folder / part, functools.partial(create, postgresql)))
                    elif part.startswith("to-"):
                        leave(folder, part.removeprefix("to-"))
                    elif part.startswith("compressed-memory"):
                        # Each of the command's threads has a heap of its own, which grows during its first accounts.
                        memory(folder, part, functools.partial(compressed_archives, create), "1000000,3000000")
                    else:
                        memory(folder, part, functools.partial(prosody_archive, folder), "20000,100000")
                    print(f"passed: {part}", flush=True)
                except Exception:
                    failed += 1
                    print(f"failed: {part}\n{traceback.format_exc()}", flush=True)
    print(f"{len(parts) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
