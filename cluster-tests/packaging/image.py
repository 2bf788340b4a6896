"""image.py ENGINE PLACE STORIES: follows docs/container.md with Docker Compose, on an engine that it starts.

scripts/test.d/image runs it in a network of its own. ENGINE is docker, podman or rootless-podman. Podman has the images
`old` and `new`, and Docker loads them from PLACE/images.tar. The folders of these names in PLACE have their sources.
"""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from trial import DEADLINE, ROOT, Trial, run, wait_for

ENGINE, PLACE, STORIES = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])
IS_DOCKER, HAS_ROOT = ENGINE == "docker", ENGINE != "rootless-podman"
SOCKET = PLACE / ("root" if HAS_ROOT else "home") / f"{ENGINE}.socket"
CLIENT = ["docker", f"--host=unix://{SOCKET}"] if IS_DOCKER else ["podman", f"--url=unix://{SOCKET}"]
DOMAIN, PASSWORD = "example.org", "wherefore art thou"
LOCAL = "127.0.0.1:5222"
ADDRESSES = {"192.0.2.10": "192.0.2.10:5222", "2001:db8::10": "[2001:db8::10]:5222"}
PAGE = (ROOT / "docs/container.md").read_text()


def in_bash(command: str) -> list[str]:
    """The program and arguments for a command line, with `docker compose` as conda-forge names it."""
    return ["bash", "-ec", command.replace("docker compose", "docker-compose")]


def shell(command: str, given: str = "", refused: bool = False) -> str:
    return run(*in_bash(command), given=given, refused=refused)


def engine(*arguments: str) -> str:
    return run(*CLIENT, *arguments)


def stentor(arguments: str, given: str = "") -> str:
    return shell(f"docker compose exec server stentor {arguments}", given)


def wait_for_success(command: str) -> None:
    def succeeds() -> bool:
        return subprocess.run(in_bash(command), input=b"", capture_output=True, check=False).returncode == 0

    wait_for(command, succeeds)


def start_podman(trial: Trial) -> None:
    runner = "command" if HAS_ROOT else "as_user"
    trial.start("podman", "bash", "-c", f"cd / && {runner} podman system service --time=0 unix://{SOCKET}")
    wait_for("Podman's socket", SOCKET.exists)


def remove_cgroups(name: str) -> None:
    run("find", "/sys/fs/cgroup", "-depth", "-type", "d", "-path", f"*/{name}*", "-delete")


def start_docker(trial: Trial) -> None:
    """Starts Docker with its own folders and socket, and a registry from which `build --pull` gets the base image."""
    cgroup = f"{trial.folder.name}-containers"
    settings = {
        "hosts": [f"unix://{SOCKET}"],
        "data-root": str(PLACE / "docker"),
        # With a relative path, the containers stay below the trial's cgroups, and within their limits.
        "cgroup-parent": cgroup,
        "exec-opts": ["native.cgroupdriver=cgroupfs"],
    }
    [advice] = re.findall(r"until you set (.*) in `/etc/docker/daemon.json`", PAGE)
    for setting in re.findall(r"`(.*?)`", advice):
        settings |= json.loads(f"{{{setting}}}")
    (trial.folder / "daemon.json").write_text(json.dumps(settings))
    trial.callback(remove_cgroups, cgroup)
    # SIGTERM lets it stop its containers, and unmount their files.
    trial.start("dockerd", "dockerd", f"--config-file={trial.folder}/daemon.json", ending=signal.SIGTERM)
    registry = {"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": "127.0.0.1:80"}}
    (trial.folder / "registry.yml").write_text(json.dumps(registry))
    trial.start("registry", "docker-registry", "serve", trial.folder / "registry.yml")
    wait_for_success(shlex.join([*CLIENT, "info"]))
    print("Docker", engine("version", "--format={{.Server.Version}}").strip(), flush=True)
    engine("load", "--quiet", f"--input={PLACE}/images.tar")
    wait_for_success(shlex.join([*CLIENT, "push", "localhost/new"]))


def wait_until_healthy(container: str = "clone-server-1") -> None:
    """Runs the container's health check. Podman would need systemd's timers for that, and Docker half a minute."""
    if IS_DOCKER:
        _, *check = json.loads(engine("inspect", container))[0]["Config"]["Healthcheck"]["Test"]
        wait_for_success(shlex.join([*CLIENT, "exec", container, *check]))
    else:
        wait_for_success(shlex.join([*CLIENT, "healthcheck", "run", container]))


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
    transport = "" if IS_DOCKER else "containers-storage:"
    Path("Dockerfile").write_text(f"FROM {transport}localhost/{version}\n")


def remove_all(file: str = "compose.yaml") -> None:
    shell(f"docker compose --file {file} down --volumes")
    engine("rmi", "stentor")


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


def old_container_makes_backups() -> None:
    # A container that first started with 0.3.0 has no folder for backups in its settings.
    shell("docker compose exec server sed -i '\\|^folder = ./var/backups/|d' /var/lib/stentor/stentor.toml")
    shell("docker compose exec server find /var/backups/stentor -mindepth 1 -delete")
    shell("docker compose down")
    start()
    assert wait_for("the first backup", backups)[0]["path"].startswith("/var/backups/stentor/")
    remove_all()


def image_is_built_once_and_never_pulled() -> None:
    check_out("new")
    first = shell("docker compose create 2>&1")
    assert "Building" in first and "Pulling" not in first, first
    second = shell("docker compose create 2>&1")
    assert "Building" not in second, second
    remove_all()


def new_container_makes_a_backup_and_has_no_console() -> None:
    check_out("new")
    follow("Build with little memory")
    # Without a terminal, nobody can be asked for a password.
    follow("Run in a Docker container", {"user create": f"user create --password-stdin <<<'{PASSWORD}'"})
    assert wait_for("the first backup", backups)[0]["is_scheduled"]
    assert "the console is off" in shell("docker compose exec server stentor console", refused=True)
    create_accounts()


def compose_shows_a_healthy_container() -> None:
    wait_for("a passed health check", lambda: "(healthy)" in shell("docker compose ps"))


def log_keeps_its_end_within_the_limit_of_the_page() -> None:
    [limit] = re.findall(r"the last (\d+) MB", PAGE)
    flood = f"yes $(printf %01000d 0) | head -c {int(limit) + 20}M; echo; echo the end"
    shell(f"docker compose run --detach --name flood --entrypoint sh server -c {shlex.quote(flood)}")
    assert engine("wait", "flood").strip() == "0"
    log = engine("logs", "flood")
    assert len(log) <= int(limit) * 2**20, len(log)
    assert log.splitlines()[-1] == "the end", log[-100:]
    engine("rm", "flood")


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
    exposed = json.loads(engine("image", "inspect", "localhost/new"))[0]["Config"]["ExposedPorts"]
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
    # Podman has only the classic builder, and BuildKit would need the plugin buildx.
    os.environ.update(DOCKER_HOST=f"unix://{SOCKET}", DOCKER_CONFIG=str(trial.folder), DOCKER_BUILDKIT="0")
    if IS_DOCKER:
        start_docker(trial)
    else:
        start_podman(trial)
    trial.step(cluster_builds_once_and_survives_a_member, trial)
    trial.step(upgrade_keeps_messages_and_settings, trial)
    trial.step(old_container_makes_backups)
    trial.step(image_is_built_once_and_never_pulled)
    trial.step(new_container_makes_a_backup_and_has_no_console)
    trial.step(log_keeps_its_end_within_the_limit_of_the_page)
    if IS_DOCKER:
        trial.step(compose_shows_a_healthy_container)
    trial.step(clients_chat_over_ipv4_and_ipv6, trial)
    trial.step(backup_outlives_the_container_and_is_restored, trial)
    trial.step(copy_is_restored_on_a_new_machine, trial)
    trial.step(certificate_is_copied_in, trial)
    trial.step(offered_lines_open_each_port_of_the_image)
    trial.step(people_chat_in_a_browser)
    trial.step(console_opens_in_a_browser)
    remove_all()
