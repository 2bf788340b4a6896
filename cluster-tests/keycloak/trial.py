"""trial.py STENTOR ARCHIVE: logins with the tokens of the Keycloak in ARCHIVE. scripts/test.d/keycloak runs it."""

import asyncio
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

import slixmpp

sys.path.append(str(Path(__file__).resolve().parents[2] / "scripts/lib"))
from ports import free_port  # noqa: E402

STENTOR, ARCHIVE = sys.argv[1:3]
BEARER = Path(__file__).resolve().parent.parent / "clients/web/bearer.mjs"
DOMAIN = "localhost"
DEADLINE = 60
START_DEADLINE = 900
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


KEYCLOAK, C2S, WEB = f"http://127.0.0.1:{free_port()}", free_port(), free_port()
AUDIENCE = {
    "name": "chat",
    "protocol": "openid-connect",
    "protocolMapper": "oidc-audience-mapper",
    "config": {"included.custom.audience": "chat", "access.token.claim": "true"},
}
CLIENT = {"publicClient": True, "directAccessGrantsEnabled": True}
REALM = {
    "realm": "staff",
    "enabled": True,
    "clients": [{"clientId": "chat", "protocolMappers": [AUDIENCE], **CLIENT}, {"clientId": "other", **CLIENT}],
    "users": [
        {
            "username": name,
            "enabled": True,
            "email": f"{name}@mail.example",
            "firstName": name,
            "lastName": "of Verona",
            "credentials": [{"type": "password", "value": "pencil"}],
        }
        for name in ["juliet", "romeo"]
    ],
}


def configure(session_seconds):
    Path("stentor.toml").write_text(f"""
listen = {{ c2s = ["127.0.0.1:{C2S}"], c2s_tls = [] }}
web.listen = ["127.0.0.1:{WEB}"]
federation.enabled = false
[[host]]
domain = "{DOMAIN}"
[host.login]
provider = "jwt"
recheck_seconds = 2
timeout_seconds = {DEADLINE}
[host.login.jwt]
jwks_url = "{KEYCLOAK}/realms/staff/protocol/openid-connect/certs"
issuer = "{KEYCLOAK}/realms/staff"
audience = "chat"
user_claim = "preferred_username"
session_seconds = {session_seconds}
""")


def stentor(*arguments, given=""):
    """Whether a command succeeds, and what it prints."""
    done = subprocess.run([STENTOR, *arguments], input=given, capture_output=True, text=True)
    return done.returncode == 0, done.stdout + done.stderr


def call(path, body=None, method=None, headers=None):
    request = urllib.request.Request(KEYCLOAK + path, body and body.encode(), headers or {}, method=method)
    with OPENER.open(request, timeout=DEADLINE) as answer:
        return json.loads(answer.read() or "null")


def token(name, client="chat", realm="staff"):
    form = {"grant_type": "password", "client_id": client, "username": name, "password": "pencil"}
    return call(f"/realms/{realm}/protocol/openid-connect/token", urllib.parse.urlencode(form))["access_token"]


def administer(method, path, body=None):
    headers = {"Authorization": f"Bearer {token('admin', 'admin-cli', 'master')}", "Content-Type": "application/json"}
    return call(f"/admin/realms/staff{path}", body and json.dumps(body), method, headers)


async def until(what, holds, deadline=DEADLINE):
    end = time.monotonic() + deadline
    while True:
        with contextlib.suppress(OSError):
            if holds():
                return
        assert time.monotonic() < end, f"waited in vain: {what}"
        await asyncio.sleep(0.5)


class Client(slixmpp.ClientXMPP):
    def __init__(self, name, secret):
        super().__init__(f"{name}@{DOMAIN}", secret)
        self.ca_certs = f"certificates/{DOMAIN}.crt"
        self.enable_direct_tls = False
        self.ended_by = None
        self.add_event_handler("stream_error", lambda error: setattr(self, "ended_by", error["condition"]))

    async def log_in(self):
        """Returns the client, or None if its login is refused."""
        outcome = asyncio.get_running_loop().create_future()
        for event, result in [("session_start", self), ("failed_all_auth", None)]:
            self.add_event_handler(event, lambda _, result=result: outcome.done() or outcome.set_result(result))
        self.connect("127.0.0.1", C2S)
        return await asyncio.wait_for(outcome, DEADLINE)


def check_login(name, secret):
    return stentor("check", "login", f"{name}@{DOMAIN}", "--password-stdin", given=secret)


async def steps(keycloak):
    """Yields the name of each step that has passed."""
    is_right, told = check_login("juliet", token("juliet"))
    assert is_right and "the first login creates it" in told, told
    print(told, end="")
    is_right, told = check_login("juliet", token("juliet", "other"))
    assert not is_right and "aud" in told, told
    yield "check login explains a token for another application"

    juliet, romeo = [await Client(name, token(name)).log_in() for name in ["juliet", "romeo"]]
    juliet.send_message(romeo.boundjid, "by tokens", mtype="chat")
    assert (await romeo.wait_until("message", DEADLINE))["body"] == "by tokens"
    assert not await Client("juliet", token("romeo")).log_in()
    yield "slixmpp logs in with a token as its password"

    environment = {**os.environ, "NODE_EXTRA_CA_CERTS": f"certificates/{DOMAIN}.crt"}
    arguments = [BEARER, f"https://{DOMAIN}:{WEB}", DOMAIN, "juliet", token("juliet")]
    subprocess.run(["node", "--dns-result-order=ipv4first", *arguments], env=environment, check=True)
    yield "Strophe logs in by OAUTHBEARER over WebSocket and BOSH, and xmpp.js by SASL2"

    old, kind = token("juliet"), "org.keycloak.keys.KeyProvider"
    before = [key for key in administer("GET", f"/components?type={kind}") if key["providerId"] == "rsa-generated"]
    key = {"name": "new", "providerId": "rsa-generated", "providerType": kind, "config": {"priority": ["200"]}}
    administer("POST", "/components", key)
    assert await Client("juliet", token("juliet")).log_in()
    assert check_login("juliet", old)[0]
    administer("DELETE", f"/components/{before[0]['id']}")
    await until("the old key ends", lambda: "no key matches" in check_login("juliet", old)[1])
    yield "a new key works at once, and a withdrawn one ends"

    administer("PUT", f"/users/{administer('GET', '/users?username=romeo')[0]['id']}", {"enabled": False})
    with contextlib.suppress(urllib.error.HTTPError):
        assert not token("romeo")
    configure(session_seconds=20)
    assert stentor("reload")[0]
    await until("his session ends", lambda: romeo.ended_by == "reset")
    yield "a disabled person gets no token, and loses his session"

    last = token("juliet")
    stop(keycloak)
    logged = len(Path("stentor.log").read_text())
    juliet = await Client("juliet", last).log_in()
    await asyncio.sleep(30)
    assert juliet.ended_by is None and "could not check which users" in Path("stentor.log").read_text()[logged:]
    yield "without Keycloak, a token still works, and no session ends"


def stop(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def start(stack, name, command, **more):
    log = stack.enter_context(open(f"{name}.log", "w"))
    process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True, env={**os.environ, **more})
    stack.callback(stop, process)
    return process


async def main(stack):
    os.chdir(stack.enter_context(tempfile.TemporaryDirectory()))
    Path("keycloak/data/import").mkdir(parents=True)
    subprocess.run(["tar", "-xzf", ARCHIVE, "-C", "keycloak", "--strip-components=1"], check=True)
    Path("keycloak/data/import/staff-realm.json").write_text(json.dumps(REALM))
    port = KEYCLOAK.rsplit(":", 1)[1]
    keycloak = start(
        stack,
        "keycloak",
        ["keycloak/bin/kc.sh", "start-dev", "--http-host=127.0.0.1", f"--http-port={port}", "--import-realm"],
        KC_BOOTSTRAP_ADMIN_USERNAME="admin",
        KC_BOOTSTRAP_ADMIN_PASSWORD="pencil",
        # The JVM's quick compiler is enough for a short run.
        JAVA_OPTS_APPEND="-XX:TieredStopAtLevel=1",
    )
    assert stentor("init", DOMAIN)[0]
    configure(session_seconds=3600)
    start(stack, "stentor", [STENTOR, "serve"])
    passed = 0
    try:
        await until("Stentor starts", lambda: stentor("status")[0])
        await until("Keycloak starts", lambda: keycloak.poll() is not None or token("juliet"), START_DEADLINE)
        async for step in steps(keycloak):
            print(f"ok: {step}", flush=True)
            passed += 1
    except BaseException:
        subprocess.run(["tail", "-n", "20", "keycloak.log", "stentor.log"])
        raise
    print(f"{passed} passed, 0 failed, 0 skipped")


with contextlib.ExitStack() as resources:
    asyncio.run(main(resources))
