"""The servers that scripts/compare measures: how each is configured, given accounts, started and stopped."""

import base64
import contextlib
import functools
import hashlib
import hmac
import itertools
import json
import os
import pwd
import re
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from ports import free_port  # noqa: E402

TEMPLATES = Path(__file__).resolve().parent
DOMAIN = "load.example"
CONTACTS = 10
PASSWORD = "secret"
SALT, ITERATIONS = "compare", 10_000
# Started servers get this long until they accept connections.
START_SECONDS = 60


class Server:
    """One server under measurement: how it is configured, started and given accounts."""

    name = ""
    packages = []
    # Whether it is the one whose share of the others the table tells.
    is_compared = False
    domain = DOMAIN
    # The path at which it speaks over WebSocket, on `web_port`, if it is configured to.
    websocket = ""
    # Whether its command begins as root, and gives that up itself.
    starts_as_root = False

    def __init__(self, folder, certificate, key, options):
        self.folder, self.options = folder, options
        self.port, self.tls_port, self.web_port = free_port(), free_port(), free_port()
        self.process = None
        folder.mkdir()
        self.certificate = Path(shutil.copy(certificate, folder))
        self.key = Path(shutil.copy(key, folder))
        self.key.chmod(0o600)

    def fill(self, template, target, **more):
        names = {
            # First, for they may name others.
            **more, "DATA": self.folder, "DOMAIN": self.domain, "PORT": self.port, "TLS_PORT": self.tls_port,
            "WEB_PORT": self.web_port, "CERTIFICATE": self.certificate, "KEY": self.key,
        }
        text = (TEMPLATES / template).read_text()
        for name, value in names.items():
            text = text.replace(f"@{name}@", str(value))
        target.write_text(text)

    @staticmethod
    def missing(_options):
        """Why this one cannot be measured here; nothing if it can."""

    def configure(self):
        raise NotImplementedError

    def command(self):
        raise NotImplementedError

    def environment(self):
        return {}

    def add_accounts(self, count):
        """The accounts, with their rosters, by the server's own means. Called while it is stopped."""
        with self.running():
            self.load("prepare", "--clients", count)
            self.load("prepare-rosters", "--clients", count, "--contacts", CONTACTS)

    def addresses(self):
        """Where clients connect."""
        return [f"127.0.0.1:{self.port}"]

    def pids(self):
        """The processes that serve; their children count without being named."""
        return [self.process.pid] if self.process else []

    def load_command(self, scenario, *arguments):
        """What runs the load generator against this server."""
        addresses, arguments = self.addresses(), list(map(str, arguments))
        if "--websocket" in arguments:
            addresses = [f"127.0.0.1:{self.web_port}"]
            arguments.insert(arguments.index("--websocket") + 1, self.websocket)
        command = [
            self.options.load, scenario, "--domain", self.domain, "--connect", ",".join(addresses),
            "--insecure", "--quiet", "--json", "--password", PASSWORD, *arguments,
        ]
        if self.options.mechanism:
            command += ["--mechanism", self.options.mechanism]
        if self.pids():
            command += ["--server-pid", ",".join(map(str, self.pids()))]
        return command

    def load(self, scenario, *arguments):
        """Runs the load generator; its report where it gives one."""
        command = self.load_command(scenario, *arguments)
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode == 2 or (result.returncode and not result.stdout.startswith("{")):
            sys.exit(f"{self.name}: {scenario}: {result.stderr}{result.stdout}")
        return json.loads(result.stdout) if result.stdout.startswith("{") else None

    @contextlib.contextmanager
    def running(self, *arguments):
        try:
            self.start(*arguments)
            self.wait_until_ready()
            yield
        finally:
            self.stop()

    def start(self, *arguments):
        identity = {}
        if os.geteuid() == 0:
            user = pwd.getpwnam("nobody")
            identity = {} if self.starts_as_root else {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
            own(self.folder, user)
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "LANG": "C.UTF-8", **self.environment()}
        with open(self.folder / "output.log", "ab") as log:
            self.process = subprocess.Popen(
                [*self.command(), *arguments], cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=environment, start_new_session=True, **identity,
            )

    def awaited_ports(self):
        """The server has started when all of these accept connections."""
        return [self.port, self.web_port] if self.websocket else [self.port]

    def wait_until_ready(self):
        deadline = time.monotonic() + START_SECONDS
        ports = self.awaited_ports()
        while ports and time.monotonic() < deadline and self.process.poll() is None:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", ports[0]), 1):
                ports.pop(0)
                continue
            time.sleep(0.1)
        if not ports:
            return
        sys.exit(f"{self.name} does not start:\n{(self.folder / 'output.log').read_text()[-3000:]}")

    def end(self):
        """After the last of all runs."""

    def kill(self):
        """Ends it as a crash would."""
        os.killpg(self.process.pid, signal.SIGKILL)

    def stop(self):
        if not self.process:
            return
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGTERM)
        try:
            self.process.wait(30)
        except subprocess.TimeoutExpired:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self.process = None


class Prosody(Server):
    name = "Prosody"
    packages = ["prosody"]
    # What the configuration has besides: names of modules, settings, and what follows the host.
    modules, settings, components = "", 'modules_disabled = { "s2s" }', ""

    def configure(self):
        self.fill("prosody.cfg.lua", self.folder / "prosody.cfg.lua", BACKEND=self.options.prosody_backend,
                  MODULES=self.modules, SETTINGS=self.settings, COMPONENTS=self.components)

    def add_accounts(self, count):
        # Prosody's own store: a Lua table in a file for each account and roster.
        stored_key, server_key = stretched()
        account = (f'return {{ ["stored_key"] = "{stored_key.hex()}"; ["server_key"] = "{server_key.hex()}"; '
                   f'["salt"] = "{SALT}"; ["iteration_count"] = {ITERATIONS}; }};\n')
        store = self.folder / self.domain.replace(".", "%2e")
        for name in ["accounts", "roster"]:
            (store / name).mkdir(parents=True)
        for number in range(count):
            (store / "accounts" / f"load{number}.dat").write_text(account)
            items = "".join(f'["{jid}"] = {{ ["groups"] = {{}}; ["subscription"] = "both"; }}; '
                            for jid in contacts(number, count, self.domain))
            roster = f'return {{ [false] = {{ ["pending"] = {{}}; ["version"] = 1; }}; {items}}};\n'
            (store / "roster" / f"load{number}.dat").write_text(roster)

    def command(self):
        return ["/usr/bin/prosody", "-F", "--config", str(self.folder / "prosody.cfg.lua")]


class Ejabberd(Server):
    name = "ejabberd"
    packages = ["ejabberd"]
    # What the configuration has besides, listeners among it.
    settings = modules = listeners = ""
    # Importing them takes it minutes for some thousand accounts.
    has_rosters = True

    def configure(self):
        bundle = self.folder / "bundle.pem"
        bundle.write_text(self.certificate.read_text() + self.key.read_text())
        self.fill("ejabberd.yml", self.folder / "ejabberd.yml", BUNDLE=bundle,
                  SETTINGS=self.settings, MODULES=self.modules, LISTENERS=self.listeners)

    def add_accounts(self, count):
        # XEP-0227, which ejabberd imports.
        # Its import decodes the keys and the salt, and its logins expect them encoded: so they are it twice.
        stored_key, server_key, salt = (in_base64(in_base64(key).encode()) for key in [*stretched(), SALT.encode()])
        scram = (f"<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-256'>"
                 f"<iter-count>{ITERATIONS}</iter-count><salt>{salt}</salt>"
                 f"<server-key>{server_key}</server-key><stored-key>{stored_key}</stored-key></scram-credentials>")
        users = "".join(
            f"<user name='load{number}'>{scram}<query xmlns='jabber:iq:roster'>"
            + "".join(f"<item jid='{jid}' subscription='both'/>" for jid in contacts(number, count, self.domain)
                      if self.has_rosters)
            + "</query></user>\n"
            for number in range(count)
        )
        file = self.folder / "import.xml"
        file.write_text(f"<?xml version='1.0'?>\n<server-data xmlns='urn:xmpp:pie:0'><host jid='{self.domain}'>\n"
                        f"{users}</host></server-data>\n")
        call = f'io:format("import: ~p~n", [ejabberd_piefxis:import_file(<<"{file}">>)]), init:stop().'
        with self.running("-eval", call):
            self.process.wait(1800)
        if "import: ok" not in (self.folder / "output.log").read_text():
            sys.exit(f"ejabberd does not import:\n{(self.folder / 'output.log').read_text()[-3000:]}")

    def command(self):
        # As the package's ejabberdctl does, but without distribution, which one node does not need, and without
        # schedulers that spin when they have nothing to do: that would count as CPU of the operations.
        return [
            "/usr/bin/erl", "-noinput", "+K", "true", "+P", "250000",
            "+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none",
            "-mnesia", "dir", json.dumps(str(self.folder / "mnesia")), "-s", "ejabberd",
        ]

    def environment(self):
        libraries = next(Path("/usr/lib").glob("*/ejabberd-*"), Path("/usr/lib/ejabberd")).parent
        return {
            "ERL_LIBS": str(libraries), "EJABBERD_CONFIG_PATH": str(self.folder / "ejabberd.yml"),
            "EJABBERD_LOG_PATH": str(self.folder / "ejabberd.log"), "ERL_CRASH_DUMP_BYTES": "0",
        }


class Stentor(Server):
    name = "Stentor"
    keep, archive, web = "false", "false", ""
    federation, limits, more = "enabled = false", "", ""
    is_compared = True

    def configure(self):
        more = self.more
        # The first backup would run during the measurement.
        if "[backups]" not in more and can_disable_backups(self.options.stentor):
            more += "\n" + NO_BACKUPS
        self.fill("stentor.toml", self.folder / "stentor.toml", KEEP=self.keep, ARCHIVE=self.archive, WEB=self.web,
                  FEDERATION=self.federation, LIMITS=self.limits, MORE=more)

    def command(self):
        return [self.options.stentor, "serve", "--config", str(self.folder / "stentor.toml")]

    def backup_version(self) -> int:
        """The version that gives a restored store the format level of a new installation."""
        return newest_backup_version(self.options.stentor)

    def add_accounts(self, count):
        # A backup made by hand, and restored.
        header = json.dumps({"stentor_export": self.backup_version()}) + "\n"
        stored_key, server_key = map(in_base64, stretched())
        credentials = json.dumps({"v": 1, "SHA-256": {
            "salt": in_base64(SALT.encode()), "iterations": ITERATIONS, "stored_key": stored_key,
            "server_key": server_key,
        }})
        contact = json.dumps({"v": 1, "subscription": "both", "listed": True})
        file = self.folder / "accounts.export"
        with open(file, "wb") as out:
            digest, rows = hashlib.sha256(), -1
            for text in itertools.chain([header], self.rows(count, credentials, contact)):
                line = text.encode()
                digest.update(line)
                out.write(line)
                rows += text.count("\n")
            end = {"end": {"rows": rows, "sha256": digest.hexdigest()}}
            out.write(json.dumps(end).encode() + b"\n")
        command = [self.options.stentor, "restore", str(file), "--config", str(self.folder / "stentor.toml")]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode:
            sys.exit(f"stentor restore: {result.stderr}")
        file.unlink()

    def rows(self, count, credentials, contact):
        """The lines of the backup, each or several at a time, with their ends."""
        for number in range(count):
            records = [("account", "credentials", credentials)]
            records += [("roster", jid, contact) for jid in contacts(number, count, self.domain)]
            yield from (self.record(f"load{number}", *record) for record in records)

    def record(self, localpart, collection, key, value):
        row = {"kind": "u", "owner": f"{localpart}@{self.domain}", "collection": collection, "key": key,
               "version": 1, "value": value}
        return json.dumps({"record": row}) + "\n"

    def archive_state(self, localpart: str, last: int) -> Iterator[str]:
        """The lines that follow an archive's entries. `last` is the ID of its last entry, and all were delivered."""
        yield self.record(localpart, "log", "open", json.dumps({"v": 1, "runs": [[last + 1, 2**63 - 1]]}))
        yield self.record(localpart, "log", "quiet", '{"v":1}')
        # The key of the IDs that clients see. The server stores it with an account's first message.
        key = [secrets.token_hex(16), secrets.token_hex(16)]
        yield self.record(localpart, "state", "ids", json.dumps({"v": 1, "key": key}))
        yield json.dumps({"tail": {"kind": "u", "owner": f"{localpart}@{self.domain}", "id": last}}) + "\n"


class StentorKept(Stentor):
    """With every acknowledged message on disk, which the others do not do: shown beside, not compared."""

    name = "Stentor, kept"
    keep = "true"
    is_compared = False


class StentorThreads(Stentor):
    """With the threads that it has on eight cores. Most messages and logins then pass from one thread to another."""

    name = "Stentor, 7 threads"
    more = "[runtime]\nthreads = 7\n"
    is_compared = False


NO_BACKUPS = "[backups]\nenabled = false\n"
BACKUP_VERSIONS = re.compile(r"1 to (\d+) are (?:known|supported)")


def refusal_of_later_backup(program: str, settings: str = "") -> str:
    """The error of a `stentor` that is asked to restore a backup of a later version. Wrong settings are refused first."""
    with tempfile.TemporaryDirectory() as folder:
        config, backup = Path(folder, "stentor.toml"), Path(folder, "backup")
        config.write_text(f'data = "{folder}/data"\n[[host]]\ndomain = "{DOMAIN}"\n{settings}')
        backup.write_text('{"stentor_export": 9999}\n')
        command = [program, "restore", str(backup), "--config", str(config)]
        return subprocess.run(command, capture_output=True, text=True, check=False).stderr


@functools.cache
def can_disable_backups(program: str) -> bool:
    """False for a `stentor` that lacks the setting. It makes no backups by default."""
    return bool(BACKUP_VERSIONS.search(refusal_of_later_backup(program, NO_BACKUPS)))


@functools.cache
def newest_backup_version(program: str) -> int:
    """The newest version of backups that a `stentor` restores. It names that version when it refuses a later one."""
    error = refusal_of_later_backup(program)
    versions = BACKUP_VERSIONS.search(error)
    if not versions:
        sys.exit(f"{program} does not say which versions of backups it restores: {error}")
    return int(versions[1])


def stretched():
    """What SCRAM-SHA-256 (RFC 5802 3) keeps of the password: the stored key and the server's. One salt serves all accounts, for
    stretching takes its time."""
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), SALT.encode(), ITERATIONS)
    stored_key = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    return stored_key, hmac.digest(salted, b"Server Key", "sha256")


def in_base64(key):
    return base64.b64encode(key).decode()


def contacts(number, count, domain):
    """The other members of the account's mesh, as stentor-load makes them."""
    first = number - number % (CONTACTS + 1)
    members = range(first, min(first + CONTACTS + 1, count))
    return [f"load{other}@{domain}" for other in members if other != number]


def own(folder, user):
    for path in [folder, *folder.rglob("*")]:
        os.chown(path, user.pw_uid, user.pw_gid)
