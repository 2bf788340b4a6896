"""A school's administrator makes ordinary changes to Active Directory, and undoes each.

The steps assert what people see. Ann, Ben and Cleo are the restricted class 5a, whose room Ann owns. Head and Deputy
are the board. Teacher is in neither.
"""

import contextlib
import itertools
import re

from harness import DOMAIN, PASSWORD, STENTOR, Client, ask, check_login, configure, must, run, tool, until

ROOT = "DC=corp,DC=example"
UNIT = "OU=Year 5,OU=School"
CLASS_SECRET = "Our secret"
BOARD_SECRET = "We close in May"
# The group that lets every account read the attributes of all users. Security audits advise to empty it.
LEGACY_READERS = f"CN=Pre-Windows 2000 Compatible Access,CN=Builtin,{ROOT}"
AUTHENTICATED_USERS = f"CN=S-1-5-11,CN=ForeignSecurityPrincipals,{ROOT}"
# "Domain Users" of another domain. Its SID ends like that of everybody's primary group here.
TRUSTED_GROUP = "S-1-5-21-1-2-3-513"
SHOW_DELETED = "1.2.840.113556.1.4.417"
NUMBERS = itertools.count()


class Person(Client):
    """Somebody who is online, until the end of a `with` block."""

    def __init__(self, name):
        super().__init__(name)
        assert "<success" in self.answer, f"{name} cannot log in: {self.answer}"
        self.name = name
        self.say("<presence/>", "<presence")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def enter(self, room):
        """Returns the own presence and the history, or the error."""
        join = f"<presence to='{room}@rooms.{DOMAIN}/{self.name}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        return self.say(join, "<subject|</error>")

    def rank(self, room):
        """The affiliation with which the person enters a room. `None` if the room is closed to them."""
        presences = self.enter(room).split("<presence")
        own = [one for one in presences if "code='110'" in one and "type='unavailable'" not in one]
        return re.search(r"affiliation='(\w+)'", own[-1])[1] if own else None

    def write(self, room, text):
        self.enter(room)
        self.say(f"<message to='{room}@rooms.{DOMAIN}' type='groupchat'><body>{text}</body></message>", text)

    def poll(self):
        """The text that has arrived."""
        timeout = self.socket.gettimeout()
        self.socket.settimeout(0.05)
        try:
            return self.socket.recv(65536).decode()
        except TimeoutError:
            return ""
        finally:
            self.socket.settimeout(timeout)


def reaches(sender, recipient):
    """True if a message arrives, and false if it is refused."""
    text = f"probe {next(NUMBERS)}"
    with Person(sender) as writer, Person(recipient) as reader:
        writer.say(f"<message to='{recipient}@{DOMAIN}' type='chat'><body>{text}</body></message>", "")
        seen = ["", ""]

        def is_decided():
            seen[0] += writer.poll()
            seen[1] += reader.poll()
            return "<forbidden" in seen[0] or text in seen[1]

        until(is_decided)
        return text in seen[1]


def rank(name, room):
    with Person(name) as person:
        return person.rank(room)


def history(name, room):
    with Person(name) as person:
        return person.enter(room)


def contacts(name):
    with Person(name) as person:
        return set(re.findall(r"<item jid='(\w+)@", person.contacts()))


def is_disabled(name):
    return "disabled" in ask("user", "show", f"{name}@{DOMAIN}")


def has_account(name):
    return run(*STENTOR, "user", "show", f"{name}@{DOMAIN}")[0]


def sync():
    """Runs a sync, and waits until the accounts have followed their groups. Returns what it has printed."""
    printed = "".join(run(*STENTOR, "ldap", "sync", DOMAIN)[1:])
    for group in ask("group", "list"):
        until(lambda group=group: ask("group", "show", group["group"])["pending"] == 0)
    return printed


def ldap(program, *arguments, given=""):
    """Runs a tool of OpenLDAP as the domain's administrator."""
    login = ("-x", "-H", "ldaps://127.0.0.1", "-D", "Administrator@corp.example", "-w", PASSWORD)
    return must("env", "LDAPTLS_CACERT=ldap-ca.crt", program, *login, *arguments, given=given)


def change_member(group, action, member):
    ldap("ldapmodify", given=f"dn: {group}\nchangetype: modify\n{action}: member\nmember: {member}\n")


def add_person(name, unit="OU=School"):
    tool("user", "add", name, PASSWORD, f"--userou={unit}")


def add_class(members):
    tool("group", "add", "5a", f"--groupou={UNIT}")
    tool("group", "addmembers", "5a", members)


def deleted_class():
    """The line of LDIF with the DN of the deleted 5a."""
    search = ("-LLL", "-o", "ldif-wrap=no", "-E", f"!{SHOW_DELETED}", "-b", f"CN=Deleted Objects,{ROOT}")
    return ldap("ldapsearch", *search, "(sAMAccountName=5a)", "1.1").strip()


def restore_class(deleted, members):
    """Brings a deleted 5a back with its id. A tombstone has no members."""
    change = f"delete: isDeleted\n-\nreplace: distinguishedName\ndistinguishedName: CN=5a,{UNIT},{ROOT}\n"
    ldap("ldapmodify", "-e", f"!{SHOW_DELETED}", given=f"{deleted}\nchangetype: modify\n{change}")
    tool("group", "addmembers", "5a", members)


def prepare():
    for unit in ["OU=School", UNIT, "OU=Archive"]:
        tool("ou", "add", unit)
    for name in ["head", "deputy", "teacher", "cleo", "former", "temp", "dismissed"]:
        add_person(name)
    for name in ["ann", "ben"]:
        add_person(name, UNIT)
    add_class("ann,ben,cleo")
    tool("group", "add", "board", "--groupou=OU=School")
    tool("group", "addmembers", "board", "head,deputy")
    configure(
        (f'base = "{ROOT}"', f'base = "OU=School,{ROOT}"'),
        (f'group_base = "OU=Chat,{ROOT}"', f'group_base = "OU=School,{ROOT}"\ngroup_rooms = true'),
    )


def assert_usual_day():
    assert rank("ann", "5a") == "owner"
    assert CLASS_SECRET in history("cleo", "5a")
    assert contacts("cleo") == {"ann", "ben"}
    assert reaches("ben", "cleo")
    assert not reaches("teacher", "ann")
    assert BOARD_SECRET in history("deputy", "board")
    assert rank("teacher", "board") is None


def class_and_board_have_their_rooms():
    until(lambda: run(*STENTOR, "ldap", "status", DOMAIN)[0])
    tool("user", "disable", "former")
    sync()
    ask("group", "change", f"5a@{DOMAIN}", "--restricted")
    ask("room", "affiliate", f"5a@rooms.{DOMAIN}", f"ann@{DOMAIN}", "owner")
    for name, room, text in [("ann", "5a", CLASS_SECRET), ("head", "board", BOARD_SECRET)]:
        with Person(name) as person:
            person.write(room, text)
    assert_usual_day()


def hardened_service_account_enables_nobody_and_says_so():
    with contextlib.ExitStack() as stack:
        temp, dismissed = (stack.enter_context(Person(name)) for name in ["temp", "dismissed"])
        change_member(LEGACY_READERS, "delete", AUTHENTICATED_USERS)
        try:
            add_person("newcomer")
            tool("user", "disable", "dismissed")
            tool("user", "delete", "temp")
            printed = sync()
            assert is_disabled("former"), "the sync has enabled a former leaver"
            assert not has_account("newcomer")
            temp.say("", "no longer admits")
            assert "userAccountControl" in printed, printed
            assert "userAccountControl" in check_login("teacher", PASSWORD)
            until(lambda: "userAccountControl" in "".join(run(*STENTOR, "status")[1:]))
            for name in ["former", "dismissed"]:
                assert "not-authorized" in Client(name).answer, name
            newcomer = stack.enter_context(Person("newcomer"))
            assert_usual_day()
        finally:
            change_member(LEGACY_READERS, "add", AUTHENTICATED_USERS)
            sync()
        dismissed.say("", "no longer admits")
        assert "<item" not in newcomer.contacts()
    until(lambda: "userAccountControl" not in "".join(run(*STENTOR, "status")[1:]))
    assert_usual_day()


def trusted_domains_group_lets_nobody_in():
    tool("group", "addmembers", "board", TRUSTED_GROUP)
    try:
        sync()
        assert BOARD_SECRET not in history("teacher", "board"), "a teacher reads the board's room"
        assert contacts("head") == {"deputy"}
    finally:
        change_member(f"CN=board,OU=School,{ROOT}", "delete", f"CN={TRUSTED_GROUP},CN=ForeignSecurityPrincipals,{ROOT}")
        sync()
    assert_usual_day()


def moved_unit_returns_as_it_was():
    with Person("ann") as ann, Person("cleo") as cleo:
        cleo.enter("5a")
        tool("ou", "move", UNIT, "OU=Archive")
        try:
            sync()
            ann.say("", "no longer admits")
            cleo.say("", "code='321'")
            assert contacts("cleo") == set()
            assert rank("cleo", "5a") is None
            assert not reaches("teacher", "cleo")
        finally:
            tool("ou", "move", "OU=Year 5,OU=Archive", "OU=School")
            sync()
    assert_usual_day()


def recreated_class_is_restricted_and_has_a_new_room():
    tool("group", "delete", "5a")
    deleted = deleted_class()
    for name in ["dora", "emil"]:
        add_person(name, UNIT)
    add_class("ann,ben,cleo,dora,emil")
    try:
        assert not reaches("teacher", "dora"), "a pupil who logs in before the sync is not restricted"
        sync()
        for name in ["ann", "dora", "emil"]:
            assert not reaches("teacher", name), name
        assert reaches("emil", "ann")
        assert rank("emil", "5a-2") == "member"
        assert CLASS_SECRET not in history("emil", "5a-2") + history("emil", "5a")
    finally:
        tool("group", "delete", "5a")
        restore_class(deleted, "ann,ben,cleo")
        sync()
    assert not reaches("teacher", "emil")
    assert not reaches("emil", "ann")
    assert_usual_day()


STEPS = [
    class_and_board_have_their_rooms,
    hardened_service_account_enables_nobody_and_says_so,
    trusted_domains_group_lets_nobody_in,
    moved_unit_returns_as_it_was,
    recreated_class_is_restricted_and_has_a_new_room,
]
