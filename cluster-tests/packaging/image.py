"""image.py RUNNER PLACE STORIES: follows docs/container.md with Docker Compose, through Podman's socket.

scripts/test.d/image runs it in a network of its own. The shell command RUNNER starts Podman, which has the
images `old` and `new`. The folders of these names in PLACE have their sources.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from trial import DEADLINE, ROOT, Trial, run, wait_for

RUNNER, PLACE, STORIES = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])
HAS_ROOT = RUNNER != "as_user"
SOCKET = PLACE / ("root" if HAS_ROOT else "home") / "podman.socket"
DOMAIN, PASSWORD = "example.org", "wherefore art thou"
LOCAL = "127.0.0.1:5222"
ADDRESSES = {"192.0.2.10": "192.0.2.10:5222", "2001:db8::10": "[2001:db8::10]:5222"}
PAGE = (ROOT / "docs/container.md").read_text()


def in_bash(command: str) -> list[str]:
    """The program and arguments for a command line, with `docker compose` as conda-forge names it."""
    return ["bash", "-ec", command.replace("docker compose", "docker-compose")]


def shell(command: str, given: str = "", refused: bool = False) -> str:
    return run(*in_bash(command), given=given, refused=refused)


def podman(*arguments: str) -> str:
    return run("podman", f"--url=unix://{SOCKET}", *arguments)


def stentor(arguments: str, given: str = "") -> str:
    return shell(f"docker compose exec server stentor {arguments}", given)


def wait_for_success(command: str) -> None:
    def succeeds() -> bool:
        return subprocess.run(in_bash(command), input=b"", capture_output=True, check=False).returncode == 0

    wait_for(command, succeeds)


def wait_until_healthy(container: str = "clone-server-1") -> None:
    """Runs the container's health check, for which Podman would need systemd's timers."""
    wait_for_success(f"podman --url=unix://{SOCKET} healthcheck run {container}")


def start() -> None:
    shell("docker compose up --detach")
    wait_until_healthy()


def follow(heading: str, replacements: dict[str, str] | None = None) -> None:
    """Runs the first block of commands below a heading of the page."""
    block = PAGE.split(f"# {heading}\n")[1].split("```")[1]
    for old, new in (replacements or {}).items():
        block = block.replace(old, new)
    commands = re.findall(r"(?m)^\$ (.*)", block)
    assert commands, heading
    for command in commands:
        shell(command)
        if command.endswith("up --detach"):
            wait_until_healthy()


def check_out(version: str) -> None:
    """Gives the clone a version's compose files. Its Dockerfile names the finished image, for lack of a network."""
    for file in ["compose.yaml", "compose.cluster.yaml"]:
        shutil.copy(PLACE / version / file, file)
    Path("Dockerfile").write_text(f"FROM containers-storage:localhost/{version}\n")


def remove_all(file: str = "compose.yaml") -> None:
    shell(f"docker compose --file {file} down --volumes")
    podman("rmi", "stentor")


def uncomment(pattern: str) -> None:
    file = Path("compose.yaml")
    file.write_text(re.sub(rf"(?m)^( +)#(?={pattern})", r"\1", file.read_text()))


def services(file: str) -> dict:
    return json.loads(shell(f"docker compose --file {file} config --format=json"))["services"]


def create_accounts() -> None:
    for user in ["alice", "bob"]:
        stentor(f"user create --password-stdin {user}@{DOMAIN}", PASSWORD)
    stentor(f"user befriend alice@{DOMAIN} bob@{DOMAIN}")


def client(user: str, server: str = LOCAL) -> list[str]:
    login = [f"--username={user}@{DOMAIN}", f"--password={PASSWORD}"]
    return ["go-sendxmpp", "--no-tls-verify", f"--jserver={server}", *login]


def alice_sends(text: str) -> None:
    run(*client("alice"), f"bob@{DOMAIN}", given=text)


def bob_receives(trial: Trial, text: str, server: str = LOCAL) -> str:
    """Returns the list of sessions while he is online."""
    log = trial.folder / "bob.log"
    log.unlink(missing_ok=True)
    bob = trial.start("bob", *client("bob", server), "--listen")
    wait_for(text, lambda: text in log.read_text())
    sessions = stentor(f"session list --user bob@{DOMAIN}")
    bob.kill()
    return sessions


def backups() -> list[dict]:
    return json.loads(stentor("--json backups list"))["backups"]


def newest_backup() -> dict[str, str]:
    """The replacement for the page's example of a backup."""
    newest = stentor("backups list").splitlines()[1].split()[-1]
    return {"/var/backups/stentor/stentor-2030-01-31T020000Z": newest}


def cluster_builds_once_and_survives_a_member(trial: Trial) -> None:
    check_out("new")
    assert sum("build" in service for service in services("compose.cluster.yaml").values()) == 1
    up, create, kill = re.findall(r"(?m)^# +(docker compose .*)", Path("compose.cluster.yaml").read_text())
    starting = trial.start("cluster", *in_bash(up))
    # Too many failed health checks would make Compose give up.
    wait_for_success("docker compose --file compose.cluster.yaml exec database pg_isready")
    wait_until_healthy("stentor-cluster-database-1")
    assert starting.wait(DEADLINE) == 0
    for member in "abc":
        wait_until_healthy(f"stentor-cluster-{member}-1")
    shell(f"{create} --password-stdin", PASSWORD)
    shell(kill)
    wait_for_success(shlex.join([*client("juliet", "127.0.0.1:5422"), "--message=compose.yaml", f"juliet@{DOMAIN}"]))
    remove_all("compose.cluster.yaml")


def upgrade_keeps_messages_and_settings(trial: Trial) -> None:
    check_out("old")
    start()
    create_accounts()
    alice_sends("Before the upgrade.")
    files = "docker compose exec server md5sum /var/lib/stentor/stentor.toml /usr/bin/stentor"
    settings, program = shell(files).splitlines()
    check_out("new")
    follow("Upgrade the Docker image")
    assert settings in shell(files)
    assert program not in shell(files)
    bob_receives(trial, "Before the upgrade.")
    stentor("cluster upgrade finish")


def old_container_makes_backups_once_asked() -> None:
    # A container that first started with 0.3.0 has no folder for backups in its settings.
    shell("docker compose exec server sed -i '\\|^folder = ./var/backups/|d' /var/lib/stentor/stentor.toml")
    stentor("reload")
    shell("docker compose exec server find /var/backups/stentor -mindepth 1 -delete")
    shell("docker compose down")
    start()
    assert shell("docker compose exec server ls /var/backups/stentor") == ""
    uncomment("STENTOR__BACKUPS__FOLDER")
    start()
    wait_for("the first backup", backups)
    remove_all()


def new_container_makes_a_backup_and_has_no_console() -> None:
    check_out("new")
    follow("Build with little memory")
    # Without a terminal, nobody can be asked for a password.
    follow("Run in a Docker container", {"user create": f"user create --password-stdin <<<'{PASSWORD}'"})
    assert wait_for("the first backup", backups)[0]["is_scheduled"]
    assert "the console is off" in shell("docker compose exec server stentor console", refused=True)
    create_accounts()


def clients_chat_over_ipv4_and_ipv6(trial: Trial) -> None:
    for address, server in ADDRESSES.items():
        alice_sends(f"To {address}.")
        sessions = bob_receives(trial, f"To {address}.", server)
        # The page says that an engine without root hides the addresses.
        assert (address in sessions) == HAS_ROOT, sessions


def backup_outlives_the_container_and_is_restored(trial: Trial) -> None:
    alice_sends("Before the backup.")
    follow("Backup and restore in Docker")
    follow("Copy the backups to another machine")
    shell("docker compose down")
    start()
    stentor(f"user delete bob@{DOMAIN}")
    follow("Restore a nightly backup", newest_backup())
    bob_receives(trial, "Before the backup.")
    shell("docker compose exec server rm -r /var/lib/stentor/store.old")


def copy_is_restored_on_a_new_machine(trial: Trial) -> None:
    backup = newest_backup()
    remove_all()
    follow("Restore on a new machine", backup)
    bob_receives(trial, "Before the backup.")


def certificate_is_copied_in(trial: Trial) -> None:
    key, chain = trial.folder / "privkey.pem", trial.folder / "fullchain.pem"
    names = f"-subj /CN={DOMAIN} -addext subjectAltName=DNS:{DOMAIN} -addext basicConstraints=CA:FALSE".split()
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", *names, "-keyout", key, "-out", chain)
    follow("Add a trusted SSL certificate to the container", {"$live": str(trial.folder)})
    assert chain.read_text() in run("openssl", "s_client", "-connect", "127.0.0.1:5223", "-servername", DOMAIN)


def offered_lines_open_each_port_of_the_image() -> None:
    uncomment(r"\S")
    # The browser of the tests resolves no names.
    variables = {"STENTOR__WEB__PUBLIC_URL": "https://127.0.0.1:5443"}
    Path("compose.override.yaml").write_text(json.dumps({"services": {"server": {"environment": variables}}}))
    exposed = json.loads(podman("image", "inspect", "localhost/new"))[0]["Config"]["ExposedPorts"]
    assert {f"{port['target']}/tcp" for port in services("compose.yaml")["server"]["ports"]} == set(exposed)
    start()


def people_chat_in_a_browser() -> None:
    run("node", STORIES / "story.mjs", "https://127.0.0.1:5443/chat/", DOMAIN, PASSWORD)


def console_opens_in_a_browser() -> None:
    run("node", STORIES / "console.mjs", stentor("console").split()[0], DOMAIN)


with Trial() as trial:
    run("ip", "link", "set", "lo", "up")
    for address in ADDRESSES:
        run("ip", "address", "add", address, "dev", "lo")
    (trial.folder / "clone").mkdir()
    os.chdir(trial.folder / "clone")
    # Podman has only the classic builder.
    os.environ.update(DOCKER_HOST=f"unix://{SOCKET}", DOCKER_CONFIG=str(trial.folder), DOCKER_BUILDKIT="0")
    trial.start("podman", "bash", "-c", f"cd / && {RUNNER} podman system service --time=0 unix://{SOCKET}")
    wait_for("Podman's socket", SOCKET.exists)
    trial.step(cluster_builds_once_and_survives_a_member, trial)
    trial.step(upgrade_keeps_messages_and_settings, trial)
    trial.step(old_container_makes_backups_once_asked)
    trial.step(new_container_makes_a_backup_and_has_no_console)
    trial.step(clients_chat_over_ipv4_and_ipv6, trial)
    trial.step(backup_outlives_the_container_and_is_restored, trial)
    trial.step(copy_is_restored_on_a_new_machine, trial)
    trial.step(certificate_is_copied_in, trial)
    trial.step(offered_lines_open_each_port_of_the_image)
    trial.step(people_chat_in_a_browser)
    trial.step(console_opens_in_a_browser)
    remove_all()
