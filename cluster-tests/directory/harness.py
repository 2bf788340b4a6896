"""Samba's Active Directory, Stentor with the settings of docs/ldap.md, and a client."""

import base64
import contextlib
import json
import os
import re
import socket
import ssl
import subprocess
import time
from pathlib import Path

MANUAL = Path(__file__).resolve().parents[2] / "docs/ldap.md"
DOMAIN = "example.org"
PASSWORD = "Pencil-8f3a1c"
DEADLINE = 120
STENTOR = [os.environ["STENTOR_PROGRAM"], "--config", "stentor.toml"]


def run(*command, given=""):
    done = subprocess.run(command, input=given, capture_output=True, text=True, check=False)
    return done.returncode == 0, done.stdout, done.stderr


def must(*command, given=""):
    is_done, output, errors = run(*command, given=given)
    assert is_done, f"{command}: {output}{errors}"
    return output


def tool(*arguments):
    return must("samba-tool", *arguments, "--configfile=ad/etc/smb.conf")


def ask(*arguments):
    return json.loads(must(*STENTOR, "--json", *arguments))


def sync():
    return ask("ldap", "sync", DOMAIN)


def check_login(name, password):
    return "".join(run(*STENTOR, "check", "login", f"{name}@{DOMAIN}", "--password-stdin", given=password + "\n")[1:])


def until(holds):
    end = time.monotonic() + DEADLINE
    while not holds():
        assert time.monotonic() < end, "the time has run out"
        time.sleep(0.2)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Client:
    def __init__(self, name, password=PASSWORD):
        tls = ssl.create_default_context(cafile="ldap-ca.crt")
        self.socket = tls.wrap_socket(socket.create_connection(("127.0.0.1", 5223), DEADLINE), server_hostname=DOMAIN)
        start = (
            f"<stream:stream to='{DOMAIN}' version='1.0' xmlns='jabber:client' "
            "xmlns:stream='http://etherx.jabber.org/streams'>"
        )
        self.say(start, "</stream:features>")
        plain = base64.b64encode(f"\0{name}\0{password}".encode()).decode()
        auth = f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>"
        self.answer = self.say(auth, "<success|</failure>|</stream:error>")
        if "<success" in self.answer:
            self.say(start, "</stream:features>")
            self.say("<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "</iq>")

    def say(self, text, end):
        self.socket.sendall(text.encode())
        heard = ""
        while not re.search(end, heard):
            more = self.socket.recv(65536)
            assert more, f"the connection has ended after {heard}"
            heard += more.decode()
        return heard

    def contacts(self):
        return self.say("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>", "id=.roster.(?s:.*)</iq>")


def configure(*replacements):
    """Writes the manual's settings for Active Directory, with the one server of this trial."""
    blocks = re.findall(r"```toml\n(.*?)```", MANUAL.read_text(), re.DOTALL)
    settings = next(block for block in blocks if '"active-directory"' in block)
    settings = re.sub(r"ldaps://dc\d.corp.example", "ldaps://127.0.0.1", settings, count=1)
    settings = re.sub(r', "ldaps://dc\d.corp.example"', "", settings)
    for old, new in replacements:
        assert old in settings, old
        settings = settings.replace(old, new)
    Path("stentor.toml").write_text(
        f"data = 'data'\n[listen]\nc2s = []\nc2s_tls = ['127.0.0.1:5223']\n[federation]\nenabled = false\n"
        f"[web]\nlisten = []\n[[host]]\ndomain = '{DOMAIN}'\ncertificate = 'server.crt'\nkey = 'server.key'\n{settings}"
    )


def provision():
    """Creates the certificates, the domain and its service account in the current folder."""
    os.umask(0o077)
    must("ip", "link", "set", "lo", "up")
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "1"]
    must(
        *request,
        *("-subj", "/CN=Authority", "-keyout", "ca.key", "-out", "ldap-ca.crt"),
        *("-addext", "keyUsage=critical,keyCertSign"),
    )
    must(
        *request,
        *("-subj", "/CN=server", "-keyout", "server.key", "-out", "server.crt"),
        *("-CA", "ldap-ca.crt", "-CAkey", "ca.key"),
        *("-addext", f"subjectAltName=IP:127.0.0.1,DNS:{DOMAIN}", "-addext", "basicConstraints=CA:FALSE"),
    )
    Path("ldap.password").write_text(PASSWORD + "\n")
    must(
        *("samba-tool", "domain", "provision", f"--targetdir={Path.cwd()}/ad", "--realm=CORP.EXAMPLE", "--domain=CORP"),
        *("--host-name=dc", "--host-ip=127.0.0.1", "--dns-backend=NONE", f"--adminpass={PASSWORD}"),
    )
    tool("user", "add", "stentor", PASSWORD)


@contextlib.contextmanager
def serving(port, *command):
    log = Path(f"{port}.log")
    with log.open("w") as output:
        bound = ["setpriv", "--pdeathsig", "KILL", "--", *command]
        process = subprocess.Popen(bound, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        until(lambda: is_listening(port) or process.poll() is not None)
        assert process.poll() is None, log.read_text()
        yield
    finally:
        process.kill()
        process.wait()
