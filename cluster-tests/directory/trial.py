"""Stentor with Samba's Active Directory: logins, and then the story in school.py. scripts/test.d/samba starts it."""

import os
import re
import shutil
import sys
import tempfile
import traceback
from pathlib import Path

import school
from harness import (
    DOMAIN,
    PASSWORD,
    STENTOR,
    Client,
    ask,
    check_login,
    configure,
    provision,
    run,
    serving,
    sync,
    tool,
    until,
)


def prepare():
    for name in ["romeo", "nurse", "tybalt", "paris", "mary ann"]:
        tool("user", "add", name, PASSWORD)
    tool("user", "add", "Juliet", PASSWORD, "--given-name=Juliet", "--surname=Capulet of Verona")
    tool("ou", "add", "OU=Chat")
    tool("group", "add", "House Capulet", "--groupou=OU=Chat")
    tool("group", "add", "Servants")
    tool("group", "addmembers", "Servants", "nurse")
    tool("group", "addmembers", "House Capulet", "Juliet,tybalt,Servants")
    # From now on, Servants does not list her.
    tool("user", "setprimarygroup", "nurse", "Servants")
    configure()


def accounts_come_before_the_first_login():
    until(lambda: run(*STENTOR, "ldap", "status", DOMAIN)[0])
    report = ask("ldap", "status", DOMAIN)
    created = [name.split("@")[0] for name in report["created"]["first"]]
    # Samba has accounts of its own. Those of guests and of Kerberos are disabled.
    assert {"juliet", "nurse", "paris", "romeo", "tybalt"} <= set(created), report
    assert not {"guest", "krbtgt", "dc$"} & set(created), report
    assert report["error"] is None, report
    assert "mary ann" in report["problems"]["first"][0], report


def only_the_right_password_logs_in():
    assert "<success" in Client("juliet").answer
    for name, password in [("juliet", "wrong"), ("*", PASSWORD), ("jüliet", PASSWORD), ("dc$", PASSWORD)]:
        assert "not-authorized" in Client(name, password).answer, name
    assert "the password is wrong (result 49" in check_login("juliet", "wrong")


def nested_and_primary_groups_become_contacts():
    assert sync()["groups"]["first"] == ["house-capulet (3)"]
    tybalt = Client("tybalt")
    until(lambda: all(text in tybalt.contacts() for text in ["nurse@", "Juliet Capulet of Verona", "House Capulet"]))


def disabled_and_expired_people_lose_their_sessions():
    clients = [Client("tybalt"), Client("paris")]
    tool("user", "disable", "tybalt")
    tool("user", "setexpiry", "paris", "--days=0")
    until(lambda: "disabled in the directory" in check_login("paris", PASSWORD))
    sync()
    for client in clients:
        client.say("", "no longer admits")
    tool("user", "enable", "tybalt")
    assert "<success" in Client("tybalt").answer


def reset_that_demands_a_new_password_ends_sessions():
    nurse = Client("nurse")
    tool("user", "setpassword", "nurse", f"--newpassword={PASSWORD}-reset", "--must-change-at-next-login")
    sync()
    nurse.say("", "the password was changed")


def reused_name_opens_no_old_account():
    romeo = Client("romeo")
    tool("user", "delete", "romeo")
    tool("user", "add", "romeo", PASSWORD)
    sync()
    romeo.say("", "another person")
    assert "</failure>" in Client("romeo").answer


def results_have_words():
    configure(("preset =", "disabled_filter = ''\npreset ="))
    ask("reload")
    assert "the account has expired (result 49" in check_login("paris", PASSWORD)
    tool("user", "disable", "tybalt")
    assert "the account is disabled (result 49" in check_login("tybalt", PASSWORD)
    configure(("ldaps:", "ldap:"))
    ask("reload")
    assert re.search(r"requires TLS.*result 8", check_login("juliet", PASSWORD))
    assert "internal-server-error" in Client("juliet").answer


def starttls_works():
    configure(("ldaps:", "ldap:"), ("preset =", "starttls = 'always'\npreset ="))
    ask("reload")
    assert "<success" in Client("juliet").answer


STEPS = [
    accounts_come_before_the_first_login,
    only_the_right_password_logs_in,
    nested_and_primary_groups_become_contacts,
    disabled_and_expired_people_lose_their_sessions,
    reset_that_demands_a_new_password_ends_sessions,
    reused_name_opens_no_old_account,
    results_have_words,
    starttls_works,
]


def run_steps(steps):
    """Runs the steps against a new server, and returns the number of failures."""
    shutil.rmtree("data", ignore_errors=True)
    failed = 0
    with serving(5223, *STENTOR, "serve"):
        for step in steps:
            try:
                step()
                print(f"ok: {step.__name__}")
            except (AssertionError, OSError) as error:
                failed += 1
                print(*Path("5223.log").read_text().splitlines()[-10:], sep="\n")
                traceback.print_exc(file=sys.stdout)
                print(f"FAILED: {step.__name__}: {error!r}")
    return failed


def main():
    provision()
    prepare()
    here = Path.cwd()
    options = ["server services=ldap", "interfaces=127.0.0.1", "bind interfaces only=yes", f"pid directory={here}"]
    options += [f"tls keyfile={here}/server.key", f"tls certfile={here}/server.crt", f"tls cafile={here}/ldap-ca.crt"]
    samba = ["samba", "--foreground", "--model=single", "--configfile=ad/etc/smb.conf"]
    with serving(636, *samba, *(f"--option={option}" for option in options)):
        failed = run_steps(STEPS)
        school.prepare()
        failed += run_steps(school.STEPS)
    print(f"{len(STEPS) + len(school.STEPS) - failed} passed, {failed} failed, 0 skipped")
    return failed


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    sys.exit(main() > 0)
