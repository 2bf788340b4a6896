"""Pidgin, Psi+ and poezio, as Debian 12 has them. They know the bookmarks of XEP-0048 at most."""

import re

from desktop import QUIET, Display
from network import ADDRESSES, CLIENT_PORT
from profanity import Terminal
from system import DebianSystem, until

OLDER_SYSTEM = DebianSystem(
    "clients/older",
    ["bookworm"],
    [
        "pidgin",
        "libsasl2-modules",
        "psi-plus",
        "poezio",
        "xvfb",
        "xdotool",
        "x11-apps",
        "netpbm",
        "ca-certificates",
        "fonts-dejavu-core",
    ],
    [],
)
PIDGIN_ACCOUNTS = """<account version="1.0"><account>
<protocol>prpl-jabber</protocol><name>{jid}/pidgin</name><password>{password}</password>
<settings ui="gtk-gaim"><setting name="auto-login" type="bool">1</setting></settings>
</account></account>"""
PIDGIN_SETTINGS = """<pref version="1" name="/"><pref name="purple"><pref name="logging">
<pref name="log_ims" type="bool" value="1"/><pref name="format" type="string" value="txt"/>
</pref></pref></pref>"""
PSI_ACCOUNTS = """<accounts xmlns="http://psi-im.org/options" version="1.4"><accounts><a0>
<id type="QString">own</id><name type="QString">own</name>
<enabled type="bool">true</enabled><auto type="bool">true</auto>
<jid type="QString">{jid}</jid><password type="QString">{password}</password>
<use-host type="bool">true</use-host><host type="QString">{host}</host><port type="int">{port}</port>
<ssl type="QString">yes</ssl><allow-plain type="QString">over encryped</allow-plain>
</a0></accounts><order type="QStringList"><item>own</item></order></accounts>"""
PSI_SETTINGS = """<psi xmlns="http://psi-im.org/options" version="1.4"><options>
<keychain><enabled type="bool">false</enabled></keychain>
<ui><tip><show type="bool">false</show></tip></ui>
<auto-update><check-on-startup type="bool">false</check-on-startup></auto-update>
</options></psi>"""
POEZIO_SETTINGS = """[Poezio]
jid = {jid}
password = {password}
"""


class Pidgin(Display):
    name = "Pidgin"

    def __init__(self, home, jid, password):
        super().__init__(home)
        home.write(".purple/accounts.xml", PIDGIN_ACCOUNTS.format(jid=jid, password=password))
        home.write(".purple/prefs.xml", PIDGIN_SETTINGS)

    def start(self):
        self.home.start("pidgin", "--force-online", **QUIET)

    def chats(self):
        """The text of all chats that it has shown."""
        return "".join(log.read_text() for log in self.home.path.glob(".purple/logs/jabber/*/*/*.txt"))


class Psi(Display):
    name = "Psi+"

    def __init__(self, home, jid, password):
        super().__init__(home)
        # It stores a password in hexadecimal, combined with the address.
        password = "".join(f"{ord(letter) ^ ord(jid[at % len(jid)]):04x}" for at, letter in enumerate(password))
        accounts = PSI_ACCOUNTS.format(jid=jid, password=password, host=ADDRESSES[0], port=CLIENT_PORT)
        home.write(".config/psi+/profiles/default/accounts.xml", accounts)
        home.write(".config/psi+/profiles/default/options.xml", PSI_SETTINGS)

    def start(self):
        self.home.start("psi-plus", **QUIET)


class Poezio:
    name = "poezio"

    def __init__(self, home, jid, password):
        self.home = home
        home.write(".config/poezio/poezio.cfg", POEZIO_SETTINGS.format(jid=jid, password=password))

    def start(self):
        self.log = self.home.write("poezio.log", "")
        self.terminal = Terminal(self.home, ["poezio", "--debug", self.log])
        until("poezio's bookmarks", lambda: self.has_result("storage:bookmarks"))

    def stop(self):
        self.command("quit")
        until("the end of poezio", self.terminal.is_closed)
        self.terminal.close()

    def command(self, line):
        """Types a command in three parts, since it takes keys that arrive together for pasted text."""
        for keys in ("/", line):
            self.terminal.tmux("send-keys", "-l", "--", keys)
            until("poezio's input line", lambda keys=keys: self.terminal.screen().rstrip().endswith(keys))
        self.terminal.tmux("send-keys", "Enter")

    def has_result(self, text):
        """True if the server has responded to a request with this text."""
        log = self.log.read_text(errors="replace")
        ids = re.findall(rf'SEND: <iq [^>]*id="([^"]+)".*{re.escape(text)}', log)
        return any(re.search(rf'RECV: <iq [^>]*id="{id}"', log) for id in ids)

    def screenshot(self, path):
        path.with_suffix(".txt").write_text(re.sub(r"\n\s*\n", "\n", self.terminal.screen()))


if __name__ == "__main__":
    print(f"Pidgin, Psi+ and poezio are in {OLDER_SYSTEM.root}")
