"""Each warning in the result of an operation. A new warning needs a step here."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from harness import DOMAIN, PASSWORD, Person
from session import Session
from tour import Tour, at, room, wait

# One more than a group can have with shared contacts.
LARGE_GROUP = 501
PROFILE = '[[profile]]\ncertificate = "staff.crt"\nkey = "ec.key"\n'
SEALED_PROFILE = '[[profile]]\nname = "sealed"\ncertificate = "staff.crt"\nkey = "ec.key"\nsealed = true\n'
BUCKET = '[s3]\nbucket = "b"\nendpoint = "http://127.0.0.1:9000"\ncredentials_file = "s3.credentials"\n'


def add(tour: Tour, *names: str) -> list[str]:
    for name in names:
        tour.do("user.add", jid=at(name), password=PASSWORD)
    return list(map(at, names))


def wait_for_owned_room(tour: Tour, jid: str) -> None:
    wait("the owned room", lambda: tour.do("user.owned-rooms", accounts=[jid])["rooms"])


def accounts(tour: Tour) -> None:
    step = tour.step
    step("user.onboard, a name that others spell differently", name="Strauss", username="strauß", password=PASSWORD)
    tour.do("invite", name="reserved")
    step("user.bulk, a reserved name", file=f"jid,password\nreserved,{PASSWORD}\n", dry_run=True)
    step("user.bulk, a short password", file="jid,password\nshort,abc\n", dry_run=True)
    step("user.bulk, a row of totals", file=f"Username,Name,Password\nida,Ida,{PASSWORD}\nTotal,1,\n", dry_run=True)
    step("user.bulk, a column without a heading", file=f"jid,password,,notes\nida,{PASSWORD},x,y\n", dry_run=True)
    tour.do("user.bulk", file=f"login;Name;First name;password\nann;Ann Lee;Annie;{PASSWORD}\n")
    tour.session.step("name beside a first name", lambda: tour.do("profile.show", jid=at("ann"))["name"])
    banned, returning = add(tour, "banned", "returning")
    tour.do("user.disable", jid=banned, reason="Spam")
    step("user.restore, not deleted", accounts=[banned])
    tour.do("user.disable-many", accounts=[returning])
    step("user.enable-many, disabled for a reason", accounts=[banned, returning])
    tour.do("user.enable", jid=banned)
    tour.do("group.create", group=at("former"), members=[returning])
    tour.do("user.trash", accounts=[returning])
    tour.do("group.delete", group=at("former"), force=True)
    step("user.restore, without the group", accounts=[returning])
    step("node.create, too many items", jid=at("ann"), node="readings", options=["max_items=100000"])


def rooms(tour: Tour) -> None:
    step = tour.step
    owner, member, erased = add(tour, "owner", "member", "erased")
    tour.do("room.create", room=room("open"), owner=owner)
    step("room.set, open to all", room=room("open"), members=[member])
    tour.do("room.set", room=room("fixed"), owners=[owner], members=[member], fixednicknames=True,
            subscribemembers=True)
    step("room.subscribe, fixed nicknames", room=room("fixed"), jid=member, nickname="Other")
    step("room.affiliate, not subscribed", room=room("fixed"), person=at("newcomer"), affiliation="member")
    step("room.affiliate, no account to ban", room=room("open"), person=at("mistyped"), affiliation="outcast")
    step("user.remove, everywhere", jid=erased, everywhere=True)
    step("room.set, an erased person", room=room("fixed"), members=[erased])
    Person(tour.server, "ann").enter(room("own"), "Ann")
    step("room.set, created by a user", room=room("own"), membersonly=True, if_user_created="keep")
    tour.session.step("room.set, without an action", lambda: tour.server.call("room.set", {"room": room("own")}))
    wait_for_owned_room(tour, owner)
    step("user.remove, the only owner", jid=owner)


def nodes(tour: Tour) -> None:
    step = tour.step
    create = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='taken'/></pubsub>"
    Person(tour.server, "ann").result(f"type='set' to='pubsub.{DOMAIN}'", create)
    step("node.set, created by a user", node="taken", if_user_created="keep")
    step("node.set, without an account", node="van", subscribers=[at("nobody")])
    step("node.set, removal without an account", node="van", remove=[at("mistyped")])
    step("node.set, a name without a domain", node="van", members=["ann"])
    step("node.set, an erased person", node="van", subscribers=[at("erased")])
    tour.do("domain.add", domains=["sealed.example"], profile="sealed")
    tour.do("user.add", jid="van@sealed.example", password=PASSWORD)
    step("node.set, a person of a sealed domain", node="van", subscribers=["van@sealed.example"])
    step("node.set, waking by headlines", node="van", options=["wake_subscribers=1", "notification_type=headline"])


def sheets(tour: Tour) -> None:
    def preview(label: str, file: str, **options: Any) -> None:
        tour.step(f"sheet.import, {label}", file=file, **options)

    absent, admin, *_ = add(tour, "absent", "admin", *(f"pupil{number}" for number in range(11)))
    tour.do("user.disable", jid=absent)
    tour.do("admin.grant", jid=admin, role="read")
    tour.do("user.onboard", name="Friar Laurence", password=PASSWORD)
    tour.do("invite", name="invited")
    listed = "Username,Name\nlisted,Listed\n"
    tour.do("sheet.import", file=listed, apply=tour.do("sheet.import", file=listed)["code"])
    tour.do("group.create", group=at("5a"), name="Sixth form", restricted=True)
    wait("the list of people", lambda: "Friar Laurence" in str(tour.do("sheet.export")))
    preview("an unknown column", "Username,Colour\nann,red\n")
    preview("an earlier invitation", "Username,Name\ninvited,Invited\n")
    preview("a disabled account", "Username,Name\nabsent,Absent\n")
    preview("a password for an invitation", f"Username,Password\nlisted,{PASSWORD}\n")
    preview("a password for an account", f"Username,Password\nann,{PASSWORD}\n")
    preview("a person by name, and a new group", "Name,Groups\nFriar Laurence,Friars\n")
    preview("a group by its id", "Username,Groups\nann,5a\n")
    preview("a part of the people", "Username\nann\n", disable_missing=True)
    rows = "".join(f"guest{number},Guests\n" for number in range(LARGE_GROUP))
    tour.step("user.remove, only invited", jid=at("listed"), everywhere=True)
    preview("a large group", f"Username,Groups\n{rows}")


def groups(tour: Tour) -> None:
    step = tour.step
    pupil, teacher = add(tour, "pupil", "teacher")
    tour.do("group.create", group=at("free"), members=[pupil, teacher], room=True)
    step("group.move, into a restriction", from_=at("free"), to=at("5a"), members=[pupil])
    step("group.remove, out of a restriction", group=at("5a"), members=[pupil])
    wait("the group's room", lambda: tour.server.respond("room.show", {"room": room("free")})[0] == 200)
    tour.do("room.affiliate", room=room("free"), person=teacher, affiliation="owner")
    step("group.remove, the room's last owner", group=at("free"), members=[teacher])
    step("group.create, everybody beside a restriction", group=at("all"), everybody=True)
    step("group.show, everybody beside a restriction", group=at("all"))
    step("group.change, no longer everybody", group=at("all"), no_everybody=True)
    wait("the pupil's leaving", lambda: at("5a") not in str(tour.do("user.groups", jid=pupil)))
    tour.do("group.create", group=at("leavers"), members=[pupil])
    tour.do("group.change", group=at("leavers"), restricted=True)
    step("group.change, beside a former restriction", group=at("leavers"), no_restricted=True)


def bans(tour: Tour) -> None:
    rude, twice = add(tour, "rude", "twice")
    for operation, cause in [("user.unban", "left"), ("user.unban", "suspended"), ("user.enable", "suspended")]:
        tour.do("user.disable", jid=twice, cause=cause)
        tour.do("user.ban", jid=twice)
        tour.step(f"{operation}, banned and {cause}", jid=twice)
    tour.do("domain.add", domains=["tenant.example"])
    own_token = tour.server.token
    tour.server.token = tour.do("token.create", name="tenant", role="moderate", domain="tenant.example")["token"]
    tour.do("user.ban", jid=rude)
    tour.server.token = own_token
    tour.step("user.unban, banned by another domain", jid=rude)
    report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'/>"
    block = f"<block xmlns='urn:xmpp:blocking'><item jid='{rude}'>{report}</item></block>"
    Person(tour.server, "ann").result("type='set'", block)
    wait("the report", lambda: tour.do("report.list")["entries"])
    tour.step("user.remove, everywhere with an open report", jid=rude, everywhere=True)


def play(session: Session) -> None:
    tour = Tour(session, PROFILE + SEALED_PROFILE)
    for part in [accounts, rooms, nodes, sheets, groups, bans]:
        part(tour)


class VersionedBucket(BaseHTTPRequestHandler):
    """Looks empty, keeps what is deleted, and refuses to list those versions."""

    def respond(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        body = b"<ListBucketResult/>" if self.command == "GET" else b""
        self.send_response(403 if "versions=" in self.path else 200)
        self.send_header("x-amz-delete-marker", "true")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_DELETE = respond  # noqa: N815

    def log_message(self, *_: Any) -> None:
        pass


def play_bucket(session: Session) -> None:
    bucket = ThreadingHTTPServer(("127.0.0.1", 9000), VersionedBucket)
    threading.Thread(target=bucket.serve_forever, daemon=True).start()
    Path("s3.credentials").touch(0o600)
    Path("s3.credentials").write_text("aws_access_key_id = id\naws_secret_access_key = secret\n")
    tour = Tour(session, BUCKET)
    (erased,) = add(tour, "erased")
    tour.step("user.remove, everywhere with old versions", jid=erased, everywhere=True)
