"""Each operation of a single server, once. A new operation needs a step here."""

import subprocess
from pathlib import Path

from harness import BACKEND_URL, DOMAIN, PASSWORD, Person, start_backend
from session import Session
from tour import LDAP_HOST, PUSH_DEVICE, Tour, at, certificate, room

JULIET, ROMEO, NURSE, PARIS, TYBALT = map(at, ["juliet", "romeo", "nurse", "paris", "tybalt"])
BALL, REMOTE, ORDERED = room("ball"), "far.example", "ordered.example"
NOTE = "<note xmlns='urn:example'>Hello</note>"
SETTINGS = f"""
{LDAP_HOST}
[[host]]
domain = "{ORDERED}"
acme = true

[[profile]]
name = "default"
certificate = "staff.crt"
key = "ec.key"

[backups]
folder = "backups"
reserve_bytes = 16_777_216

[web]
account = true
disk_reserve_bytes = 0

[[webhook]]
name = "backend"
url = "{BACKEND_URL}"
secret_file = "webhook.secret"
events = ["account.removed"]

[[script]]
name = "rule"
file = "rule.luau"
"""
DIRECTORY_SETTINGS = """
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
database ldif
suffix dc=example
directory directory
"""
DIRECTORY = """
dn: dc=example
objectClass: domain

dn: uid=peter,dc=example
objectClass: inetOrgPerson
cn: Peter
sn: Peter
"""


def start_directory() -> None:
    Path("directory").mkdir()
    Path("slapd.conf").write_text(DIRECTORY_SETTINGS)
    subprocess.run(["/usr/sbin/slapadd", "-f", "slapd.conf"], input=DIRECTORY, text=True, check=True)
    subprocess.run(["/usr/sbin/slapd", "-f", "slapd.conf", "-h", "ldap://127.0.0.1:389"], check=True)


def has_entries(response: dict) -> bool:
    return bool(response["entries"])


def accounts(tour: Tour) -> None:
    step = tour.step
    for jid in [JULIET, ROMEO, NURSE, PARIS]:
        step(f"user.add, {jid}", jid=jid, password=PASSWORD)
    step("user.onboard", name="Tybalt", password=PASSWORD)
    step("user.bulk", file=f"jid,password\nbenvolio,{PASSWORD}\nmercutio,{PASSWORD}\n")
    step("user.passwd", jid=PARIS, password=PASSWORD)
    step("user.reset", jid=PARIS)
    step("check.login", jid=PARIS, password=PASSWORD)
    step("profile.change", jid=JULIET, name="Juliet")
    step("profile.show", jid=JULIET)
    step("profile.list", accounts=[JULIET])
    step("profile.list.page", accounts=[JULIET])
    step("user.befriend", jid=JULIET, contact=ROMEO)
    step("contact.add", jid=JULIET, contact=NURSE, name="Nurse", groups=["Family"])
    step("contact.list", jid=JULIET)
    step("contact.remove", jid=JULIET, contact=NURSE)
    step("block.add", jid=JULIET, address=PARIS)
    step("block.list", jid=JULIET)
    step("block.remove", jid=JULIET, address=PARIS)
    step("user.list", host=DOMAIN, until=lambda page: len(page["entries"]) == 7)
    step("user.search", text="jul", until=has_entries)
    step("user.select", search="jul")
    step("user.show", jid=JULIET)
    step("user.count")
    step("sheet.export")
    sheet = "Username,Name\nabram,Abram\n"
    step("sheet.import, applied", file=sheet, apply=step("sheet.import", file=sheet)["code"])
    step("invitation.links", until=has_entries)
    step("invite", note="For Sampson")
    step("invitation.list")
    step("invitation.revoke", id=tour.first("invitation.list")["id"])


def groups(tour: Tour) -> None:
    step, first, second = tour.step, at("first"), at("second")
    step("group.create", group=first, members=[NURSE], name="First")
    tour.do("group.create", group=second)
    step("group.add", group=second, members=[PARIS, TYBALT])
    step("group.change", group=second, name="Second")
    step("group.change-many", groups=[first, second], room=True)
    step("group.list", until=has_entries)
    step("group.search", text="fir")
    step("group.show", group=first)
    step("user.groups", jid=NURSE, until=has_entries)
    step("group.move", from_=second, to=first, members=[PARIS])
    step("group.remove", group=first, members=[PARIS])
    step("user.set-groups", jid=PARIS, groups=[second])
    step("user.unrestrict", accounts=[PARIS])
    step("group.move-all", from_=[first], to=[second], force=True)
    for group in [first, second]:
        step(f"group.delete, {group}", group=group, force=True)


def messages(tour: Tour) -> None:
    step = tour.step
    step("welcome.change", text="Welcome")
    step("welcome.show")
    step("message.send", from_=ROMEO, to=JULIET, text="Hello")
    step("stanza.send", from_=ROMEO, xml=f"<message to='{JULIET}' type='chat'><body>Again</body></message>")
    chat = {"jid": JULIET, "with": ROMEO}
    step("chat.messages", **chat, until=lambda page: len(page["entries"]) == 2)
    step("chat.list", jid=JULIET, until=has_entries)
    step("trace", jid=ROMEO, other=JULIET)
    step("archive.search", jid=JULIET, text="hello")
    step("archive.export", jid=JULIET)
    step("user.export", jid=JULIET)
    step("space.accounts")
    step("chat.read", **chat)
    step("chat.mute", **chat, seconds=3600)
    step("chat.delete-message", jid=JULIET, id=tour.first("chat.messages", **chat)["id"])
    step("chat.delete", **chat)
    step("archive.delete", jid=ROMEO)
    step("announce", text="Maintenance", host=DOMAIN)
    step("node.create", jid=JULIET, node="news")
    step("node.subscribe", jid=ROMEO, node="news")
    step("node.publish", from_=JULIET, node="news", xml=NOTE)
    step("node.list", jid=JULIET, until=has_entries)
    step("node.unsubscribe", jid=ROMEO, node="news")
    step("node.show", node="news")
    step("node.items", node="news")
    step("node.delete", jid=JULIET, node="news")
    step("node.set", node="commands", publishers=[JULIET], subscribers=[ROMEO])
    step("node.delete, without its owner", node="commands")


def rooms(tour: Tour) -> None:
    step = tour.step
    step("room.set-defaults", allowinvites=True)
    step("room.defaults")
    step("room.create", room=BALL, owner=JULIET)
    step("room.config", room=BALL, roomname="Ball", publicroom=True)
    step("room.affiliate", room=BALL, person=ROMEO, affiliation="member")
    step("room.subscribe", room=BALL, jid=ROMEO, nickname="Romeo")
    step("room.subscribers", room=BALL)
    step("room.set", room=room("desk"), owners=[JULIET], members=[NURSE], membersonly=True)
    step("room.list", until=has_entries)
    step("room.show", room=BALL)
    step("user.rooms", jid=ROMEO, until=has_entries)
    step("user.owned-rooms", accounts=[JULIET], until=lambda owned: owned["rooms"])
    posted = step("room.post", room=BALL, nickname="Shop", text="Offer")["id"]
    step("room.history", room=BALL)
    step("room.message", room=BALL, id=posted)
    step("space.rooms")
    step("room.retract", room=BALL, id=posted)
    step("room.unsubscribe", room=BALL, jid=ROMEO)
    step("room.clear-history", room=BALL)
    step("room.destroy", room=BALL)


def devices(tour: Tour) -> None:
    step, juliet = tour.step, Person(tour.server, "juliet")
    tour.upload(juliet, b"Hello")
    step("file.list", jid=JULIET, until=has_entries)
    step("space.files")
    tour.command(f"export {JULIET} --folder juliet")
    tour.command(f"export {DOMAIN} --folder domain")
    tour.command("import domain")
    step("file.delete", file=tour.first("file.list", jid=JULIET)["name"])
    report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
    juliet.result("type='set'", f"<block xmlns='urn:xmpp:blocking'><item jid='pest@{REMOTE}'>{report}</item></block>")
    step("report.list", until=has_entries)
    step("report.show", id=tour.first("report.list")["id"])
    step("report.dismiss", about=f"pest@{REMOTE}")
    step("session.list")
    step("session.kick", jid=JULIET)
    step("push.register", jid=NURSE, **PUSH_DEVICE)
    for name in ["check.push", "check.push.page", "client.list", "client.list.page", "push.test"]:
        step(name, jid=NURSE)
    step("push.list")
    step("client.remove", jid=NURSE, id=tour.do("client.list", jid=NURSE)[0]["id"])


def departures(tour: Tour) -> None:
    step = tour.step
    step("user.disable", jid=PARIS)
    step("user.enable", jid=PARIS)
    step("user.disable-many", accounts=[at("benvolio")])
    step("user.enable-many", accounts=[at("benvolio")])
    step("user.mute", jid=PARIS, until_="1h", reason="Flooding")
    step("user.muted")
    step("user.unmute", jid=PARIS)
    step("user.ban", jid=f"pest@{REMOTE}")
    step("user.banned")
    step("user.unban", jid=f"pest@{REMOTE}")
    step("user.ban-many", accounts=[f"pest@{REMOTE}"], dry_run=True)
    step("user.cleanups")
    step("user.trash", accounts=[PARIS])
    step("user.deleted", until=has_entries)
    step("user.restore", accounts=[PARIS])
    step("user.remove", jid=TYBALT)
    step("user.delete-many", accounts=[at("mercutio")])


def domains(tour: Tour) -> None:
    step = tour.step
    step("domain.add", domains=["tenant.example"])
    step("domain.list")
    for name in ["domain.close", "domain.open"]:
        step(name, domain="tenant.example")
    step("domain.remove", domain="tenant.example", wait=True)
    for domain in [DOMAIN, ORDERED]:
        step(f"certificate.add, {domain}", domain=domain, **certificate(domain))
    step("certificate.list")
    step("certificate.show", domain=DOMAIN)
    step("certificate.renew", domain=ORDERED)
    step("certificate.remove", domain=DOMAIN)
    for name in ["check.dns", "check.dns.page"]:
        step(name, domain=DOMAIN)
    step("ldap.sync", domain="staff.example")
    step("ldap.status", domain="staff.example")
    step("ldap.relink", jid="peter@staff.example")
    for name, state in [("s2s.connect", "away"), ("s2s.close", "idle"), ("s2s.show", "idle")]:
        step(name, domain=REMOTE, until=lambda shown, state=state: all(one["state"] == state for one in shown["links"]))
    for name in ["s2s.check", "s2s.block"]:
        step(name, domain=REMOTE)
    for name in ["s2s.list", "s2s.list.page", "s2s.blocked"]:
        step(name)
    step("s2s.unblock", domain=REMOTE)


def server(tour: Tour) -> None:
    step = tour.step
    step("admin.grant", jid=ROMEO, role="administer")
    step("admin.list")
    tour.command(f"admin reset {ROMEO}")
    step("admin.revoke", jid=ROMEO, force=True)
    token = step("token.create", name="billing", role="read")
    step("token.list")
    step("token.revoke", id=token["id"])
    step("webhook.test", name="backend")
    step("backups.create")
    step("overview", until=lambda overview: overview["history"])
    for name in ["backups.list", "webhook.list", "status", "script.list", "audit", "whoami", "settings",
                 "warnings", "cluster.upgrade.status", "cluster.upgrade.finish", "clock.confirm"]:
        step(name)
    for command in ["console", "backup monday", "store check", "reload", "stop"]:
        tour.command(command)


def play(session: Session) -> None:
    start_backend("")
    start_directory()
    Path("rule.luau").write_text('written_for = "0.3"\nfunction login() end\n')
    tour = Tour(session, SETTINGS)
    for part in [accounts, groups, messages, rooms, devices, departures, domains, server]:
        part(tour)
