//! The settings that all members should share, because they decide about access or about keeping data.
//!
//! Each member applies its own value, so a difference is silent unless members compare them. It refuses nothing: a
//! change reaches one member after another.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::limits::PEM_BYTES_MAX;
use crate::setting::{SettingValue, ValuePart};
use crate::{Config, declared_release};

/// The decision for the settings of one table. A test fails for a setting that is in neither list.
struct SectionAgreement {
    /// The name of the table. A profile has the decisions of a host.
    section: &'static str,
    /// The keys that members compare, separated by blanks.
    shared: &'static str,
    /// The keys that may differ: the ports, folders and capacity of a machine, its credentials for other services, and
    /// what only changes the look or the speed.
    local: &'static str,
}

const fn section(section: &'static str, shared: &'static str, local: &'static str) -> SectionAgreement {
    SectionAgreement { section, shared, local }
}

const AGREEMENTS: &[SectionAgreement] = &[
    section("", "", "data"),
    section(
        "host",
        "domain client_authorities client_crls client_common_names keep archive archive_days registration \
         users_invite users_delete_account sealed direct_chats anonymous refuse_lookalikes removed_name_days rooms \
         rooms_domain room_creators lock_new_rooms replay_read_messages pubsub pubsub_domain node_creators \
         device_offline_seconds mechanisms",
        "certificate key acme see_other_host",
    ),
    section("host.login", "provider authority recheck_seconds", "timeout_seconds calls_max"),
    section(
        "host.login.ldap",
        "servers starttls bind_dn base preset user_filter disabled_filter name_attribute name_suffix id_attribute \
         display_name_attribute group_base group_filter group_name_attribute member_attribute group_rooms \
         disable_percent_max",
        "bind_password_file",
    ),
    section(
        "host.login.jwt",
        "secret_file key_file jwks_url issuer audience user_claim name_suffix required_claims id_claim \
         session_seconds",
        "",
    ),
    section("host.login.http", "url protocol", "secret_file"),
    section("host.contact", "", "abuse admin feedback sales security status support"),
    section("host.upload", "file_bytes_max account_bytes_max keep_days keep_after_deletion", ""),
    section(
        "webhook",
        "name url events domains text backlog_bytes_max",
        "secret_file authority answer_seconds_max batch_events_max",
    ),
    section(
        "script",
        "name file domains on_failure role options services",
        "secret_file authority answer_seconds_max",
    ),
    section("block_list", "name service node", "refresh_seconds"),
    section(
        "push_app",
        "name service content domains private_addresses",
        "key_file key_id team_id topic contact url authority",
    ),
    section("listen", "", "c2s c2s_tls c2s_proxied load_balancers load_balanced"),
    section("tls", "version_min secret_file lost_secrets", ""),
    section("acme", "", "directory terms_agreed contact listen authority orders_per_hour_max"),
    section("auth", "mechanisms scram_iterations password_length_min attempts_max", ""),
    // Members that see each other have the same database, by whichever address.
    section(
        "store",
        "hold_upgrade",
        "engine path cache_bytes url password_file tls authority readers lanes gather_milliseconds allow_sleep",
    ),
    // A member makes no scheduled backups.
    section("backups", "", "enabled folder interval_hours hour_utc keep_count reserve_bytes"),
    section(
        "cluster",
        "id authority gossip_keys",
        "name link gossip advertise_link advertise_gossip weight certificate key",
    ),
    section("runtime", "", "threads"),
    section(
        "limits",
        "stanza_bytes_max unlimited fruitless_per_minute_max resources_max roster_contacts_max \
         offline_messages_max offline_bytes_max nodes_per_account_max items_per_minute_max \
         registrations_per_hour_max",
        "unauthenticated_bytes_max unauthenticated_elements_max depth_max attributes_max namespaces_max \
         bytes_per_second burst_bytes streams_max unauthenticated_per_address_max handshake_seconds_max \
         login_seconds_max idle_seconds answer_seconds_max",
    ),
    // The messages of a stream that ends stay in the store.
    section(
        "stream_management",
        "",
        "resume_seconds_max push_resume_seconds_max unacknowledged_max unacknowledged_bytes_max",
    ),
    section("log", "", "format filter"),
    section("control", "", "socket drain_seconds"),
    section("http", "", "listen"),
    section(
        "admin",
        "second_factor_required undo_delete_days",
        "listen api console public_url proxies requests_per_second_max",
    ),
    section(
        "web",
        "account uploads_bytes_max",
        "listen proxies public_url name logo terms_url chat uploads disk_reserve_bytes connections_max \
         bosh_sessions_max relayed_requests_max other_names",
    ),
    section("s3", "bucket endpoint delete_versions", "region credentials_file virtual_host"),
    section(
        "federation",
        "enabled proof certificate either blocked authorities wait_seconds_max strangers private_addresses servers",
        "listen listen_tls bytes_per_second_max bidirectional",
    ),
    section(
        "components",
        "secrets names federated privileged rights delegated",
        "listen listen_tls connections_max",
    ),
    section("bytestreams", "", "listen public_address bytes_per_second_max transfers_per_account_max"),
    section("calls", "", "servers secret_file"),
];

/// The settings whose default has changed, each with its former default. Members of all releases leave out that value, so
/// that they compare the values in force.
const FORMER_DEFAULTS: &[(&str, &str)] = &[
    ("host.upload.keep_days", "30"),
    ("host.refuse_lookalikes", "false"),
    ("admin.undo_delete_days", "0"),
    ("auth.password_length_min", "0"),
];

/// The name of a setting in [`Config::settings`], with a profile's setting named as a host's.
fn host_name(name: &str) -> String {
    name.strip_prefix("profile.").map_or_else(|| name.to_owned(), |key| format!("host.{key}"))
}

/// The value of a setting as members compare it. `None` if they leave it out.
fn compared_parts(setting: &SettingValue) -> Option<Vec<ValuePart>> {
    let name = host_name(&setting.key);
    match FORMER_DEFAULTS.iter().find(|(changed, _)| *changed == name) {
        Some((_, former)) if setting.value == *former => None,
        Some(_) => Some(vec![ValuePart { text: setting.value.clone(), file: None }]),
        None => setting.parts.clone(),
    }
}

/// Whether members compare the setting with this name in [`Config::settings`]. `None` if that is not decided.
fn is_shared(name: &str) -> Option<bool> {
    let name = host_name(name);
    let (section, key) = name.rsplit_once('.').unwrap_or(("", &name));
    let agreement = AGREEMENTS.iter().find(|agreement| agreement.section == section)?;
    let is_in = |keys: &str| keys.split(' ').any(|listed| listed == key);
    (is_in(agreement.shared) != is_in(agreement.local)).then(|| is_in(agreement.shared))
}

/// A digest of each shared setting of a member, by the setting's full name. It has no values, so none can reach a
/// warning. A setting is left out while it has its first default, so one of a later version differs only if it is used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedSettings(BTreeMap<String, u64>);

impl SharedSettings {
    /// The shared settings of a configuration. It reads the files that they name.
    pub fn new(config: &Config) -> Self {
        let mut digests = BTreeMap::new();
        for value in config.values() {
            if let Some(parts) = compared_parts(&value)
                && is_shared(&value.key) == Some(true)
            {
                let mut lines: Vec<_> = parts.iter().map(describe_part).collect();
                lines.sort_unstable();
                digests.insert(value.name, digest(lines));
            }
        }
        // A member of 0.5.0 with the same file would report this as a difference if it were missing.
        for webhook in &config.webhooks {
            if let Some(release) = &webhook.declared_release {
                let part =
                    ValuePart { text: declared_release::compared_value(release).to_owned(), file: None };
                let name = format!("webhook.{}.{}", webhook.name, declared_release::KEY);
                digests.insert(name, digest([describe_part(&part)]));
            }
        }
        // A profile may have only defaults, and scripts run in the order of the file.
        for profile in &config.profiles {
            digests.insert(format!("profile.{}.name", profile.name), 0);
        }
        if config.scripts.len() > 1 {
            digests.insert("script".to_owned(), digest(config.scripts.iter().map(|script| &script.name)));
        }
        Self(digests)
    }

    /// The digest of one setting. `None` if it has its first default.
    pub fn get(&self, name: &str) -> Option<u64> {
        self.0.get(name).copied()
    }

    /// The names of the settings that do not have their first default, and that have an effect.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str).filter(|name| !name.ends_with(declared_release::KEY))
    }

    /// A digest of all settings.
    pub fn digest(&self) -> u64 {
        digest(self.0.iter().map(|(name, digest)| format!("{name} {digest}")))
    }
}

/// The text of a part, and the digest of its file. Empty lines and the ends of lines do not count. A file that cannot be
/// read counts as empty: the configuration is refused if it is needed.
fn describe_part(part: &ValuePart) -> String {
    let file = part.file.as_ref().and_then(|path| stentor_files::read(path, PEM_BYTES_MAX).ok());
    let content = file.as_ref().map_or(&[][..], |file| file.bytes.as_slice());
    let lines = content.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
    format!("{} {}", part.text, digest(lines.filter(|line| !line.is_empty())))
}

fn digest(lines: impl IntoIterator<Item = impl AsRef<[u8]>>) -> u64 {
    let mut hash = Sha256::new();
    for line in lines {
        hash.update(line);
        hash.update(b"\n");
    }
    let digest: [u8; 32] = hash.finalize().into();
    let [a, b, c, d, e, f, g, h, ..] = digest;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;
    use crate::setting::join;

    #[test]
    fn each_setting_is_either_shared_or_local() {
        let mut names: BTreeSet<_> = Config::settings().into_iter().map(|setting| setting.name).collect();
        names.retain(|name| !name.starts_with("profile."));
        let undecided: Vec<_> = names.iter().filter(|name| is_shared(name).is_none()).collect();
        assert!(undecided.is_empty(), "decide in AGREEMENTS whether members must share {undecided:?}");
        for SectionAgreement { section, shared, local } in AGREEMENTS {
            for key in shared.split_whitespace().chain(local.split_whitespace()) {
                assert!(names.contains(&join(section, key)), "{section}.{key} is no setting");
            }
        }
    }

    fn shared(folder: &Path, more: &str) -> SharedSettings {
        let text = format!("[[host]]\ndomain = 'a.example'\n{more}");
        SharedSettings::new(&Config::parse(&folder.join("s.toml"), &text, &[]).expect(more).config)
    }

    /// 0.5.0 sends nothing for its defaults, and the digest of the text for any other value.
    #[test]
    fn values_in_force_are_compared_with_a_member_that_has_the_former_defaults() {
        let folder = tempfile::tempdir().unwrap();
        let sent =
            |text: &str| Some(digest([describe_part(&ValuePart { text: text.to_owned(), file: None })]));
        let keep_days = "host.a.example.upload.keep_days";
        for (more, name, expected) in [
            ("", keep_days, sent("36500")),
            ("upload.keep_days = 36_500", keep_days, sent("36500")),
            ("archive_days = 90", keep_days, sent("90")),
            ("upload.keep_days = 30", keep_days, None),
            ("archive_days = 7", keep_days, None),
            ("", "admin.undo_delete_days", sent("30")),
            ("", "profile.default.refuse_lookalikes", sent("true")),
            ("[auth]\npassword_length_min = 10", "auth.password_length_min", sent("10")),
        ] {
            assert_eq!(shared(folder.path(), more).get(name), expected, "{name} with {more}");
        }
        let host = "refuse_lookalikes = false\nupload.keep_days = 30\n";
        let former = format!(
            "{host}[[profile]]\n{host}[admin]\nundo_delete_days = 0\n[auth]\npassword_length_min = 0"
        );
        assert_eq!(
            Vec::from_iter(shared(folder.path(), &former).names()),
            ["host.a.example.domain", "profile.default.name"]
        );
    }

    #[test]
    fn only_differences_that_matter_are_found() {
        let folder = tempfile::tempdir().unwrap();
        for (name, content) in [("one", "secret\n"), ("copy", "secret\r\n\r\n"), ("other", "changed\n")] {
            std::fs::write(folder.path().join(name), content).unwrap();
        }
        let blocked = |domains| format!("[federation]\nblocked = [{domains}]");
        let secret = |file| format!("[components]\nsecrets = {{ 'irc.a.example' = '{file}' }}");
        let webhook =
            |path| format!("[[webhook]]\nname = 'w'\nurl = 'https://b.example/{path}'\nsecret_file = 'one'");
        for (one, other, expected) in [
            ("", "sealed = true", &["host.a.example.sealed"][..]),
            ("", "sealed = false", &[]),
            ("", "[[profile]]\nsealed = true", &["profile.default.sealed"]),
            ("", "archive_days = 90", &["host.a.example.archive_days", "host.a.example.upload.keep_days"]),
            (
                "",
                "[[profile]]\nname = 'plain'",
                &["profile.plain.name", "profile.plain.refuse_lookalikes", "profile.plain.upload.keep_days"],
            ),
            (
                "[host.upload]\nkeep_days = 3",
                "[host.upload]\nkeep_days = 4",
                &["host.a.example.upload.keep_days"],
            ),
            ("", "certificate = 'one'\n[runtime]\nthreads = 3", &[]),
            (&blocked("'b.example', 'c.example'"), &blocked("'c.example', 'b.example'"), &[]),
            (&blocked("'b.example', 'c.example'"), &blocked("'c.example'"), &["federation.blocked"]),
            (&secret("one"), &secret("copy"), &[]),
            (&secret("one"), &secret("other"), &["components.secrets"]),
            (&webhook("old"), &webhook("new"), &["webhook.w.url"]),
        ] {
            let [ours, theirs] = [one, other].map(|more| shared(folder.path(), more));
            let mut names: BTreeSet<_> = ours.names().chain(theirs.names()).collect();
            names.retain(|name| ours.get(name) != theirs.get(name));
            assert_eq!(Vec::from_iter(names), expected, "{one} / {other}");
            assert_eq!(ours.digest() == theirs.digest(), expected.is_empty(), "{one} / {other}");
        }
    }
}
