"""A group's room and its members' names in older apps. cluster-tests/README.md describes the story.

Ann has Pidgin, Bob has Psi+, and Cara has poezio.
"""

import argparse
import os
import sys
from pathlib import Path

import network
from older_apps import OLDER_SYSTEM, Pidgin, Poezio, Psi
from servers import PASSWORD, Stentor
from system import Home, story_folder, until, version

NAMES = {"ann": "Ann Chen", "bob": "Bob Miller", "cara": "Cara Müller"}
ANN, BOB, CARA = (f"{username}@{network.DOMAIN}" for username in NAMES)
STAFF, SALES = (f"{id}@{network.DOMAIN}" for id in ("staff", "sales"))
STAFF_ROOM, SALES_ROOM, LUNCH_ROOM = (f"{id}@rooms.{network.DOMAIN}" for id in ("staff", "sales", "lunch"))
# poezio's SCRAM does not work with TLS 1.3.
SETTINGS = """
[auth]
mechanisms = ["SCRAM-SHA-1", "PLAIN"]
"""


class OlderStory:
    def __init__(self, server, folder, screenshots):
        self.server = server
        self.folder = folder
        self.screenshots = screenshots
        self.failures = 0

    def install(self, kind, jid):
        return kind(Home(self.folder / kind.__name__, self.folder / "ca.pem", OLDER_SYSTEM), jid, PASSWORD)

    def check(self, app, what, ask):
        """Waits for a condition. The story goes on after a failure, so that one run shows all."""
        try:
            until(what, ask)
            print(f"ok: {what}")
        except TimeoutError:
            print(f"FAILED: {what}")
            self.failures += 1
        if self.screenshots:
            app.screenshot(self.screenshots / what.replace(" ", "-"))

    def is_in_room(self, jid, room):
        return f"{jid}/" in str(self.server.run("room", "show", room)["occupants"])

    def wait_for_group(self, group):
        until("the group's update", lambda: not self.server.run("group", "show", group)["pending"])

    def name_on_roster(self, owner, contact):
        entries = self.server.run("contact", "list", owner)
        return next(entry["name"] for entry in entries if entry["jid"] == contact)

    def office_begins(self):
        rows = "".join(f"{username},{PASSWORD},{name},Staff\n" for username, name in NAMES.items())
        self.server.run("user", "bulk", "-", input=f"username,password,name,groups\n{rows}")
        self.server.run("group", "change", STAFF, "--room")
        self.wait_for_group(STAFF)

    def ann_starts_pidgin(self):
        pidgin = self.install(Pidgin, ANN)
        pidgin.start()
        room = f"“Staff” ({STAFF_ROOM})"
        self.check(pidgin, "Pidgin shows the room of a first member", lambda: room in pidgin.chats())

    def bob_starts_psi(self):
        psi = self.install(Psi, BOB)
        psi.start()
        self.check(psi, "Psi+ joins the room", lambda: self.is_in_room(BOB, STAFF_ROOM))

    def cara_keeps_poezio_open(self):
        poezio = self.install(Poezio, CARA)
        poezio.start()
        until("poezio's nickname", lambda: poezio.has_result("http://jabber.org/protocol/nick"))
        self.wait_for_group(STAFF)
        self.check(poezio, "poezio leaves the name on rosters", lambda: self.name_on_roster(ANN, CARA) == NAMES["cara"])

        self.server.run("group", "create", SALES, CARA, "--name", "Sales", "--room")
        self.wait_for_group(SALES)
        poezio.command(f"join {LUNCH_ROOM}")
        until("poezio's new list", lambda: poezio.has_result(f'jid="{LUNCH_ROOM}"'))
        poezio.stop()
        poezio.start()
        self.check(poezio, "poezio joins the new room at its next login", lambda: self.is_in_room(CARA, SALES_ROOM))

    def play(self):
        self.office_begins()
        self.ann_starts_pidgin()
        self.bob_starts_psi()
        self.cara_keeps_poezio_open()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--screenshots", type=Path, help="a folder for a picture of the app after each check")
    parser.add_argument("--keep", type=Path, help="a new folder for the logs, which then stay")
    options = parser.parse_args()
    program = Path(os.environ.get("STENTOR_PROGRAM", OLDER_SYSTEM.path.parents[1] / "ci/stentor")).resolve()
    network.isolate()
    print(", ".join(f"{package} {version(package, OLDER_SYSTEM)}" for package in ("pidgin", "psi-plus", "poezio")))
    with story_folder(options.keep) as folder:
        network.make_certificates(folder)
        network.start_dns(folder, network.ADDRESSES[:1])
        server = Stentor(program, folder, chat=None, is_cluster=False, settings=SETTINGS)
        story = OlderStory(server, folder, options.screenshots)
        story.play()
    sys.exit(bool(story.failures))


if __name__ == "__main__":
    main()
