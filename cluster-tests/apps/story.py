"""A school's weeks in current apps. cluster-tests/README.md describes the story.

Ann has Gajim, Cat has Dino, Pat has Profanity, and Wes has the web chat. Each step ends with a check of all their apps.
"""

import argparse
import contextlib
import os
import re
import signal
import sys
from pathlib import Path

import network
from dino import Dino
from gajim import Gajim
from profanity import Profanity
from servers import PASSWORD, Prosody, Stentor
from system import SYSTEM, Home, story_folder, until, version
from view import Message
from web_chat import WebChat
from world import World

NAMES = {"ann": "Ann Chen", "cat": "Cat Novak", "pat": "Pat Okoye", "wes": "Wes Young"}
GROUP_NAMES = {"choir": "Choir", "class-5a": "Class 5a", "class-6a": "Class 6a"}
CLUB = f"chess@rooms.{network.OTHER_DOMAIN}"


class Story(World):
    """The short form has only Ann and Cat."""

    def __init__(self, server, folder, screenshots, is_short):
        super().__init__(server, folder, screenshots)
        self.is_short = is_short
        self.ann, self.cat, self.pat, self.wes = (self.add_person(*person) for person in NAMES.items())

    def install(self, person, kind):
        home = Home(self.folder / f"{person.jid.partition('@')[0]}-{kind.name}", self.folder / "ca.pem")
        return self.add_device(person, kind(home, person.jid, PASSWORD))

    def group(self, id):
        return f"{id}@{self.server.domain}"

    def room(self, name):
        return f"{name}@rooms.{self.server.domain}"

    def announce(self, text, *people, is_archived=True):
        """Expects a text from the server. A room's notice is not archived, so only the next device gets it."""
        for person in people:
            self.deliver(
                person.devices if is_archived else person.devices[:1], Message(self.server.domain, text, False)
            )

    def restart_apps(self, *people):
        devices = [person.devices[0] for person in people]
        self.stop(*devices)
        self.start(*devices)

    def pat_reads_bookmarks(self):
        """Profanity does so only at a login."""
        self.restart_apps(self.pat)

    def install_apps(self):
        if not self.is_short:
            # Dino announces its device before it has published the keys. Apps that see this never retry.
            terminal, laptop = self.install(self.pat, Profanity), self.install(self.pat, Dino)
            self.start(laptop)
            self.stop(laptop)
            self.start(terminal)
            self.pat.app.make_keys()
        self.start(self.install(self.ann, Gajim), self.install(self.cat, Dino))

    def people_arrive(self):
        ann, cat, pat, wes = self.people
        with self.step("The administrator imports a spreadsheet, and people log in"):
            sheet = self.folder / "people.csv"
            sheet.write_text(
                "Username,Name,Groups,Password\n"
                f"ann,{ann.name},Staff,{PASSWORD}\npat,{pat.name},Staff,{PASSWORD}\n"
                f"cat,{cat.name},Class 5a,{PASSWORD}\nwes,{wes.name},Class 5a,\n"
            )
            self.server.run("sheet", "import", sheet, "--apply", self.server.run("sheet", "import", sheet)["code"])
            self.groups = {"staff": {ann, pat}, "class-5a": {cat}}
            self.install_apps()
        if self.is_short:
            return
        with self.step("Wes accepts his invitation"):
            [link] = re.findall(r"https://[^'\"]+", str(self.server.run("invitation", "links")))
            self.start(self.add_device(wes, WebChat(wes.jid, link, PASSWORD)))
            self.groups["class-5a"].add(wes)

    def administrator_befriends(self):
        with self.step("The administrator befriends Ann and Cat"):
            self.server.run("user", "befriend", self.ann.jid, self.cat.jid)
            self.friends.add(frozenset((self.ann, self.cat)))

    def friends_chat(self):
        ann, cat = self.ann, self.cat
        with self.step("Ann and Cat chat"):
            self.say(cat, ann, "Good morning")
            self.say(ann, cat, "See you at nine")
        with self.step("Ann corrects her message"):
            ann.app.correct(cat.jid, "See you at ten")
            self.replace("See you at nine", "See you at ten")

    def pat_chats(self):
        with self.step("Ann and Pat chat"):
            self.say(self.ann, self.pat, "Coffee?")
            self.say(self.pat, self.ann, "Gladly")

    def colleagues_chat(self):
        ann, cat, wes = self.ann, self.cat, self.wes
        with self.step("Ann sends a file"):
            ann.app.send_file(cat.jid, "timetable.txt")
            self.expect(ann, cat, "timetable.txt")
        self.pat_chats()
        with self.step("Cat and Wes chat"):
            self.say(cat, wes, "Homework?")
            self.say(wes, cat, "Page twelve")

    def group_gets_newcomers(self):
        ann, cat, pat, wes = self.people
        choir = self.room("choir")
        with self.step("A group with a room gets Ann as a newcomer"):
            founders = [] if self.is_short else [pat, wes]
            self.server.run(
                "group", "create", self.group("choir"), *(one.jid for one in founders), "--name", "Choir", "--room"
            )
            self.groups["choir"] = set(founders)
            self.admit("choir", *founders)
            if not self.is_short:
                self.pat_reads_bookmarks()
            self.settle()
            self.adds_newcomer("choir", ann)
        if not self.is_short and (count := ann.app.presence_count(wes.jid)) != 1:
            self.fail(f"Gajim has got the presence of a new contact {count} times")
        with self.step("Cat is added while she is away"):
            self.stop(*cat.devices)
            self.adds_newcomer("choir", cat)
            self.start(*cat.devices)
        with self.step("The group chats"):
            self.say(cat, choir, "Hello, choir")
            self.say(ann, choir, "Welcome, Cat")
            if not self.is_short:
                self.say(pat, choir, "We sing on Friday")
                self.say(wes, choir, "I will be late")

    def adds_newcomer(self, id, person):
        self.server.run("group", "add", self.group(id), person.jid)
        self.groups[id].add(person)
        self.admit(id, person)

    def admit(self, id, *people):
        """Expects that people join the room of their group, and are told of it."""
        self.enter(self.room(id), *people)
        text = f"You are now a member of the room “{GROUP_NAMES[id]}” ({self.room(id)})."
        self.announce(text, *people, is_archived=False)

    def cat_creates_a_private_group(self):
        ann, cat, garden = self.ann, self.cat, self.room("garden")
        with self.step("Cat creates a private group in Dino's form"):
            cat.app.join(garden)
            self.enter(garden, cat)
            cat.app.make_private(garden, "Garden")
            # Dino keeps a room's first features until it ends, with any server.
            self.restart_apps(cat)
        with self.step("She invites Ann, who is offline, and writes to her"):
            self.stop(*ann.devices)
            cat.app.invite(garden, ann.jid)
            self.restart_apps(cat)
            self.settle()
            self.enter(garden, ann)
            self.say(cat, garden, "The roses are out")
        with self.step("Ann accepts, reads that, and responds"):
            self.start(*ann.devices)
            ann.app.accept_invitation(garden)
            self.settle()
            self.say(ann, garden, "Lovely")

    def ann_invites_from_gajim(self):
        ann, pat, garden = self.ann, self.pat, self.room("garden")
        with self.step("Ann becomes an admin, and invites Pat"):
            self.server.run("room", "affiliate", garden, ann.jid, "admin")
            ann.app.invite(garden, pat.jid)
            until("the invitation", lambda: pat.app.invitation_count(garden))
        if (count := pat.app.invitation_count(garden)) != 1:
            self.fail(f"Pat has got {count} invitations")

    def ann_retracts(self):
        with self.step("Ann retracts a message"):
            self.say(self.ann, self.wes, "Wrong chat")
            self.ann.app.retract(self.wes.jid, "Wrong chat")
            self.replace("Wrong chat", None)

    def administrator_renames(self):
        for name in ("Wes Young-Müller", self.wes.name):
            with self.step(f"The administrator renames Wes to {name}"):
                self.server.run("profile", "change", self.wes.jid, "--name", name)
                self.wes.name = name

    def friends_join_a_room_on_prosody(self):
        ann, cat = self.ann, self.cat
        with self.step("Ann and Cat meet in a room on Prosody"):
            Prosody(self.folder)
            for person in (cat, ann):
                person.app.join(CLUB)
                self.enter(CLUB, person)
                self.settle()
            self.say(ann, CLUB, "Anybody for chess?", is_encrypted=False)
            self.say(cat, CLUB, "Me", is_encrypted=False)

    def class_moves_up(self):
        cat, wes = self.cat, self.wes
        old, new = self.group("class-5a"), self.group("class-6a")
        with self.step("The classes get rooms"):
            self.server.run("group", "create", new, "--name", "Class 6a", "--room")
            self.server.run("group", "change", old, "--room")
            self.admit("class-5a", cat, wes)
        with self.step("Class 5a moves up"):
            self.server.run("group", "move-all", "--from", old, "--to", new)
            self.groups["class-6a"] = self.groups.pop("class-5a")
            self.leave(self.room("class-5a"), cat, wes)
            self.admit("class-6a", cat, wes)
            self.settle()
            self.say(wes, self.room("class-6a"), "New year")

    def class_is_restricted(self):
        ann, cat, wes = self.ann, self.cat, self.wes
        with self.step("Cat leaves the choir"):
            self.server.run("group", "remove", self.group("choir"), cat.jid)
            self.groups["choir"].remove(cat)
            self.leave(self.room("choir"), cat)
        with self.step("The class is restricted"):
            self.server.run("group", "change", self.group("class-6a"), "--restricted")
            self.restricted = {cat, wes}
            for room in (self.room("garden"), CLUB):
                self.leave(room, cat)
            self.settle()
            self.say(cat, wes, "Only us now")
        with self.step("The restriction is lifted"):
            self.server.run("group", "change", self.group("class-6a"), "--no-restricted")
            self.restricted = set()
            self.settle()
            self.restart_apps(cat)
            for room in (self.room("garden"), CLUB):
                self.enter(room, cat)
            self.settle()
            self.say(cat, ann, "I am back")
        with self.step("Cat returns to the choir"):
            self.adds_newcomer("choir", cat)

    def administrator_announces(self):
        with self.step("The administrator announces two things"):
            for text in ("No sports today.", "The library is open."):
                self.server.run("announce", text)
                self.announce(text, *self.people)

    def accounts_end_and_return(self):
        ann, cat, pat = self.ann, self.cat, self.pat
        with self.step("Ann is disabled"):
            self.server.run("user", "disable", ann.jid)
            self.stop(*ann.devices)
            self.dormant.add(ann)
        with self.step("Ann is enabled, and reads what she has missed"):
            self.say(cat, ann, "Where are you?")
            self.server.run("user", "enable", ann.jid)
            self.dormant.remove(ann)
            self.start(*ann.devices)
        with self.step("Pat is deleted"):
            self.server.run("user", "trash", pat.jid)
            self.stop(pat.devices[0])
            self.dormant.add(pat)
        with self.step("Pat is restored"):
            self.server.run("user", "restore", pat.jid)
            self.dormant.remove(pat)
            self.start(pat.devices[0])
            self.settle()
            self.say(pat, self.room("choir"), "That was close")

    def absent_members_get_notices(self):
        board, people = self.room("board"), (self.ann, self.cat, self.pat, self.wes)
        with self.step("Everybody becomes a member of a room without joining, and it is deleted"):
            self.server.add_user(f"head@{self.server.domain}")
            self.server.run("room", "create", board, "--owner", f"head@{self.server.domain}")
            for person in people:
                self.server.run("room", "affiliate", board, person.jid, "member")
            self.announce(f"You are now a member of the room {board}.", *people, is_archived=False)
            self.server.run("room", "delete", board, "--yes")
            self.announce(f"The room {board} was destroyed, and its messages were deleted.", *people, is_archived=False)

    def server_ends_and_returns(self):
        ann, cat, pat, wes = self.people
        for how, word in ((signal.SIGTERM, "restart"), (signal.SIGKILL, "crash")):
            with self.step(f"The server has a {word}"):
                self.server.restart(how)
                until("the apps' return", lambda: self.server.connected_count() == len(self.running()))
                for device in self.running():
                    until(f"the login of {device}", device.app.is_ready)
                # Profanity forgets its contacts' presence when it resumes a stream.
                self.restart_apps(pat)
                self.settle()
                self.say(cat, ann, f"After the {word}")
                self.say(wes, self.room("choir"), f"The choir after the {word}")
                self.say(ann, CLUB, f"The club after the {word}", is_encrypted=False)
                self.say(pat, ann, f"The staff after the {word}")

    def second_device_catches_up(self):
        """It has published only one bundle, so it lacks a key only if another sender has used that key first."""
        laptop = self.pat.devices[1]
        with self.step("Pat's second device catches up"):
            self.start(laptop)
            with contextlib.suppress(TimeoutError):
                until("the laptop's messages", lambda: laptop.app.lacks_a_prekey() or not self.differences(laptop))
            if laptop.app.lacks_a_prekey():
                print("not applicable: two senders have drawn the same one-time key of Pat's second device")
                self.stop(laptop)

    def play(self):
        self.people_arrive()
        self.administrator_befriends()
        self.friends_chat()
        if not self.is_short:
            self.colleagues_chat()
        self.group_gets_newcomers()
        self.cat_creates_a_private_group()
        if self.is_short:
            return
        self.ann_invites_from_gajim()
        self.ann_retracts()
        self.administrator_renames()
        self.friends_join_a_room_on_prosody()
        self.class_moves_up()
        self.class_is_restricted()
        self.administrator_announces()
        self.absent_members_get_notices()
        self.accounts_end_and_return()
        self.server_ends_and_returns()
        self.second_device_catches_up()


class Control(Story):
    """The steps that need no administrator, for Prosody."""

    def restart_apps(self, *people):
        """Dino saves no bookmark on Prosody unless the account has one already, so people join their rooms again."""
        super().restart_apps(*people)
        for person in people:
            for room in person.devices[0].rooms:
                person.app.join(room)

    def play(self):
        with self.step("People log in"):
            self.groups["all"] = set(self.people)
            for person in self.people:
                self.server.add_user(person.jid)
            self.install_apps()
        self.friends_chat()
        self.pat_chats()
        self.cat_creates_a_private_group()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("form", choices=["short", "server", "cluster", "control"])
    parser.add_argument("--screenshots", type=Path, help="a folder for a picture of each app after each step")
    parser.add_argument("--keep", type=Path, help="a new folder for the logs and databases, which then stay")
    options = parser.parse_args()
    program = Path(os.environ.get("STENTOR_PROGRAM", SYSTEM.path.parents[1] / "ci/stentor")).resolve()
    network.isolate()
    print(", ".join(f"{package} {version(package)}" for package in ("gajim", "dino-im", "profanity", "prosody")))
    with story_folder(options.keep) as folder:
        is_cluster = options.form == "cluster"
        network.make_certificates(folder)
        network.start_dns(folder, network.ADDRESSES if is_cluster else network.ADDRESSES[:1])
        if options.form == "control":
            story = Control(Prosody(folder, NAMES.items()), folder, options.screenshots, is_short=False)
        else:
            chat = SYSTEM.path.parent / "converse/node_modules/converse.js/dist"
            story = Story(
                Stentor(program, folder, chat, is_cluster), folder, options.screenshots, options.form == "short"
            )
        story.play()
    sys.exit(bool(story.failures))


if __name__ == "__main__":
    main()
