"""The steps whose costs `costs.py` counts, and the reasons for which some may grow. A new operation needs a step."""

from typing import Any

from harness import DOMAIN
from sequence_player import Step
from tour import at, room

# isort: split
from vocabulary import PASSWORD, PUSH_APP, SOURCES

ANN, BOB, EVE, MAX = map(at, ["ann", "bob", "eve", "max"])
TEAM, CLUB, DESK, BALL = at("team"), at("club"), room("desk"), room("ball")
NOTE = "<note xmlns='urn:example'>Hello</note>"
# The jobs of a start are over after this.
START = {"wait": 40}
# The first search after a restore builds the index of names.
INDEXING = {"operation": "user.search", "fields": {"text": "ann"}}
# The first count after a start reads all accounts.
CENSUS = {"operation": "user.count", "fields": {}}
# The accounts that a step has loaded write when they are unloaded.
UNLOADING = {"wait": 130}

# Each list has a pattern for the name of an operation or a step, and the reason. Each entry must still be needed.
NOT_COUNTED = [
    (r"(cluster|s2s|ldap|certificate|component|check\.dns)\b.*", "it needs a further server or service"),
    (r"(backups\..*|file\.delete)", "it works on files"),
]
GROWS_WITH_UNRELATED = [
    (r"(announce|sheet\.export|space\.accounts|space\.rooms)", "it is about all accounts, or all rooms"),
    (r"sheet\.import", "it matches each row with all accounts, also by their names"),
    (r"user\.select", "it must find each account, and the index of names can lag behind"),
    (r"(user\.remove, with its room messages|user\.remove, everywhere)",
     "it must miss nothing, also of a removed account, which has no records of where it has written"),
]
SQUARE_IN_MEMBERS = [
    (r"(group\.create|group\.change, its name|group\.move-all|group\.delete)",
     "it changes each member's roster item for each other member"),
]
# These steps touch one member, so their cost must not depend on the others.
CONSTANT_IN_MEMBERS = {"room.set, one more member", "room.affiliate", "room.unsubscribe", "room.subscribe"}


def call(name: str, /, **fields: Any) -> Step:
    """Calls the operation with which the name begins. An id comes from the last result that has one."""
    operation = name.split(",")[0]
    step = {"name": name, "operation": operation, "fields": {key.rstrip("_"): value for key, value in fields.items()}}
    if fields.get("id") == "":
        operations, keys = SOURCES.get(operation, [("token.create", {"id": "id"})])[0]
        step["source"] = {"operations": operations.split(), "index": 0, "keys": keys}
    return step


def accounts() -> list[Step]:
    return [
        *(call(f"user.add, {jid}", jid=jid, password=PASSWORD) for jid in [ANN, BOB, EVE, MAX]),
        call("user.onboard", name="Tom", password=PASSWORD),
        call("user.bulk", file=f"jid,password\nuwe,{PASSWORD}\n"),
        call("user.passwd", jid=EVE, password=PASSWORD),
        call("user.reset", jid=EVE),
        call("check.login", jid=EVE, password=PASSWORD),
        call("profile.change", jid=ANN, name="Ann"),
        call("profile.show", jid=ANN),
        *(call(name, accounts=[ANN]) for name in ["profile.list", "profile.list.page"]),
        call("user.befriend", jid=ANN, contact=BOB),
        *(call(name, jid=ANN, contact=EVE) for name in ["contact.add", "contact.remove"]),
        *(call(name, jid=ANN, address=EVE) for name in ["block.add", "block.remove"]),
        *(call(name, jid=ANN) for name in ["contact.list", "block.list", "user.show"]),
        call("user.list", limit=3),
        call("user.search", text="ann"),
        call("user.select", search="ann"),
        call("user.count"),
        call("sheet.export"),
        call("sheet.import", file="Username,Name,Groups\nann,Ann,Choir\nzoe,Zoe,Choir\n"),
        call("invite"),
        *(call(name) for name in ["invitation.links", "invitation.list"]),
        call("invitation.revoke", id=""),
    ]


def groups() -> list[Step]:
    return [
        call("group.create", group=TEAM, members=[ANN, BOB], room=True),
        call("group.create, empty", group=CLUB),
        call("group.add", group=CLUB, members=[EVE, MAX]),
        call("group.change", group=CLUB, name="Club"),
        call("group.change-many", groups=[TEAM, CLUB], room=True),
        call("group.list"),
        call("group.search", text="club"),
        call("group.show", group=TEAM),
        call("user.groups", jid=ANN),
        call("group.move", from_=CLUB, to=TEAM, members=[EVE]),
        call("group.remove", group=TEAM, members=[EVE]),
        call("user.set-groups", jid=EVE, groups=[CLUB]),
        call("user.unrestrict", accounts=[EVE]),
        call("group.move-all", from_=[CLUB], to=[TEAM], force=True),
        call("group.delete", group=CLUB, force=True),
    ]


def rooms() -> list[Step]:
    return [
        call("room.set-defaults", allowinvites=True),
        call("room.defaults"),
        call("room.create", room=BALL, owner=ANN),
        call("room.config", room=BALL, roomname="Ball", publicroom=True),
        call("room.affiliate", room=BALL, person=BOB, affiliation="member"),
        call("room.subscribe", room=BALL, jid=BOB),
        call("room.set", room=DESK, members=[ANN, BOB]),
        call("room.list", limit=3),
        *(call(name, room=BALL) for name in ["room.show", "room.subscribers"]),
        call("user.rooms", jid=BOB),
        call("user.owned-rooms", accounts=[ANN]),
        call("room.post", room=BALL, nickname="Shop", text="Offer"),
        call("room.history", room=BALL),
        *(call(name, id="") for name in ["room.message", "room.retract"]),
        call("room.unsubscribe", room=BALL, jid=BOB),
        *(call(name, room=BALL) for name in ["room.clear-history", "room.destroy"]),
    ]


def messages() -> list[Step]:
    chat = {"jid": ANN, "with": BOB}
    return [
        call("welcome.change", text="Welcome"),
        call("welcome.show"),
        call("message.send", from_=BOB, to=ANN, text="Hello"),
        call("stanza.send", from_=ANN, xml=f"<message to='{DESK}' type='groupchat'><body>Hello</body></message>"),
        *(call(name, **chat) for name in ["chat.messages", "chat.read", "chat.mute"]),
        call("trace", jid=BOB, other=ANN),
        call("archive.search", jid=ANN, text="hello"),
        *(call(name, jid=ANN) for name in ["chat.list", "archive.export", "user.export", "file.list"]),
        call("chat.delete-message", id=""),
        call("chat.delete", **chat),
        call("archive.delete", jid=BOB),
        call("announce", text="Maintenance", host=DOMAIN),
        UNLOADING,
        call("announce, to a group", text="Practice", group=TEAM),
        *(call(name, jid=ANN, node="news") for name in ["node.create", "node.subscribe"]),
        call("node.publish", from_=ANN, node="news", xml=NOTE),
        call("node.list", jid=ANN),
        call("node.set", node="news", subscribers=[BOB]),
        *(call(name, node="news") for name in ["node.show", "node.items"]),
        *(call(name, jid=ANN, node="news") for name in ["node.unsubscribe", "node.delete"]),
    ]


def devices() -> list[Step]:
    report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
    block = f"<iq type='set' id='r'><block xmlns='urn:xmpp:blocking'><item jid='{MAX}'>{report}</item></block></iq>"
    return [
        {"name": "a login", "device": "ann/phone-1", "action": "log in"},
        {"name": "a report", "device": "ann/phone-1", "action": "send", "xml": block},
        call("report.list"),
        *(call(name, id="") for name in ["report.show", "report.dismiss"]),
        call("session.list"),
        call("push.register", jid=ANN, app=PUSH_APP, device="token1", resource="phone"),
        *(call(name, jid=ANN) for name in ["check.push", "check.push.page", "client.list", "client.list.page",
                                           "push.test", "session.kick"]),
        call("client.remove", id=""),
    ]


def departures() -> list[Step]:
    return [
        *(call(name, jid=EVE) for name in ["user.disable", "user.enable"]),
        *(call(name, accounts=[EVE]) for name in ["user.disable-many", "user.enable-many", "user.trash"]),
        call("user.deleted"),
        call("user.restore", accounts=[EVE]),
        call("message.send, of a spammer", from_=MAX, to=EVE, text="Pills"),
        call("user.mute", jid=EVE, until="1h"),
        call("user.muted"),
        call("user.unmute", jid=EVE),
        call("user.ban", jid=MAX),
        call("user.ban-many", accounts=[MAX]),
        *map(call, ["user.banned", "user.cleanups"]),
        call("user.unban", jid=MAX),
        call("user.remove", jid=MAX),
        call("user.remove, with its room messages", jid=BOB, room_messages=True),
        call("user.delete-many", accounts=[at("uwe")]),
    ]


def server() -> list[Step]:
    return [
        call("domain.add", domains=["tenant.example"]),
        *(call(name, domain="tenant.example") for name in ["domain.close", "domain.open"]),
        call("domain.remove", domain="tenant.example", wait=True),
        call("admin.grant", jid=EVE, role="read"),
        call("admin.revoke", jid=EVE),
        call("token.create", name="billing"),
        call("token.revoke", id=""),
        call("webhook.test", name="backend"),
        call("audit", limit=3),
        *(call(name, limit=3) for name in ["space.accounts", "space.rooms", "space.files"]),
        *map(call, ["admin.list", "token.list", "domain.list", "webhook.list", "push.list", "script.list", "whoami",
                    "settings", "warnings", "status", "overview", "clock.confirm"]),
    ]


def unrelated_steps() -> list[Step]:
    # It goes on in the background, which would add to the counts of a later step.
    erasure = call("user.remove, everywhere", jid=ANN, everywhere=True)
    return [INDEXING, CENSUS, START, *accounts(), *groups(), *rooms(), *messages(), *devices(), *departures(),
            *server(), erasure]


def member_steps(size: int) -> list[Step]:
    first, *_ = members = [at(f"load{number}") for number in range(size)]
    return [
        START,
        call("user.add", jid=ANN, password=PASSWORD),
        call("group.create", group=TEAM, members=members, room=True),
        {"wait": 2},
        call("group.add", group=TEAM, members=[ANN]),
        call("profile.change", jid=first, name="First"),
        *(call(name, jid=first) for name in ["user.disable", "user.enable"]),
        *(call(name, accounts=[first]) for name in ["user.trash", "user.restore"]),
        call("group.create, empty", group=CLUB),
        call("group.move", from_=TEAM, to=CLUB, members=[ANN]),
        call("user.set-groups", jid=ANN, groups=[TEAM]),
        call("group.remove", group=TEAM, members=[ANN]),
        call("group.show", group=TEAM),
        call("announce", text="Practice", group=TEAM),
        call("sheet.import", file="Username,Groups\n" + "".join(f"{jid},Choir\n" for jid in members)),
        call("group.change, its restriction", group=TEAM, restricted=True),
        call("group.change, its name", group=TEAM, name="Team", no_restricted=True),
        call("group.move-all", from_=[TEAM], to=[CLUB], force=True),
        call("group.delete", group=CLUB, force=True),
        {"wait": 16},
        call("room.set", room=DESK, members=members),
        {"wait": 2},
        call("room.set, repeated", room=DESK, members=members),
        call("room.set, one more member", room=DESK, members=[ANN]),
        call("room.affiliate", room=DESK, person=ANN, affiliation="admin"),
        *(call(name, room=DESK, jid=ANN) for name in ["room.unsubscribe", "room.subscribe"]),
        call("room.config", room=DESK, roomname="Desk"),
        call("room.post", room=DESK, nickname="Shop", text="Offer"),
        {"wait": 16},
        call("room.retract", id=""),
        {"wait": 16},
        *(call(name, room=DESK) for name in ["room.show", "room.subscribers", "room.clear-history"]),
        call("room.set, removing all", room=DESK, members=[ANN], remove_others=True),
        call("room.set, again", room=DESK, members=members),
        call("room.destroy", room=DESK),
    ]
