"""An administrator manages an account by the commands of XEP-0133, and by one that is derived from an operation:
HOST PORT DOMAIN CA_FILE. The account `admin` has the role administer, and its name as its password.
"""

import asyncio
import logging
import sys

import slixmpp

DEADLINE = 20
ADMIN = "http://jabber.org/protocol/admin#"
HOST, PORT, DOMAIN, CA_FILE = sys.argv[1:]
GUEST = f"guest@{DOMAIN}"


class Client(slixmpp.ClientXMPP):
    def __init__(self, name, password):
        super().__init__(f"{name}@{DOMAIN}/desk", password)
        self.ca_certs = CA_FILE
        self.register_plugin("xep_0133")

    async def log_in(self):
        """Returns the client, or None if its login is refused."""
        outcome = asyncio.get_running_loop().create_future()
        for event, result in [("session_start", self), ("failed_all_auth", None)]:
            self.add_event_handler(event, lambda _, result=result: outcome.done() or outcome.set_result(result))
        self.connect(HOST, int(PORT))
        return await asyncio.wait_for(outcome, DEADLINE)

    async def run(self, node, values):
        """Fills in the command's own form. Returns the last answer, or the condition of the error."""
        over = asyncio.get_running_loop().create_future()

        def answered(iq, session):
            if iq["command"]["status"] != "executing":
                over.set_result(iq["command"])
                return
            form = iq["command"]["form"]
            assert set(values) <= set(form.get_fields()), form
            form.reply()
            form.set_values(values)
            session["payload"] = form
            self.plugin["xep_0050"].complete_command(session)

        def refused(iq, _session):
            over.set_result(iq["error"]["condition"])

        self.plugin["xep_0050"].start_command(DOMAIN, node, {"next": answered, "error": refused})
        return await asyncio.wait_for(over, DEADLINE)

    async def do(self, node, values):
        answer = await self.run(node, values)
        assert not isinstance(answer, str), f"{node}: {answer}"
        assert answer["status"] == "completed", answer
        return answer["form"].get_values()

    async def menu(self):
        items = await self.plugin["xep_0050"].get_commands(DOMAIN)
        return {node for _, node, _ in items["disco_items"]["items"]}


async def ends(client, command):
    ended = client.disconnected
    await command
    await asyncio.wait_for(ended, DEADLINE)


async def main():
    admin = await Client("admin", "admin").log_in()
    assert {ADMIN + "add-user", "urn:stentor:operation#room.create"} <= await admin.menu()
    account = {"accountjid": GUEST, "password": "first", "password-verify": "first"}
    assert await admin.run(ADMIN + "add-user", {**account, "password-verify": "other"}) == "not-acceptable"
    await admin.do(ADMIN + "add-user", account)
    assert await admin.run(ADMIN + "add-user", account) == "conflict"

    guest = await Client("guest", "first").log_in()
    assert not any(node.startswith(ADMIN) for node in await guest.menu())
    assert await guest.run(ADMIN + "add-user", account) == "forbidden"
    lists = [("get-registered-users-list", "registereduserjids"), ("get-online-users-list", "onlineuserjids")]
    for node, field in lists:
        listed = await admin.do(ADMIN + node, {"max_items": "25"})
        assert [str(jid) for jid in listed[field]] == [f"admin@{DOMAIN}", GUEST], listed
    statistics = await admin.do(ADMIN + "user-stats", {"accountjid": GUEST})
    assert statistics["rostersize"] == "0", statistics
    assert f"{GUEST}/desk" in statistics["onlineresources"], statistics
    await ends(guest, admin.do(ADMIN + "end-user-session", {"accountjids": [GUEST]}))

    await admin.do(ADMIN + "change-user-password", {"accountjid": GUEST, "password": "second"})
    await ends(await Client("guest", "second").log_in(), admin.do(ADMIN + "disable-user", {"accountjids": [GUEST]}))
    assert await Client("guest", "second").log_in() is None
    await admin.do(ADMIN + "reenable-user", {"accountjids": [GUEST]})
    await ends(await Client("guest", "second").log_in(), admin.do(ADMIN + "delete-user", {"accountjids": [GUEST]}))
    assert await admin.run(ADMIN + "user-stats", {"accountjid": GUEST}) == "item-not-found"

    audit = await admin.do("urn:stentor:operation#audit", {"limit": "1"})
    assert audit["result"][1].split()[1:] == [f"admin@{DOMAIN}", "user.remove", GUEST, "done"], audit
    await admin.disconnect()


logging.basicConfig(level=logging.DEBUG, stream=sys.stderr)
asyncio.run(main())
