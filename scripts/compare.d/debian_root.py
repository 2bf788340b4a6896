"""Empty Debian systems with newer programs than the machine's. The machine's own packages stay as they are.

Each is made once, below target/, which needs root. Delete its folder to get newer versions.
"""

import dataclasses
import functools
import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

# The package of the machine that makes a system.
TOOL = "mmdebstrap"
# Shows the folder $1 inside the system $0, and each following file in place of the one after it. Then runs the
# arguments after `--` in that folder. The mounts end with the process.
ENTER = """set -e
folder=$1; shift
mount --rbind /dev "$0/dev"; mount --rbind /proc "$0/proc"; mount --rbind /sys "$0/sys"
mount -t tmpfs none "$0/tmp"; mkdir -p "$0$folder"; mount --bind "$folder" "$0$folder"
while [ "$1" != -- ]; do mount --bind "$1" "$0$2"; shift 2; done
exec chroot --userspec=nobody:nogroup "$0" env --chdir "$folder" "$@"
"""


def mirror() -> str:
    """The one from which this machine gets Debian's packages."""
    query = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    if not (found := subprocess.check_output(query, text=True).split()):
        sys.exit("this machine knows no mirror of Debian: it must run Debian, after `apt-get update`")
    return found[0]


@dataclasses.dataclass
class DebianSystem:
    # Its folder below target/.
    folder: str
    # The release, and then further suites.
    suites: list[str]
    packages: list[str]
    apt_options: list[str]

    @property
    def path(self) -> Path:
        target = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).resolve().parents[2] / "target"))
        return target.resolve() / self.folder

    def is_installed(self) -> bool:
        installed = self.path / "installed"
        return installed.exists() and installed.read_text().split() == self.packages

    @functools.cached_property
    def root(self) -> Path:
        """Its folder. It is made if it is missing, or if it was made with other packages."""
        if os.geteuid() != 0:
            sys.exit(f"only root can make and enter the Debian {self.suites[0]} in target/{self.folder}")
        if not self.is_installed():
            draft = self.path.with_suffix(".draft")
            for old in (draft, self.path):
                shutil.rmtree(old, ignore_errors=True)
            draft.parent.mkdir(parents=True, exist_ok=True)
            subprocess.run([
                TOOL, "--quiet", "--variant=minbase", f"--include={','.join(self.packages)}",
                "--dpkgopt=force-unsafe-io", *(f"--aptopt={option}" for option in self.apt_options),
                self.suites[0], draft, *(f"deb {mirror()} {suite} main" for suite in self.suites),
            ], check=True)
            (draft / "installed").write_text("\n".join(self.packages))
            draft.rename(self.path)
        # Erlang's nodes find each other by this name.
        if not (hosts := self.path / "etc/hosts").exists():
            hosts.write_text("127.0.0.1 localhost\n")
        return self.path

    def command(self, folder: Path, words: list[str], files: Mapping[str, Path] | None = None) -> list[str]:
        """Runs a program of this system as `nobody`, in `folder`. It keeps the process ID of the command.

        `files` has paths of the system, each with the file of the machine that the program sees there.
        """
        mounts = [str(path) for inside, outside in (files or {}).items() for path in (outside, inside)]
        return ["unshare", "--mount", "sh", "-c", ENTER, str(self.root), str(folder), *mounts, "--", *words]


# The newest ejabberd and Prosody that a release of Debian serves.
PEERS = DebianSystem(
    "peers/trixie",
    ["trixie", "trixie-backports"],
    ["ejabberd", "erlang-p1-pgsql", "prosody", "lua-dbi-postgresql"],
    ["APT::Default-Release trixie-backports"],
)
