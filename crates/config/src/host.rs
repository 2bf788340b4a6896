//! `[[host]]`: a domain that is served.

use std::path::PathBuf;

use stentor_entities::RoomCreators;
use stentor_logins::LoginSettings;

use super::auth::{AuthConfig, MECHANISMS, Mechanism};
use super::rule::{ContactUri, DomainName, File, Flag, Integer, OneOf, Optional, OtherHost, Several};
use super::setting::{
    At, Change, Component, Diff, Listed, Reader, Reload, Rule, Section, Setting, Shown, join, live, restart,
};
use super::tree::{Node, Value};
use super::upload::UploadConfig;
use crate::limits::{CRLS_MAX, HOSTS_MAX};

/// The people who may create an account over XMPP (XEP-0077).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Registration {
    /// Nobody; accounts are made with `stentor user create`.
    Off,
    /// People with an invitation (XEP-0445).
    #[default]
    Invited,
    /// Everybody, at the rate that `limits` gives.
    Open,
}

/// A domain that is served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostConfig {
    /// The domain, prepared (RFC 7622 3.2).
    pub domain: String,
    /// PEM file of the certificate chain, the host's own first. Its content is read again at each reload. The default
    /// is `certificates/DOMAIN.crt`, and `certificates/DOMAIN.key` for the key.
    pub certificate: PathBuf,
    /// PEM file of the certificate's private key.
    pub key: PathBuf,
    /// True if the server orders and renews the certificate.
    pub acme: bool,
    /// PEM file of the authorities that sign clients' certificates (SASL EXTERNAL).
    pub client_authorities: Option<PathBuf>,
    /// PEM files of the revocation lists of these authorities. They are read again at each reload.
    pub client_crls: Vec<PathBuf>,
    /// True if a client's certificate without an XMPP address names an account by its common name.
    pub client_common_names: bool,
    /// True if a message is on disk before it is acknowledged. If not, messages are only in memory, as in other
    /// servers.
    pub keep: bool,
    /// True if clients can read old messages (XEP-0313). Messages that are only in memory are never archived.
    pub archive: bool,
    /// Days for which archived messages are kept. Zero means forever.
    pub archive_days: u64,
    /// The people who may create an account.
    pub registration: Registration,
    /// True if people whom a user invites can create an account (XEP-0401).
    pub users_invite: bool,
    /// True if clients may log in without an account (XEP-0175).
    pub anonymous: bool,
    /// True if an account name is refused if it looks like an existing one.
    pub refuse_lookalikes: bool,
    /// Days for which the name of a removed account stays reserved.
    pub removed_name_days: u64,
    /// The login mechanisms, the preferred ones first. If it is empty, those of `[auth]` are offered.
    pub mechanisms: Vec<Mechanism>,
    /// The provider that checks logins, if there is one.
    pub login: LoginSettings,
    /// Where clients are redirected: `host`, or `host:port` (RFC 6120 4.9.3.19).
    pub see_other_host: Option<String>,
    /// True if there are rooms (XEP-0045).
    pub rooms: bool,
    /// The domain of the room service; `rooms.` and the host's domain if it is not set.
    pub rooms_domain: Option<String>,
    /// The people who may create a room by entering it.
    pub room_creators: RoomCreators,
    /// True if a new room is closed to others until its creator has configured it (XEP-0045 10.1).
    pub lock_new_rooms: bool,
    /// True if there is a publish-subscribe service (XEP-0060).
    pub pubsub: bool,
    /// Its domain; `pubsub.` and the host's domain if it is not set.
    pub pubsub_domain: Option<String>,
    /// The contact addresses.
    pub contact: ContactConfig,
    /// The limits for uploads by its accounts.
    pub upload: UploadConfig,
}

impl Default for HostConfig {
    fn default() -> Self {
        Self {
            domain: String::new(),
            certificate: PathBuf::new(),
            key: PathBuf::new(),
            acme: false,
            client_authorities: None,
            client_crls: Vec::new(),
            client_common_names: false,
            keep: true,
            archive: true,
            archive_days: 0,
            registration: Registration::default(),
            users_invite: false,
            anonymous: false,
            refuse_lookalikes: false,
            removed_name_days: 36_500,
            mechanisms: Vec::new(),
            login: LoginSettings::default(),
            see_other_host: None,
            rooms: true,
            rooms_domain: None,
            room_creators: RoomCreators::default(),
            lock_new_rooms: true,
            pubsub: true,
            pubsub_domain: None,
            contact: ContactConfig::default(),
            upload: UploadConfig::default(),
        }
    }
}

impl Component for HostConfig {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("domain", &At(|host: &mut Self| &mut host.domain, DomainName)),
        live("certificate", &At(|host: &mut Self| &mut host.certificate, File)),
        live("key", &At(|host: &mut Self| &mut host.key, File)),
        live("acme", &At(|host: &mut Self| &mut host.acme, Flag)),
        live("client_authorities", &At(|host: &mut Self| &mut host.client_authorities, Optional(File))),
        live(
            "client_crls",
            &At(|host: &mut Self| &mut host.client_crls, Several { item: File, min: 0, max: CRLS_MAX }),
        ),
        live("client_common_names", &At(|host: &mut Self| &mut host.client_common_names, Flag)),
        // Messages that were not stored cannot be stored later.
        restart("keep", &At(|host: &mut Self| &mut host.keep, Flag)),
        restart("archive", &At(|host: &mut Self| &mut host.archive, Flag)),
        live(
            "archive_days",
            &At(|host: &mut Self| &mut host.archive_days, Integer { min: 0, max: 36_500, unit: "days" }),
        ),
        live(
            "registration",
            &At(
                |host: &mut Self| &mut host.registration,
                OneOf(&[
                    ("off", Registration::Off),
                    ("invited", Registration::Invited),
                    ("open", Registration::Open),
                ]),
            ),
        ),
        live("users_invite", &At(|host: &mut Self| &mut host.users_invite, Flag)),
        live("anonymous", &At(|host: &mut Self| &mut host.anonymous, Flag)),
        live("refuse_lookalikes", &At(|host: &mut Self| &mut host.refuse_lookalikes, Flag)),
        live(
            "removed_name_days",
            &At(|host: &mut Self| &mut host.removed_name_days, Integer { min: 0, max: 36_500, unit: "days" }),
        ),
        live("see_other_host", &At(|host: &mut Self| &mut host.see_other_host, Optional(OtherHost))),
        restart("rooms", &At(|host: &mut Self| &mut host.rooms, Flag)),
        restart("rooms_domain", &At(|host: &mut Self| &mut host.rooms_domain, Optional(DomainName))),
        live(
            "room_creators",
            &At(
                |host: &mut Self| &mut host.room_creators,
                OneOf(&[
                    ("operator", RoomCreators::Operator),
                    ("accounts", RoomCreators::Accounts),
                    ("anybody", RoomCreators::Anybody),
                ]),
            ),
        ),
        live("lock_new_rooms", &At(|host: &mut Self| &mut host.lock_new_rooms, Flag)),
        restart("pubsub", &At(|host: &mut Self| &mut host.pubsub, Flag)),
        restart("pubsub_domain", &At(|host: &mut Self| &mut host.pubsub_domain, Optional(DomainName))),
        live(
            "mechanisms",
            &At(
                |host: &mut Self| &mut host.mechanisms,
                Several { item: OneOf(MECHANISMS), min: 0, max: MECHANISMS.len() },
            ),
        ),
        live("login", &At(|host: &mut Self| &mut host.login, Section)),
        live("contact", &At(|host: &mut Self| &mut host.contact, Section)),
        live("upload", &At(|host: &mut Self| &mut host.upload, Section)),
    ];
    const REQUIRED: &'static [&'static str] = &["domain"];
}

impl HostConfig {
    /// The login mechanisms that it offers: its own, or those of all hosts.
    pub fn mechanisms_or<'a>(&'a self, auth: &'a AuthConfig) -> &'a [Mechanism] {
        if self.mechanisms.is_empty() { &auth.mechanisms } else { &self.mechanisms }
    }

    /// The domain of its rooms, if it has any.
    pub fn rooms_at(&self) -> Option<String> {
        let domain = || self.rooms_domain.clone().unwrap_or_else(|| format!("rooms.{}", self.domain));
        self.rooms.then(domain)
    }

    /// The domain of its publish-subscribe service, if it has one.
    pub fn pubsub_at(&self) -> Option<String> {
        let domain = || self.pubsub_domain.clone().unwrap_or_else(|| format!("pubsub.{}", self.domain));
        self.pubsub.then(domain)
    }

    /// Reports an archive without stored messages, if `written` asks for one.
    pub(super) fn check_archive(&self, written: &Node, reader: &mut Reader) {
        if let Some(archive) = written.get("archive").filter(|_| self.archive && !self.keep) {
            let what = "is true, but messages are not stored, since keep is false".to_owned();
            reader.within("archive", |reader| {
                reader.mistake(&archive.place, what, "false, or true with keep = true".to_owned())
            });
        }
    }

    /// Sets the default file names for the domain, unless `written` has these settings. One with a mistake stays as
    /// it is.
    fn name_files(&mut self, written: &Node) {
        if self.domain.is_empty() {
            return;
        }
        for (key, file, ending) in
            [("certificate", &mut self.certificate, "crt"), ("key", &mut self.key, "key")]
        {
            if written.get(key).is_none() {
                *file = PathBuf::from(format!("certificates/{}.{ending}", self.domain));
            }
        }
    }
}

/// `[host.contact]`: the addresses of XEP-0157, each list a field of its form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContactConfig {
    /// `abuse-addresses`
    pub abuse: Vec<String>,
    /// `admin-addresses`
    pub admin: Vec<String>,
    /// `feedback-addresses`
    pub feedback: Vec<String>,
    /// `sales-addresses`
    pub sales: Vec<String>,
    /// `security-addresses`
    pub security: Vec<String>,
    /// `status-addresses`
    pub status: Vec<String>,
    /// `support-addresses`
    pub support: Vec<String>,
}

const URIS: Several<ContactUri> = Several { item: ContactUri, min: 0, max: 16 };

impl Component for ContactConfig {
    const SETTINGS: &'static [Setting<Self>] = &[
        live("abuse", &At(|contact: &mut Self| &mut contact.abuse, URIS)),
        live("admin", &At(|contact: &mut Self| &mut contact.admin, URIS)),
        live("feedback", &At(|contact: &mut Self| &mut contact.feedback, URIS)),
        live("sales", &At(|contact: &mut Self| &mut contact.sales, URIS)),
        live("security", &At(|contact: &mut Self| &mut contact.security, URIS)),
        live("status", &At(|contact: &mut Self| &mut contact.status, URIS)),
        live("support", &At(|contact: &mut Self| &mut contact.support, URIS)),
    ];
}

/// The list of hosts. Each domain occurs once, and identifies its host.
pub(super) struct Hosts;

impl Rule<Vec<HostConfig>> for Hosts {
    fn allowed(&self) -> String {
        format!("1 to {HOSTS_MAX} tables, each headed [[host]]")
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<Vec<HostConfig>> {
        let Value::List(items) = &node.value else {
            reader.wrong_type(node, self.allowed());
            return None;
        };
        if !(1..=HOSTS_MAX).contains(&items.len()) {
            reader.mistake(&node.place, format!("has {} entries", items.len()), self.allowed());
            return None;
        }
        let mut hosts: Vec<HostConfig> = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            let host: Option<HostConfig> =
                reader.within(&index.to_string(), |reader| Section.read(item, reader));
            let Some(mut host) = host else { continue };
            if !reader.is_partial {
                host.name_files(item);
            }
            reader.within(&index.to_string(), |reader| host.check_archive(item, reader));
            reader.within(&index.to_string(), |reader| host.follow_provider(item, reader));
            if hosts.iter().any(|other| other.domain == host.domain) && !host.domain.is_empty() {
                let place = item.get("domain").map_or(&item.place, |domain| &domain.place);
                let what = format!("{} is there twice", host.domain);
                reader.within(&index.to_string(), |reader| {
                    reader.within("domain", |reader| {
                        reader.mistake(place, what, "each domain once".to_owned())
                    });
                });
            }
            hosts.push(host);
        }
        (hosts.len() == items.len()).then_some(hosts)
    }

    fn show(&self, value: &Vec<HostConfig>) -> String {
        let domains: Vec<_> = value.iter().map(|host| host.domain.as_str()).collect();
        format!("[{}]", domains.join(", "))
    }

    fn compare(
        &self,
        path: &str,
        _: Reload,
        old: &mut Vec<HostConfig>,
        new: &mut Vec<HostConfig>,
        diff: &mut Diff,
    ) {
        for host in old.iter_mut() {
            let name = join(path, &host.domain);
            match new.iter_mut().find(|other| other.domain == host.domain) {
                Some(other) => Section.compare(&name, Reload::Restart, host, other, diff),
                None => diff.applied.push(change(name, "served", "not served")),
            }
        }
        for host in new {
            if !old.iter().any(|other| other.domain == host.domain) {
                diff.applied.push(change(join(path, &host.domain), "not served", "served"));
            }
        }
    }

    fn apply(&self, _: Reload, running: &mut Vec<HostConfig>, new: &mut Vec<HostConfig>) {
        for host in new.iter_mut() {
            if let Some(kept) = running.iter_mut().find(|other| other.domain == host.domain) {
                Section.apply(Reload::Restart, kept, host);
                host.clone_from(kept);
            }
        }
        running.clone_from(new);
    }

    fn list(&self, path: &str, reload: Reload, list: &mut Vec<Listed>) {
        Rule::<HostConfig>::list(&Section, path, reload, list);
    }

    fn values(
        &self,
        path: &str,
        hosts: &mut Vec<HostConfig>,
        _: &mut Vec<HostConfig>,
        list: &mut Vec<Shown>,
    ) {
        for host in hosts {
            Section.values(&join(path, &host.domain), host, &mut HostConfig::default(), list);
        }
    }
}

pub(super) fn change(setting: String, old: &str, new: &str) -> Change {
    Change { setting, old: old.to_owned(), new: new.to_owned() }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Config;

    #[test]
    fn certificate_files_are_named_for_the_domain() {
        let text = "[[host]]\ndomain = 'Example.org'\n";
        let loaded = Config::parse(Path::new("/etc/s.toml"), text, &[]).expect("no mistakes");
        let host = &loaded.config.hosts[0];
        assert_eq!(host.certificate, Path::new("/etc/certificates/example.org.crt"));
        assert_eq!(host.key, Path::new("/etc/certificates/example.org.key"));
    }

    #[test]
    fn archive_without_stored_messages_is_refused() {
        let check = |settings: &str, expected: &str| {
            let text = format!("[[host]]\ndomain = 'example.org'\n{settings}");
            let found = Config::parse(Path::new("/etc/s.toml"), &text, &[])
                .err()
                .map(|mistakes| mistakes.to_string());
            assert_eq!(found.unwrap_or_default(), expected, "{settings}");
        };
        let mistake = "/etc/s.toml:4:11: host.0.archive: is true, but messages are not stored, since keep is false; \
                       allowed: false, or true with keep = true";
        check("keep = false\narchive = true\n", mistake);
        check("keep = false\narchive = false\n", "");
        check("keep = false\n", "");
    }
}
