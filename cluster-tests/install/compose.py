"""Does what compose.cluster.yaml says, without an engine for containers: each service gets the address, the variables and the
volumes that stand there. The program and PostgreSQL must be installed. Then the member b is killed, as the head of that file
proposes, and the others must take over."""

import os
import pathlib
import shlex
import signal
import subprocess
import sys
import tempfile
import time

import yaml

HERE = pathlib.Path(__file__).resolve().parent
SERVICES = yaml.safe_load((HERE / "compose.cluster.yaml").read_text())["services"]
MEMBERS = ("a", "b", "c")
VOLUMES = pathlib.Path(tempfile.mkdtemp(dir="/run"))
VOLUMES.chmod(0o755)


def run(*command):
    subprocess.run(command, check=True)


def connect(name):
    """Gives the service a network of its own, with the address of the file."""
    address = SERVICES[name]["networks"]["default"]["ipv4_address"]
    run("ip", "netns", "add", name)
    run("ip", "link", "add", f"to-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
    run("ip", "link", "set", f"to-{name}", "master", "bridge", "up")
    run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
    for device in ("lo", "eth0"):
        run("ip", "-n", name, "link", "set", device, "up")
    return address


def inside(name, *command):
    """The command as it runs in the service: as the image's user, with the volumes in their places."""
    service, steps = SERVICES[name], []
    for volume in service["volumes"]:
        source, target = volume.split(":")[:2]
        source = VOLUMES / source
        run("install", "--directory", "--owner=stentor", "--group=stentor", source)
        steps.append(f"mkdir -p {target}; mount --bind {source} {target}")
    variables = [f"{key}={value}" for key, value in service.get("environment", {}).items()]
    steps.append("exec " + shlex.join(["runuser", "-u", "stentor", "--", "env", *variables, *command]))
    own = ["ip", "netns", "exec", name] if name in MEMBERS else ["unshare", "--mount"]
    return [*own, "sh", "-ec", "\n".join(steps)]


def until(name, *command):
    """Repeats a command in a member until it succeeds, for two minutes at most."""
    for _ in range(600):
        result = subprocess.run(inside(name, *command), capture_output=True, text=True, check=False)
        if result.returncode == 0:
            return result.stdout
        time.sleep(0.2)
    sys.exit(f"{name}: {command}: {result.stdout}{result.stderr}")


def start_database():
    programs = next(pathlib.Path("/usr/lib/postgresql").glob("*/bin"))
    address, folder = connect("database"), VOLUMES / "database"
    run("install", "--directory", "--owner=postgres", "--mode=700", folder)
    user = SERVICES["database"]["environment"]["POSTGRES_USER"]
    own = ["runuser", "-u", "postgres", "--"]
    run(*own, programs / "initdb", "--username", user, "--auth=trust", "--no-sync", "--pgdata", folder)
    with open(folder / "pg_hba.conf", "a", encoding="utf-8") as rules:
        rules.write("host all all all trust\n")
    options = f"-c listen_addresses={address} -k /tmp"
    run("ip", "netns", "exec", "database", *own, programs / "pg_ctl", "start", "--wait", "--pgdata", folder, "--options",
        options, "--log", "/tmp/database.log")
    run("ip", "netns", "exec", "database", *own, "createdb", "--host", address, "--username", user, user)


run("ip", "link", "add", "bridge", "type", "bridge")
run("ip", "link", "set", "bridge", "up")
start_database()
run(*inside("shared", *SERVICES["shared"]["entrypoint"], *SERVICES["shared"]["command"]))
running = {}
for member in MEMBERS:
    connect(member)
    running[member] = subprocess.Popen(inside(member, "stentor-container"))
for member in MEMBERS:
    until(member, "stentor", "status")
accounts = [f"user{number}@example.org" for number in range(12)]
for account in accounts:
    subprocess.run(inside("a", "stentor", "user", "create", account, "--password-stdin"), input="secret", text=True, check=True)
located = [until("c", "stentor", "cluster", "locate", account) for account in accounts]
print("".join(located))

killed = subprocess.run(["ip", "netns", "pids", "b"], capture_output=True, text=True, check=True).stdout.split()
for process in killed:
    os.kill(int(process), signal.SIGKILL)
for account in accounts:
    until("a", "stentor", "user", "show", account)
print("the others have taken over the accounts of b")
for member in ("a", "c"):
    run(*inside(member, "stentor", "stop"))
    running[member].wait()
