//! Debian's OpenLDAP, on free ports of loopback.

use std::fs::{self, File, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use stentor_testkit::certificates::TestCa;
use stentor_testkit::process::{ChildProcess, child_command, free_address, run, run_with_input};
use stentor_testkit::tools::require;
use tempfile::TempDir;

use super::{PASSWORD, TIMEOUT};

/// It accepts a name with an empty password, as some real servers do. Only `cn=unlimited` may list more than 500. Like a
/// hardened Active Directory, it hides `userAccountControl` from the members of `cn=hardened`.
const SETTINGS: &str = "\
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
include /etc/ldap/schema/inetorgperson.schema
attributetype ( 1.3.6.1.4.1.32473.1.1 NAME 'userAccountControl' EQUALITY integerMatch \
    SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 SINGLE-VALUE )
objectclass ( 1.3.6.1.4.1.32473.2.1 NAME 'user' AUXILIARY MUST userAccountControl )
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload ppolicy
TLSCertificateFile server.crt
TLSCertificateKeyFile server.key
allow bind_anon_dn
database mdb
suffix dc=test
rootdn cn=admin,dc=test
rootpw admin
directory .
dbnosync
limits dn.exact=cn=unlimited,dc=test size.prtotal=unlimited
access to attrs=userPassword by anonymous auth
access to attrs=userAccountControl by group=cn=hardened,dc=test none by * read
access to * by * read
overlay ppolicy
ppolicy_default cn=policy,dc=test
";

pub(super) struct Slapd {
    pub(super) plain: SocketAddr,
    pub(super) secure: SocketAddr,
    process: Option<ChildProcess>,
    folder: TempDir,
}

impl Slapd {
    /// A directory with these entries below `ou=people` and `ou=groups`.
    pub(super) fn start(more_settings: &str, entries: &str) -> Self {
        require("slapd").unwrap();
        require("ldapmodify").unwrap();
        let [plain, secure] = [(); 2].map(|()| free_address().unwrap());
        let mut slapd = Self { plain, secure, process: None, folder: TempDir::new().unwrap() };
        let (ca_cert, certificate, key) = certificates();
        let mut all = "dn: dc=test\nobjectClass: domain\ndc: test\n\n".to_owned();
        for unit in ["people", "groups"] {
            all += &format!("dn: ou={unit},dc=test\nobjectClass: organizationalUnit\nou: {unit}\n\n");
        }
        // Without this policy, a locked person could still bind.
        all += "dn: cn=policy,dc=test\nobjectClass: device\nobjectClass: pwdPolicy\ncn: policy\n\
                pwdAttribute: 2.5.4.35\npwdLockout: TRUE\n\n";
        for name in ["limited", "unlimited"] {
            all += &format!(
                "dn: cn={name},dc=test\nobjectClass: person\ncn: {name}\nsn: x\nuserPassword: searcher\n\n"
            );
        }
        for (name, text) in [
            ("slapd.conf", format!("{more_settings}{SETTINGS}")),
            ("entries.ldif", all + entries),
            ("authority.crt", ca_cert),
            ("server.crt", certificate),
            ("server.key", key),
            ("password", "searcher\n".to_owned()),
        ] {
            fs::write(slapd.file(name), text).unwrap();
            fs::set_permissions(slapd.file(name), Permissions::from_mode(0o600)).unwrap();
        }
        let mut slapadd = Command::new("/usr/sbin/slapadd");
        run(slapadd.args(["-q", "-f", "slapd.conf", "-l", "entries.ldif"]).current_dir(&slapd.folder))
            .unwrap();
        slapd.run();
        slapd
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn run(&mut self) {
        let urls = format!("ldap://{} ldaps://{}", self.plain, self.secure);
        let mut command = child_command("/usr/sbin/slapd");
        command.args(["-d", "0", "-f", "slapd.conf", "-h", &urls]).current_dir(&self.folder);
        let mut process =
            ChildProcess::spawn(command.stderr(File::create(self.file("log")).unwrap())).unwrap();
        for address in [self.plain, self.secure] {
            process.wait_listening(address, TIMEOUT).unwrap();
        }
        self.process = Some(process);
    }

    pub(super) fn stop(&mut self) {
        self.process = None;
    }

    /// Sends a signal to slapd. After `STOP`, the system still accepts its connections, but nothing responds.
    pub(super) fn signal(&self, signal: &str) {
        let id = self.process.as_ref().unwrap().id().to_string();
        run(Command::new("kill").args(["-s", signal, &id])).unwrap();
    }

    /// Applies LDIF. An entry without `changetype` is added.
    pub(super) fn change(&self, ldif: &str) {
        let mut command = Command::new("ldapmodify");
        command.args([
            "-a",
            "-x",
            "-D",
            "cn=admin,dc=test",
            "-w",
            "admin",
            "-H",
            &format!("ldap://{}", self.plain),
        ]);
        run_with_input(command.stdin(Stdio::piped()), ldif).unwrap();
    }
}

/// Creates a CA. Returns its certificate, a server certificate for 127.0.0.1, and the server's key.
fn certificates() -> (String, String, String) {
    let ca = TestCa::generate("Authority of one directory");
    let (certificate, key) = ca.issue_server(&["127.0.0.1"]);
    (ca.pem().to_owned(), certificate, key)
}

/// The DN has spaces, and does not begin with the login name.
pub(super) fn dn(name: &str) -> String {
    format!("cn=Dear {name},ou=people,dc=test")
}

pub(super) fn user_entry(name: &str) -> String {
    user_entry_with(name, "")
}

pub(super) fn user_entry_with(name: &str, more: &str) -> String {
    let dn = dn(name);
    format!(
        "dn: {dn}\nobjectClass: inetOrgPerson\n{more}cn: Dear {name}\nsn: x\nuid: {name}\nuserPassword: {PASSWORD}\n\n"
    )
}

pub(super) fn group(dn: &str, members: &[&str]) -> String {
    let members: String = members.iter().map(|member| format!("member: {member}\n")).collect();
    let name = &dn["cn=".len()..dn.find(',').unwrap()];
    format!("dn: {dn}\nobjectClass: groupOfNames\ncn: {name}\n{members}\n")
}

/// Gives a group exactly the people with these names.
pub(super) fn set_members(group: &str, names: &[&str]) -> String {
    let members: String = names.iter().map(|name| format!("member: {}\n", dn(name))).collect();
    format!("dn: {group}\nchangetype: modify\nreplace: member\n{members}\n")
}

/// Moves an entry below another one. It keeps its id.
pub(super) fn move_below(dn: &str, parent: &str) -> String {
    let name = &dn[..dn.find(',').unwrap()];
    format!("dn: {dn}\nchangetype: modrdn\nnewrdn: {name}\ndeleteoldrdn: 1\nnewsuperior: {parent}\n\n")
}

pub(super) fn delete(dn: &str) -> String {
    format!("dn: {dn}\nchangetype: delete\n\n")
}

/// Locks or unlocks a person, as an administrator of OpenLDAP does.
pub(super) fn lock(name: &str, is_locked: bool) -> String {
    let value = if is_locked { "pwdAccountLockedTime: 000001010000Z\n" } else { "" };
    format!("dn: {}\nchangetype: modify\nreplace: pwdAccountLockedTime\n{value}\n", dn(name))
}
