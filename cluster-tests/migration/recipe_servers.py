"""The servers for the manual's recipe: an ejabberd that `ejabberdctl` reaches, and the commands of its machine."""

import re
import secrets
import shlex
import subprocess
import sys
import urllib.parse

from servers import ROOT, Ejabberd, free_port

sys.path.append(str(ROOT / "scripts/compare.d"))
from debian_root import PEERS  # noqa: E402

# Those of Debian's configuration that decide where a message or a photo is, and that `Ejabberd` lacks.
MODULES = """\
  mod_avatar: {}
  mod_muc_admin: {}
  mod_push_keepalive: {}
  mod_stream_mgmt: {resend_on_timeout: if_offline}
  mod_vcard_xupdate: {}
"""


class DebianEjabberd(Ejabberd):
    """The machine's ejabberd with Mnesia. As in Debian's configuration, it has no archive."""

    archive = ""
    # Between the entries of a list in an argument of `ejabberdctl`.
    separator = "\\n"

    def __init__(self, folder, database=None):
        super().__init__(folder, database, is_new=True)
        (folder / "upload").mkdir()
        # One node needs no epmd.
        self.distribution = ["-setcookie", secrets.token_hex(), "-start_epmd", "false",
                             "-erl_epmd_port", str(free_port())]
        settings = folder / "ejabberd.yml"
        text = settings.read_text().replace("  mod_mam: {default: always}\n", self.archive + MODULES)
        console = 'api_permissions:\n  console: {from: [ejabberd_ctl], who: all, what: "*"}\n'
        settings.write_text(text.replace("api_permissions:\n", console))

    def in_system(self, command):
        return command

    def command(self):
        return self.in_system([*super().command(), "-sname", "trial@localhost", *self.distribution,
                               "-kernel", "inet_dist_use_interface", "{127,0,0,1}"])

    def control_command(self):
        """What the script `ejabberdctl` runs, without its arguments."""
        variables = [f"{name}={value}" for name, value in {**self.environment(), "HOME": self.folder}.items()]
        return self.in_system(["env", *variables, "/usr/bin/erl", "-sname", "control@localhost", "-hidden", "-noinput",
                               "-dist_listen", "false", *self.distribution, "-s", "ejabberd_ctl",
                               "-extra", "trial@localhost"])

    def call_control(self, *arguments):
        done = subprocess.run([*self.control_command(), *arguments], capture_output=True, text=True)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"


class NewestEjabberd(DebianEjabberd):
    """The newest ejabberd that Debian serves, with PostgreSQL, the newer schema and a compressed archive."""

    archive = "  mod_mam: {default: always, compress_xml: true}\n"
    separator = ","
    # Its command gives up root itself.
    is_unprivileged = False

    def __init__(self, folder, create):
        super().__init__(folder, create(PEERS.root / "usr/share/ejabberd/sql/pg.new.sql"))
        subprocess.run(["chown", "--recursive", "nobody:nogroup", folder], check=True)

    def in_system(self, command):
        return PEERS.command(self.folder, command)

    def environment(self):
        libraries = next(PEERS.root.glob("usr/lib/*/ejabberd-*")).parent.relative_to(PEERS.root)
        return {**super().environment(), "ERL_LIBS": f"/{libraries}"}


class Operator:
    """Runs the commands of the manual's steps as they are printed. Only paths and the database are the trial's.

    The trial has no firewall and no systemd. Its clients do not reconnect, and `systemctl` stops ejabberd itself.
    """

    def __init__(self, old, new):
        section = (ROOT / "docs/migrate.md").read_text().split("## Move from ejabberd\n")[1].split("\n## ")[0]
        steps = re.split(r"\n\d\. ", section)[1:]
        sources, *self.steps = [re.findall(r"```sh\n(.*?)```", step, re.S) for step in steps]
        source = sources[bool(old.database)].replace("/var/lib/ejabberd", str(old.folder))
        if old.database:
            url = urllib.parse.urlsplit(old.database)
            source = source.replace("the password", url.password or "")
            source = source.replace("ejabberd@localhost/ejabberd", f"{url.username}@localhost:{url.port}{url.path}")
        # The commands of a pipeline run at the same time, so each node needs a name of its own.
        control = shlex.join(map(str, old.control_command())).replace("control@", "control${BASHPID}@")
        self.preamble = f"""
            set -e -o pipefail
            sudo() {{ [[ $1 != --preserve-env=* ]] || shift; "$@"; }}
            ufw() {{ true; }}
            stentor() {{ {shlex.join(map(str, new.program))} "$@"; }}
            ejabberdctl() {{ {control} "$@"; }}
            systemctl() {{
                kill {old.process.pid}
                until grep -q zombie /proc/{old.process.pid}/status; do sleep 0.1; done
            }}
            {source}"""

    def run(self, step, block=0):
        """What a block of commands prints. Step 1 only defines the source."""
        script = self.preamble + self.steps[step - 2][block]
        done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, f"step {step}: {done.stdout}{done.stderr}"
        return done.stdout
