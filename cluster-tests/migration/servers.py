"""The servers of the trial: Debian's Prosody, ejabberd and MariaDB, and Stentor. Each has a folder and free ports."""

import contextlib
import json
import os
import pwd
import shutil
import socket
import sqlite3
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "scripts/lib"))
from ports import free_port  # noqa: E402

DOMAIN = "example.org"
START_SECONDS = 180
ROOT = Path(__file__).resolve().parents[2]


def make_certificate(folder):
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={DOMAIN}", "-days", "2",
         "-addext", f"subjectAltName=DNS:{DOMAIN}", "-keyout", folder / "key.pem", "-out", folder / "cert.pem"],
        check=True, capture_output=True)


@contextlib.contextmanager
def postgresql(folder):
    """Yields a function that creates a database, and returns its URL."""
    script = [ROOT / "scripts/lib/postgres.sh", "start", folder / "postgresql"]
    with subprocess.Popen(script, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        first = process.stdout.readline().strip()

        def create(name, schema=None):
            subprocess.run(["psql", "-q", first, "-c", f"CREATE DATABASE {name}"], check=True)
            url = urllib.parse.urlsplit(first)._replace(path=f"/{name}").geturl()
            if schema:
                subprocess.run(["psql", "-q", url, "-f", schema], check=True)
            return url

        yield create


@contextlib.contextmanager
def mariadb(folder):
    """The same for MariaDB, with its default collation. It offers TLS with a certificate of its own authority."""
    with MariaDb(folder / "mariadb").running() as server:
        yield server.create


class Server:
    is_unprivileged = True

    def __init__(self, folder, web_port=None):
        self.folder, self.port, self.web_port = folder, free_port(), web_port or free_port()
        self.authority = folder.parent / "cert.pem"
        folder.mkdir()
        for name in ["cert.pem", "key.pem"]:
            shutil.copy(folder.parent / name, folder)

    def environment(self):
        return {}

    @contextlib.contextmanager
    def running(self):
        identity = {}
        if self.is_unprivileged and os.geteuid() == 0:
            user = pwd.getpwnam("nobody")
            identity = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
            for path in [self.folder, *self.folder.rglob("*")]:
                os.chown(path, user.pw_uid, user.pw_gid)
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "LANG": "C.UTF-8", **self.environment()}
        with open(self.folder / "output.log", "ab") as log:
            process = subprocess.Popen(self.command(), cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log,
                                       stderr=log, env=environment, **identity)
        self.process = process
        try:
            deadline = time.monotonic() + START_SECONDS
            while not self.is_ready():
                assert process.poll() is None and time.monotonic() < deadline, (self.folder / "output.log").read_text()
                time.sleep(0.1)
            yield self
        finally:
            process.terminate()
            process.wait(START_SECONDS)

    def is_ready(self):
        with contextlib.suppress(OSError):
            for port in [self.port, self.web_port]:
                socket.create_connection(("127.0.0.1", port), 1).close()
            return True
        return False


class MariaDb(Server):
    PASSWORD = "made-up"

    def __init__(self, folder):
        super().__init__(folder)
        self.web_port = self.port
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=database", "-days", "2",
             "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE",
             "-keyout", folder / "key.pem", "-out", folder / "cert.pem"], check=True, capture_output=True)
        self.options = ["--no-defaults", f"--datadir={folder}/data", "--innodb-log-file-size=8M",
                        "--innodb-flush-log-at-trx-commit=0"]
        subprocess.run(["mariadb-install-db", *self.options, "--auth-root-authentication-method=normal",
                        "--skip-test-db"], check=True, capture_output=True)

    def command(self):
        return ["/usr/sbin/mariadbd", *self.options, "--bind-address=127.0.0.1", f"--port={self.port}",
                f"--socket={self.folder}/socket", "--character-set-server=utf8mb4", "--skip-name-resolve",
                f"--ssl-cert={self.folder}/cert.pem", f"--ssl-key={self.folder}/key.pem"]

    def create(self, name, schema=None):
        statements = (f"CREATE DATABASE {name}; GRANT ALL ON {name}.* TO old@'127.0.0.1' "
                      f"IDENTIFIED BY '{self.PASSWORD}'; USE {name}; {Path(schema).read_text() if schema else ''}")
        subprocess.run(["mariadb", "--no-defaults", f"--socket={self.folder}/socket", "--user=root"],
                       input=statements.encode(), check=True)
        return f"mysql://old:{self.PASSWORD}@127.0.0.1:{self.port}/{name}"


class Prosody(Server):
    """`database` is None for the data folder, "sqlite", or the URL of a database."""

    def __init__(self, folder, database=None):
        super().__init__(folder)
        self.data = folder / "data"
        self.data.mkdir()
        storage, self.source = "", [self.data]
        if database == "sqlite":
            storage = 'storage = "sql"; sql = { driver = "SQLite3"; database = "prosody.sqlite" }'
            # In its other modes, a reader would block Prosody's writes.
            with contextlib.closing(sqlite3.connect(self.data / "prosody.sqlite")) as file:
                file.execute("PRAGMA journal_mode = WAL")
            self.source = [self.data / "prosody.sqlite", "--uploads", self.data]
        elif database:
            url = urllib.parse.urlsplit(database)
            driver = "MySQL" if url.scheme == "mysql" else "PostgreSQL"
            storage = (f'storage = "sql"; sql = {{ driver = "{driver}"; database = "{url.path[1:]}"; '
                       f'host = "{url.hostname}"; port = {url.port}; username = "{url.username}"; '
                       f'password = "{url.password}" }}')
            self.source = [database, "--uploads", self.data]
        (folder / "prosody.cfg.lua").write_text(f"""
            data_path = "{self.data}"; pidfile = "{folder}/prosody.pid"; log = {{ warn = "*console" }}
            interfaces = {{ "127.0.0.1" }}; c2s_ports = {{ {self.port} }}
            http_interfaces = {{ "127.0.0.1" }}; http_ports = {{ {self.web_port} }}; https_ports = {{}}
            http_external_url = "http://127.0.0.1:{self.web_port}/"; http_default_host = "upload.{DOMAIN}"
            modules_enabled = {{ "blocklist"; "bookmarks"; "disco"; "mam"; "pep"; "ping"; "private"; "register";
                "roster"; "saslauth"; "tls"; "tombstones"; "vcard4"; "vcard_legacy" }}
            modules_disabled = {{ "s2s" }}
            allow_registration = true; authentication = "internal_hashed"; admins = {{ "juliet@{DOMAIN}" }}
            ssl = {{ certificate = "{folder}/cert.pem"; key = "{folder}/key.pem" }}
            {storage}
            VirtualHost "{DOMAIN}"
            Component "conference.{DOMAIN}" "muc"
                modules_enabled = {{ "muc_mam" }}
            Component "pubsub.{DOMAIN}" "pubsub"
            Component "upload.{DOMAIN}" "http_file_share"
        """)

    def command(self):
        return ["/usr/bin/prosody", "-F", "--config", self.folder / "prosody.cfg.lua"]

    def dump(self):
        """Called before a run of the import."""

    def finish(self):
        """Called before the server stops."""


class Ejabberd(Server):
    """`database` is None for Mnesia, or the URL of a database. With `is_new`, that has the new schema."""

    def __init__(self, folder, database=None, is_new=False):
        super().__init__(folder)
        self.database = database
        self.source = [database or folder / "dump.txt", "--uploads", folder / "upload", "--domain", DOMAIN]
        storage = ""
        if database:
            url = urllib.parse.urlsplit(database)
            kind = "mysql" if url.scheme == "mysql" else "pgsql"
            storage = (f"default_db: sql\nauth_method: sql\nsql_type: {kind}\nsql_server: {url.hostname}\n"
                       f"new_sql_schema: {json.dumps(is_new)}\n"
                       f"sql_port: {url.port}\nsql_database: {url.path[1:]}\nsql_username: {url.username}\n"
                       f'sql_password: "{url.password}"\nsql_pool_size: 2')
        (folder / "ejabberd.yml").write_text(f"""
loglevel: warning
hosts: [{DOMAIN}]
certfiles: [{folder}/cert.pem, {folder}/key.pem]
acme: {{auto: false}}
s2s_access: none
auth_password_format: scram
registration_timeout: infinity
{storage}
listen:
  - {{port: {self.port}, ip: 127.0.0.1, module: ejabberd_c2s, starttls_required: true}}
  - port: {self.web_port}
    ip: 127.0.0.1
    module: ejabberd_http
    request_handlers: {{/upload: mod_http_upload, /api: mod_http_api}}
api_permissions:
  trial: {{who: {{ip: 127.0.0.1/8}}, what: "*"}}
modules:
  mod_admin_extra: {{}}
  mod_blocking: {{}}
  mod_caps: {{}}
  mod_disco: {{}}
  mod_http_upload: {{put_url: "http://127.0.0.1:{self.web_port}/upload", docroot: {folder}/upload, access: all}}
  mod_last: {{}}
  mod_mam: {{default: always}}
  mod_muc: {{default_room_options: {{mam: true}}}}
  mod_offline: {{}}
  mod_ping: {{}}
  mod_privacy: {{}}
  mod_private: {{}}
  mod_pubsub: {{plugins: [flat, pep]}}
  mod_push: {{}}
  mod_register: {{ip_access: all}}
  mod_roster: {{}}
  mod_shared_roster: {{}}
  mod_vcard: {{}}
""")

    def command(self):
        return ["/usr/bin/erl", "-noinput", "+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none",
                "-mnesia", "dir", json.dumps(str(self.folder / "mnesia")), "-s", "ejabberd"]

    def environment(self):
        return {"ERL_LIBS": str(next(Path("/usr/lib").glob("*/ejabberd-*")).parent), "ERL_CRASH_DUMP_BYTES": "0",
                "EJABBERD_CONFIG_PATH": str(self.folder / "ejabberd.yml"),
                "EJABBERD_LOG_PATH": str(self.folder / "ejabberd.log")}

    def call(self, command, **arguments):
        request = urllib.request.Request(f"http://127.0.0.1:{self.web_port}/api/{command}",
                                         json.dumps(arguments).encode(), {"Host": DOMAIN})
        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read()

    def is_ready(self):
        # It opens its ports long before it answers.
        return super().is_ready() and bool(self.call("registered_vhosts"))

    def add_group(self):
        self.call("srg_create", group="guards", host=DOMAIN, label="Guards", description="", display="guards")
        for name in ["tybalt", "stranger"]:
            self.call("srg_user_add", user=name, host=DOMAIN, group="guards", grouphost=DOMAIN)

    def dump(self):
        if not self.database:
            self.call("dump", file=str(self.folder / "dump.txt"))

    def finish(self):
        self.dump()
        if not self.database:
            (self.folder / "xep-0227").mkdir()
            (self.folder / "xep-0227").chmod(0o777)
            self.call("export_piefxis", dir=str(self.folder / "xep-0227"))


class Stentor(Server):
    is_unprivileged = False

    def __init__(self, folder, web_port=None):
        super().__init__(folder, web_port)
        self.program = [os.environ["STENTOR_PROGRAM"], "--config", folder / "stentor.toml"]
        (folder / "key.pem").chmod(0o600)
        (folder / "stentor.toml").write_text(f"""
            data = "data"
            [[host]]
            domain = "{DOMAIN}"
            certificate = "cert.pem"
            key = "key.pem"
            rooms_domain = "conference.{DOMAIN}"
            [listen]
            c2s = ["127.0.0.1:{self.port}"]
            c2s_tls = []
            [web]
            listen = ["127.0.0.1:{self.web_port}"]
            proxies = ["127.0.0.1"]
            [federation]
            enabled = false
        """)

    def command(self):
        return [*self.program, "serve"]

    def take_port(self, old):
        """From its next start on, it listens where the old server did."""
        settings = self.folder / "stentor.toml"
        settings.write_text(settings.read_text().replace(f':{self.port}"', f':{old.port}"'))
        self.port = old.port

    def run(self, *arguments):
        done = subprocess.run([*self.program, *arguments], capture_output=True, text=True)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def is_ready(self):
        return super().is_ready() and subprocess.run([*self.program, "status"], capture_output=True).returncode == 0
