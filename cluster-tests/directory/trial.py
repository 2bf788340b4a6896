"""Stentor with Samba's Active Directory, and the settings of docs/ldap.md. scripts/test.d/samba starts it."""

import base64
import contextlib
import json
import os
import re
import socket
import ssl
import subprocess
import sys
import tempfile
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


def must(*command):
    is_done, output, errors = run(*command)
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


def prepare():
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
    for name in ["stentor", "romeo", "nurse", "tybalt", "paris", "mary ann"]:
        tool("user", "add", name, PASSWORD)
    tool("user", "add", "Juliet", PASSWORD, "--given-name=Juliet", "--surname=Capulet of Verona")
    tool("ou", "add", "OU=Chat")
    tool("group", "add", "House Capulet", "--groupou=OU=Chat")
    tool("group", "add", "Servants")
    tool("group", "addmembers", "Servants", "nurse")
    tool("group", "addmembers", "House Capulet", "Juliet,tybalt,Servants")
    # From now on, Servants does not list her.
    tool("user", "setprimarygroup", "nurse", "Servants")
    configure()


def accounts_come_before_the_first_login():
    until(lambda: run(*STENTOR, "ldap", "status", DOMAIN)[0])
    report = ask("ldap", "status", DOMAIN)
    created = [name.split("@")[0] for name in report["created"]["first"]]
    # Samba has accounts of its own. Those of guests and of Kerberos are disabled.
    assert {"juliet", "nurse", "paris", "romeo", "tybalt"} <= set(created), report
    assert not {"guest", "krbtgt", "dc$"} & set(created), report
    assert report["error"] is None, report
    assert "mary ann" in report["problems"]["first"][0], report


def only_the_right_password_logs_in():
    assert "<success" in Client("juliet").answer
    for name, password in [("juliet", "wrong"), ("*", PASSWORD), ("jüliet", PASSWORD), ("dc$", PASSWORD)]:
        assert "not-authorized" in Client(name, password).answer, name
    assert "the password is wrong (result 49" in check_login("juliet", "wrong")


def nested_and_primary_groups_become_contacts():
    assert sync()["groups"]["first"] == ["house-capulet (3)"]
    tybalt = Client("tybalt")
    until(lambda: all(text in tybalt.contacts() for text in ["nurse@", "Juliet Capulet of Verona", "House Capulet"]))


def disabled_and_expired_people_lose_their_sessions():
    clients = [Client("tybalt"), Client("paris")]
    tool("user", "disable", "tybalt")
    tool("user", "setexpiry", "paris", "--days=0")
    until(lambda: "disabled in the directory" in check_login("paris", PASSWORD))
    sync()
    for client in clients:
        client.say("", "no longer admits")
    tool("user", "enable", "tybalt")
    assert "<success" in Client("tybalt").answer


def reset_that_demands_a_new_password_ends_sessions():
    nurse = Client("nurse")
    tool("user", "setpassword", "nurse", f"--newpassword={PASSWORD}-reset", "--must-change-at-next-login")
    sync()
    nurse.say("", "the password was changed")


def reused_name_opens_no_old_account():
    romeo = Client("romeo")
    tool("user", "delete", "romeo")
    tool("user", "add", "romeo", PASSWORD)
    sync()
    romeo.say("", "another person")
    assert "</failure>" in Client("romeo").answer


def results_have_words():
    configure(("preset =", "disabled_filter = ''\npreset ="))
    ask("reload")
    assert "the account has expired (result 49" in check_login("paris", PASSWORD)
    tool("user", "disable", "tybalt")
    assert "the account is disabled (result 49" in check_login("tybalt", PASSWORD)
    configure(("ldaps:", "ldap:"))
    ask("reload")
    assert re.search(r"requires TLS.*result 8", check_login("juliet", PASSWORD))
    assert "internal-server-error" in Client("juliet").answer


def starttls_works():
    configure(("ldaps:", "ldap:"), ("preset =", "starttls = 'always'\npreset ="))
    ask("reload")
    assert "<success" in Client("juliet").answer


STEPS = [
    accounts_come_before_the_first_login,
    only_the_right_password_logs_in,
    nested_and_primary_groups_become_contacts,
    disabled_and_expired_people_lose_their_sessions,
    reset_that_demands_a_new_password_ends_sessions,
    reused_name_opens_no_old_account,
    results_have_words,
    starttls_works,
]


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


def main():
    prepare()
    here = Path.cwd()
    options = ["server services=ldap", "interfaces=127.0.0.1", "bind interfaces only=yes", f"pid directory={here}"]
    options += [f"tls keyfile={here}/server.key", f"tls certfile={here}/server.crt", f"tls cafile={here}/ldap-ca.crt"]
    samba = ["samba", "--foreground", "--model=single", "--configfile=ad/etc/smb.conf"]
    failed = 0
    with serving(636, *samba, *(f"--option={option}" for option in options)), serving(5223, *STENTOR, "serve"):
        for step in STEPS:
            try:
                step()
                print(f"ok: {step.__name__}")
            except (AssertionError, OSError) as error:
                failed += 1
                print(*Path("5223.log").read_text().splitlines()[-10:], sep="\n")
                print(f"FAILED: {step.__name__}: {error!r}")
    print(f"{len(STEPS) - failed} passed, {failed} failed, 0 skipped")
    return failed


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    sys.exit(main() > 0)
