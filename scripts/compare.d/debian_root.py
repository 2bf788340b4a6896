"""An empty Debian with the newest ejabberd and Prosody that Debian serves. The machine's own packages stay as they are.

It is made once, in target/peers, which needs root. Delete that folder to get newer versions.
"""

import functools
import os
import shutil
import subprocess
import sys
from pathlib import Path

RELEASE = "trixie"
PACKAGES = ["ejabberd", "erlang-p1-pgsql", "prosody", "lua-dbi-postgresql"]
# The package of the machine that makes the system.
TOOL = "mmdebstrap"
# Shows the folder $1 inside the system $0, and runs the other arguments there. The mounts end with the process.
ENTER = """set -e
mount --rbind /dev "$0/dev"; mount --rbind /proc "$0/proc"; mount --rbind /sys "$0/sys"
mount -t tmpfs none "$0/tmp"; mkdir -p "$0$1"; mount --bind "$1" "$0$1"
exec chroot --userspec=nobody:nogroup "$0" env --chdir "$@"
"""


def mirror() -> str:
    """The one from which this machine gets Debian's packages."""
    query = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    if not (found := subprocess.check_output(query, text=True).split()):
        sys.exit("this machine knows no mirror of Debian: it must run Debian, after `apt-get update`")
    return found[0]


@functools.cache
def root() -> Path:
    if os.geteuid() != 0:
        sys.exit(f"only root can make and enter the Debian {RELEASE} in which ejabberd and Prosody run")
    target = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).resolve().parents[2] / "target"))
    system = target.resolve() / "peers" / RELEASE
    if not system.exists():
        draft = system.with_suffix(".draft")
        shutil.rmtree(draft, ignore_errors=True)
        draft.parent.mkdir(parents=True, exist_ok=True)
        subprocess.run([
            TOOL, "--quiet", "--variant=minbase", f"--include={','.join(PACKAGES)}",
            f"--aptopt=APT::Default-Release {RELEASE}-backports", RELEASE, draft,
            *(f"deb {mirror()} {suite} main" for suite in (RELEASE, f"{RELEASE}-backports")),
        ], check=True)
        draft.rename(system)
    return system


def command(folder: Path, words: list[str]) -> list[str]:
    """Runs a program of that system as `nobody`, in `folder`. It keeps the process ID of the command."""
    return ["unshare", "--mount", "sh", "-c", ENTER, str(root()), str(folder), *words]
