//! `[[host]]`: a domain that is served.

use std::collections::BTreeSet;
use std::path::PathBuf;

use stentor_entity_core::{HostProfile, NodeCreators, RoomCreators};
use stentor_logins::LoginSettings;

use super::auth::{AuthConfig, MECHANISMS, MechanismSetting};
use super::pubsub_domains::PubSubDomainsRule;
use super::rule::{
    BoolRule, ChoiceRule, ContactUriRule, DomainRule, HostPortRule, IntegerRule, ListSettingRule,
    OptionalRule, PathRule,
};
use super::setting::{
    ConfigDiff, ConfigReader, ConfigSection, FieldBinding, ReloadMode, SectionRule, SettingChange,
    SettingInfo, SettingSpec, SettingValue, ValueRule, add_named_values, join, live, restart,
};
use super::tree::{ConfigNode, ConfigTable, ConfigValue};
use super::upload::UploadConfig;
use crate::limits::{CRLS_MAX, HOSTS_MAX};

/// The people who may create an account over XMPP (XEP-0077).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RegistrationPolicy {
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
    /// The domain name, normalised as in XMPP addresses (RFC 7622 3.2).
    pub domain: String,
    /// The PEM file with the certificate chain, starting with the host's own certificate. The file is read again on
    /// every reload. The default is `certificates/DOMAIN.crt`.
    pub certificate: PathBuf,
    /// The PEM file with the certificate's private key. The default is `certificates/DOMAIN.key`.
    pub key: PathBuf,
    /// True if the server obtains and renews the certificate through ACME.
    pub acme: bool,
    /// The PEM file with the CAs that issue client certificates (SASL EXTERNAL).
    pub client_authorities: Option<PathBuf>,
    /// The PEM files with the revocation lists (CRLs) of the client CAs. The files are read again on every reload.
    pub client_crls: Vec<PathBuf>,
    /// True if a client certificate without an XMPP address logs in to the account in its common name (CN).
    pub client_common_names: bool,
    /// True if a message is written to disk before the server acknowledges it. If false, messages are kept only in
    /// memory.
    pub keep: bool,
    /// True if the host has a message archive (XEP-0313). Messages that are kept only in memory are never archived.
    pub archive: bool,
    /// The retention period of the archive, in days. Zero keeps messages forever.
    pub archive_days: u64,
    /// Who may create an account from a client (in-band registration).
    pub registration: RegistrationPolicy,
    /// True if users can invite people to create an account (XEP-0401).
    pub users_invite: bool,
    /// True if users may delete their own accounts.
    pub users_delete_account: bool,
    /// True if nothing passes between this host and the hosts of other tenants.
    pub sealed: bool,
    /// True if clients can write to other people outside of rooms.
    pub direct_chats: bool,
    /// True if clients may log in without an account (XEP-0175).
    pub anonymous: bool,
    /// True if the server refuses a new account name that looks like the name of an existing account.
    pub refuse_lookalikes: bool,
    /// The number of days for which the name of a deleted account stays reserved. Other servers would give a new owner
    /// the old account's permissions.
    pub removed_name_days: u64,
    /// The host's SASL mechanisms, in order of preference. An empty list means the mechanisms of `[auth]`.
    pub mechanisms: Vec<MechanismSetting>,
    /// The settings for external authentication, if a provider checks the host's logins.
    pub login: LoginSettings,
    /// The server to which clients are redirected, as `host` or `host:port` (RFC 6120 4.9.3.19).
    pub see_other_host: Option<String>,
    /// True if the host has a group chat service (XEP-0045).
    pub rooms: bool,
    /// The domain of the room service. The default is `rooms.` followed by the host's domain.
    pub rooms_domain: Option<String>,
    /// Who may create a room by joining it.
    pub room_creators: RoomCreators,
    /// True if a new room stays locked until its creator has configured the room (XEP-0045 10.1).
    pub lock_new_rooms: bool,
    /// True if a login gets the undelivered messages that are marked as read too.
    pub replay_read_messages: bool,
    /// True if the host has a PubSub service (XEP-0060).
    pub pubsub: bool,
    /// The domains of the host's PubSub services. An empty list means `pubsub.` followed by the host's domain.
    /// `{domain}` is replaced by the host's domain.
    pub pubsub_domain: Vec<String>,
    /// Who may create a PubSub node.
    pub node_creators: NodeCreators,
    /// How long a device has no connection before webhooks get `device.offline`.
    pub device_offline_seconds: u64,
    /// The contact addresses of the people who run the host (XEP-0157).
    pub contact: ContactConfig,
    /// The limits for file uploads by the host's accounts.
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
            registration: RegistrationPolicy::default(),
            users_invite: false,
            users_delete_account: true,
            sealed: false,
            direct_chats: true,
            anonymous: false,
            refuse_lookalikes: true,
            removed_name_days: 36_500,
            mechanisms: Vec::new(),
            login: LoginSettings::default(),
            see_other_host: None,
            rooms: true,
            rooms_domain: None,
            room_creators: RoomCreators::default(),
            node_creators: NodeCreators::default(),
            device_offline_seconds: HostProfile::default().device_offline_seconds,
            lock_new_rooms: true,
            replay_read_messages: true,
            pubsub: true,
            pubsub_domain: Vec::new(),
            contact: ContactConfig::default(),
            upload: UploadConfig::default(),
        }
    }
}

impl ConfigSection for HostConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("domain", &FieldBinding(|host: &mut Self| &mut host.domain, DomainRule)),
        live("certificate", &FieldBinding(|host: &mut Self| &mut host.certificate, PathRule)),
        live("key", &FieldBinding(|host: &mut Self| &mut host.key, PathRule)),
        live("acme", &FieldBinding(|host: &mut Self| &mut host.acme, BoolRule)),
        live(
            "client_authorities",
            &FieldBinding(|host: &mut Self| &mut host.client_authorities, OptionalRule(PathRule)),
        ),
        live(
            "client_crls",
            &FieldBinding(
                |host: &mut Self| &mut host.client_crls,
                ListSettingRule { item: PathRule, min: 0, max: CRLS_MAX },
            ),
        ),
        live("client_common_names", &FieldBinding(|host: &mut Self| &mut host.client_common_names, BoolRule)),
        // Messages that were not stored cannot be stored later.
        restart("keep", &FieldBinding(|host: &mut Self| &mut host.keep, BoolRule)),
        restart("archive", &FieldBinding(|host: &mut Self| &mut host.archive, BoolRule)),
        live(
            "archive_days",
            &FieldBinding(
                |host: &mut Self| &mut host.archive_days,
                IntegerRule { min: 0, max: 36_500, unit: "days" },
            ),
        ),
        live(
            "registration",
            &FieldBinding(
                |host: &mut Self| &mut host.registration,
                ChoiceRule(&[
                    ("off", RegistrationPolicy::Off),
                    ("invited", RegistrationPolicy::Invited),
                    ("open", RegistrationPolicy::Open),
                ]),
            ),
        ),
        live("users_invite", &FieldBinding(|host: &mut Self| &mut host.users_invite, BoolRule)),
        live(
            "users_delete_account",
            &FieldBinding(|host: &mut Self| &mut host.users_delete_account, BoolRule),
        ),
        live("sealed", &FieldBinding(|host: &mut Self| &mut host.sealed, BoolRule)),
        live("direct_chats", &FieldBinding(|host: &mut Self| &mut host.direct_chats, BoolRule)),
        live("anonymous", &FieldBinding(|host: &mut Self| &mut host.anonymous, BoolRule)),
        live("refuse_lookalikes", &FieldBinding(|host: &mut Self| &mut host.refuse_lookalikes, BoolRule)),
        live(
            "removed_name_days",
            &FieldBinding(
                |host: &mut Self| &mut host.removed_name_days,
                IntegerRule { min: 0, max: 36_500, unit: "days" },
            ),
        ),
        live(
            "see_other_host",
            &FieldBinding(|host: &mut Self| &mut host.see_other_host, OptionalRule(HostPortRule)),
        ),
        restart("rooms", &FieldBinding(|host: &mut Self| &mut host.rooms, BoolRule)),
        restart(
            "rooms_domain",
            &FieldBinding(|host: &mut Self| &mut host.rooms_domain, OptionalRule(DomainRule)),
        ),
        live(
            "room_creators",
            &FieldBinding(
                |host: &mut Self| &mut host.room_creators,
                ChoiceRule(&[
                    ("operator", RoomCreators::Operator),
                    ("accounts", RoomCreators::Accounts),
                    ("anybody", RoomCreators::Anybody),
                ]),
            ),
        ),
        live("lock_new_rooms", &FieldBinding(|host: &mut Self| &mut host.lock_new_rooms, BoolRule)),
        live(
            "replay_read_messages",
            &FieldBinding(|host: &mut Self| &mut host.replay_read_messages, BoolRule),
        ),
        restart("pubsub", &FieldBinding(|host: &mut Self| &mut host.pubsub, BoolRule)),
        restart("pubsub_domain", &FieldBinding(|host: &mut Self| &mut host.pubsub_domain, PubSubDomainsRule)),
        live(
            "node_creators",
            &FieldBinding(
                |host: &mut Self| &mut host.node_creators,
                ChoiceRule(&[("operator", NodeCreators::Operator), ("accounts", NodeCreators::Accounts)]),
            ),
        ),
        live(
            "device_offline_seconds",
            &FieldBinding(
                |host: &mut Self| &mut host.device_offline_seconds,
                IntegerRule { min: 1, max: 86_400, unit: "seconds" },
            ),
        ),
        live(
            "mechanisms",
            &FieldBinding(
                |host: &mut Self| &mut host.mechanisms,
                ListSettingRule { item: ChoiceRule(MECHANISMS), min: 0, max: MECHANISMS.len() },
            ),
        ),
        live("login", &FieldBinding(|host: &mut Self| &mut host.login, SectionRule)),
        live("contact", &FieldBinding(|host: &mut Self| &mut host.contact, SectionRule)),
        live("upload", &FieldBinding(|host: &mut Self| &mut host.upload, SectionRule)),
    ];
    const REQUIRED: &'static [&'static str] = &["domain"];

    fn apply_dependent_defaults(&mut self, table: &ConfigTable) {
        if table.node(&["upload", "keep_days"]).is_none() {
            self.upload.keep_days = self.default_keep_days();
        }
    }
}

impl HostConfig {
    /// The login mechanisms that it offers: its own, or those of all hosts. A login provider needs the password itself,
    /// because only stored passwords have keys for SCRAM.
    ///
    /// `keyless` names the mechanisms for which imported accounts have no keys. They are left out of those of all hosts,
    /// unless nobody could log in with a password then.
    pub fn effective_mechanisms(
        &self,
        auth: &AuthConfig,
        keyless: &BTreeSet<String>,
    ) -> Vec<MechanismSetting> {
        if self.login.has_provider() {
            return vec![MechanismSetting::Plain];
        }
        if !self.mechanisms.is_empty() {
            return self.mechanisms.clone();
        }
        let mut usable = auth.mechanisms.clone();
        usable.retain(|mechanism| !keyless.contains(mechanism.name()));
        if usable.iter().any(|mechanism| mechanism.uses_password()) {
            usable
        } else {
            auth.mechanisms.clone()
        }
    }

    /// True if neither the file of its certificate nor that of its key exists.
    pub(super) fn has_no_certificate_files(&self) -> bool {
        [&self.certificate, &self.key].iter().all(|path| matches!(path.try_exists(), Ok(false)))
    }

    /// The domain of its rooms, if it has any.
    pub fn effective_rooms_domain(&self) -> Option<String> {
        let domain = || self.rooms_domain.clone().unwrap_or_else(|| format!("rooms.{}", self.domain));
        self.rooms.then(domain)
    }

    /// The domains of its publish-subscribe services.
    pub fn effective_pubsub_domains(&self) -> Vec<String> {
        match self.pubsub_domain.as_slice() {
            _ if !self.pubsub => Vec::new(),
            [] => vec![format!("pubsub.{}", self.domain)],
            names => {
                names.iter().map(|name| name.replace(HostProfile::DOMAIN_PLACEHOLDER, &self.domain)).collect()
            }
        }
    }

    /// The domains of its room service and its publish-subscribe services.
    pub fn service_domains(&self) -> Vec<String> {
        self.effective_rooms_domain().into_iter().chain(self.effective_pubsub_domains()).collect()
    }

    /// Reports an archive without stored messages, if `written` asks for one.
    pub(super) fn check_archive(&self, written: &ConfigNode, reader: &mut ConfigReader) {
        if self.archive
            && !self.keep
            && let Some(archive) = written.get("archive")
        {
            let what = "is true, but messages are not stored, since keep is false".to_owned();
            reader.within("archive", |reader| {
                reader.report(&archive.location, what, "false, or true with keep = true".to_owned())
            });
        }
    }

    /// Sets the default file names for the domain, unless `written` has these settings. An invalid setting gets no
    /// default.
    fn set_default_file_names(&mut self, written: &ConfigNode) {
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

const URIS: ListSettingRule<ContactUriRule> = ListSettingRule { item: ContactUriRule, min: 0, max: 16 };

impl ConfigSection for ContactConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("abuse", &FieldBinding(|contact: &mut Self| &mut contact.abuse, URIS)),
        live("admin", &FieldBinding(|contact: &mut Self| &mut contact.admin, URIS)),
        live("feedback", &FieldBinding(|contact: &mut Self| &mut contact.feedback, URIS)),
        live("sales", &FieldBinding(|contact: &mut Self| &mut contact.sales, URIS)),
        live("security", &FieldBinding(|contact: &mut Self| &mut contact.security, URIS)),
        live("status", &FieldBinding(|contact: &mut Self| &mut contact.status, URIS)),
        live("support", &FieldBinding(|contact: &mut Self| &mut contact.support, URIS)),
    ];
}

/// The list of hosts. Each domain occurs once, and identifies its host.
pub(super) struct HostListRule;

impl ValueRule<Vec<HostConfig>> for HostListRule {
    fn allowed(&self) -> String {
        format!("1 to {HOSTS_MAX} tables, each headed [[host]]")
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Vec<HostConfig>> {
        let ConfigValue::List(items) = &node.value else {
            reader.report_wrong_type(node, self.allowed());
            return None;
        };
        if !(1..=HOSTS_MAX).contains(&items.len()) {
            reader.report(&node.location, format!("has {} entries", items.len()), self.allowed());
            return None;
        }
        let mut hosts: Vec<HostConfig> = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            let host: Option<HostConfig> =
                reader.within(&index.to_string(), |reader| SectionRule.read(item, reader));
            let Some(mut host) = host else { continue };
            host.set_default_file_names(item);
            reader.within(&index.to_string(), |reader| host.check_archive(item, reader));
            reader.within(&index.to_string(), |reader| host.apply_provider_constraints(item, reader));
            if hosts.iter().any(|other| other.domain == host.domain) && !host.domain.is_empty() {
                let location = item.get("domain").map_or(&item.location, |domain| &domain.location);
                let what = format!("{} is listed twice", host.domain);
                reader.within(&index.to_string(), |reader| {
                    reader.within("domain", |reader| {
                        reader.report(location, what, "each domain once".to_owned())
                    });
                });
            }
            hosts.push(host);
        }
        (hosts.len() == items.len()).then_some(hosts)
    }

    fn format_value(&self, value: &Vec<HostConfig>) -> String {
        let domains: Vec<_> = value.iter().map(|host| host.domain.as_str()).collect();
        format!("[{}]", domains.join(", "))
    }

    fn compare(
        &self,
        path: &str,
        _: ReloadMode,
        old: &mut Vec<HostConfig>,
        new: &mut Vec<HostConfig>,
        diff: &mut ConfigDiff,
    ) {
        for host in old.iter_mut() {
            let name = join(path, &host.domain);
            match new.iter_mut().find(|other| other.domain == host.domain) {
                Some(other) => SectionRule.compare(&name, ReloadMode::Restart, host, other, diff),
                None => diff.applied.push(change(name, "served", "not served")),
            }
        }
        for host in new {
            if !old.iter().any(|other| other.domain == host.domain) {
                diff.applied.push(change(join(path, &host.domain), "not served", "served"));
            }
        }
    }

    fn apply(&self, _: ReloadMode, running: &mut Vec<HostConfig>, new: &mut Vec<HostConfig>) {
        for host in new.iter_mut() {
            if let Some(kept) = running.iter_mut().find(|other| other.domain == host.domain) {
                SectionRule.apply(ReloadMode::Restart, kept, host);
                host.clone_from(kept);
            }
        }
        running.clone_from(new);
    }

    fn list(&self, path: &str, reload: ReloadMode, list: &mut Vec<SettingInfo>) {
        ValueRule::<HostConfig>::list(&SectionRule, path, reload, list);
    }

    fn values(
        &self,
        path: &str,
        hosts: &mut Vec<HostConfig>,
        _: &mut Vec<HostConfig>,
        list: &mut Vec<SettingValue>,
    ) {
        for host in hosts {
            add_named_values(path, &host.domain.clone(), host, list);
        }
    }
}

pub(super) fn change(setting: String, old: &str, new: &str) -> SettingChange {
    SettingChange { setting, old: old.to_owned(), new: new.to_owned() }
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
                .map(|diagnostics| diagnostics.to_string());
            assert_eq!(found.unwrap_or_default(), expected, "{settings}");
        };
        let diagnostic = "/etc/s.toml:4:11: host.0.archive: is true, but messages are not stored, since keep is false; \
                       allowed: false, or true with keep = true";
        check("keep = false\narchive = true\n", diagnostic);
        check("keep = false\narchive = false\n", "");
        check("keep = false\n", "");
    }
}
