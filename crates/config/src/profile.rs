//! `[[profile]]`: the settings of domains that `stentor domain create` stores.

use std::path::{Path, PathBuf};

use super::cluster::is_label;
use super::host::{HostConfig, change};
use super::setting::{
    ConfigDiff, ConfigReader, ConfigSection, ReloadMode, SectionRule, SettingInfo, SettingValue, ValueRule,
    add_named_values, join,
};
use super::suggest::suggestion;
use super::tree::{ConfigNode, ConfigTable, ConfigValue};
use crate::Config;
use crate::limits::PROFILES_MAX;

/// The profile of a domain that names none. It exists even if the file has no section for it.
pub const DEFAULT_PROFILE: &str = "default";
/// Stands for the domain in the names of a profile's files.
const DOMAIN_PLACEHOLDER: &str = stentor_entity_core::HostProfile::DOMAIN_PLACEHOLDER;
/// Settings of a host that several domains cannot share.
const HOST_ONLY_SETTINGS: [&str; 5] =
    ["domain", "rooms_domain", "client_authorities", "client_crls", "client_common_names"];
const NAME: &str = "1 to 63 lower-case letters, digits and -";

/// The settings that stored domains share, from one `[[profile]]` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileConfig {
    /// The name by which stored domains refer to the profile.
    pub name: String,
    /// The profile's settings, which are the settings of a host without the domain.
    pub settings: HostConfig,
}

impl ProfileConfig {
    fn new(name: &str) -> Self {
        let file = |ending| PathBuf::from(format!("certificates/{DOMAIN_PLACEHOLDER}.{ending}"));
        let settings = HostConfig { certificate: file("crt"), key: file("key"), ..HostConfig::default() };
        Self { name: name.to_owned(), settings }
    }

    /// The settings of a domain with this profile.
    pub fn host_config(&self, domain: &str) -> HostConfig {
        let (certificate, key) = self.certificate_files(domain);
        HostConfig { domain: domain.to_owned(), certificate, key, ..self.settings.clone() }
    }

    /// The files with the certificate of a domain, and with its key.
    pub fn certificate_files(&self, domain: &str) -> (PathBuf, PathBuf) {
        let file = |path: &Path| {
            path.to_str()
                .map_or_else(|| path.to_owned(), |text| text.replace(DOMAIN_PLACEHOLDER, domain).into())
        };
        (file(&self.settings.certificate), file(&self.settings.key))
    }

    /// True if all its domains have the same certificate.
    pub(super) fn has_one_certificate(&self) -> bool {
        self.certificate_files("") == (self.settings.certificate.clone(), self.settings.key.clone())
    }

    fn read(table: &ConfigTable, node: &ConfigNode, reader: &mut ConfigReader) -> Self {
        let mut profile = Self::new(DEFAULT_PROFILE);
        let shared =
            || HostConfig::SETTINGS.iter().filter(|setting| !HOST_ONLY_SETTINGS.contains(&setting.key));
        for entry in &table.entries {
            reader.within(&entry.key, |reader| match shared().find(|setting| setting.key == entry.key) {
                Some(setting) => setting.field.read(&mut profile.settings, &entry.node, reader),
                None if entry.key == "name" => match entry.node.text().filter(|name| is_label(name)) {
                    Some(name) => profile.name = name.to_owned(),
                    None => {
                        reader.report(&entry.node.location, "is not a valid name".to_owned(), NAME.to_owned())
                    }
                },
                None => {
                    let keys = ["name"].into_iter().chain(shared().map(|setting| setting.key));
                    let what =
                        format!("is not a profile setting{}", suggestion(&entry.key, keys.clone(), ""));
                    reader.report(&entry.key_location, what, keys.collect::<Vec<_>>().join(", "));
                }
            });
        }
        profile.settings.apply_dependent_defaults(table);
        profile.settings.check_archive(node, reader);
        super::pubsub_domains::check_profile(&profile.settings.pubsub_domain, node, reader);
        profile.settings.apply_provider_constraints(node, reader);
        profile
    }
}

impl Config {
    /// The profile with this name.
    pub fn profile(&self, name: &str) -> Option<&ProfileConfig> {
        self.profiles.iter().find(|profile| profile.name == name)
    }

    /// Adds the default profile, unless the file has it. It does not turn uploads on for a server that has none.
    pub(super) fn add_default_profile(&mut self) {
        if self.profile(DEFAULT_PROFILE).is_none() {
            let mut profile = ProfileConfig::new(DEFAULT_PROFILE);
            if !self.has_uploads() {
                profile.settings.upload.file_bytes_max = 0;
            }
            self.profiles.push(profile);
        }
    }
}

/// The list of profiles. Each name occurs once.
pub(super) struct ProfileListRule;

impl ValueRule<Vec<ProfileConfig>> for ProfileListRule {
    fn allowed(&self) -> String {
        format!("up to {PROFILES_MAX} tables, each headed [[profile]]")
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Vec<ProfileConfig>> {
        let ConfigValue::List(items) = &node.value else {
            reader.report_wrong_type(node, self.allowed());
            return None;
        };
        if items.len() > PROFILES_MAX {
            reader.report(&node.location, format!("has {} entries", items.len()), self.allowed());
            return None;
        }
        let mut profiles: Vec<ProfileConfig> = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            reader.within(&index.to_string(), |reader| {
                let ConfigValue::Table(table) = &item.value else {
                    reader.report_wrong_type(item, "a table".to_owned());
                    return;
                };
                let profile = ProfileConfig::read(table, item, reader);
                if profiles.iter().any(|other| other.name == profile.name) {
                    let what = format!("has the name {}, which is used twice", profile.name);
                    reader.report(&item.location, what, "each name once".to_owned());
                }
                profiles.push(profile);
            });
        }
        (profiles.len() == items.len()).then_some(profiles)
    }

    fn format_value(&self, value: &Vec<ProfileConfig>) -> String {
        let names: Vec<_> = value.iter().map(|profile| profile.name.as_str()).collect();
        format!("[{}]", names.join(", "))
    }

    fn compare(
        &self,
        path: &str,
        _: ReloadMode,
        old: &mut Vec<ProfileConfig>,
        new: &mut Vec<ProfileConfig>,
        diff: &mut ConfigDiff,
    ) {
        for profile in old.iter_mut() {
            let name = join(path, &profile.name);
            match new.iter_mut().find(|other| other.name == profile.name) {
                Some(other) => SectionRule.compare(
                    &name,
                    ReloadMode::Restart,
                    &mut profile.settings,
                    &mut other.settings,
                    diff,
                ),
                None => diff.applied.push(change(name, "defined", "not defined")),
            }
        }
        let added = new.iter().filter(|profile| !old.iter().any(|other| other.name == profile.name));
        diff.applied.extend(added.map(|profile| change(join(path, &profile.name), "not defined", "defined")));
    }

    fn apply(&self, _: ReloadMode, running: &mut Vec<ProfileConfig>, new: &mut Vec<ProfileConfig>) {
        for profile in new.iter_mut() {
            if let Some(kept) = running.iter_mut().find(|other| other.name == profile.name) {
                SectionRule.apply(ReloadMode::Restart, &mut kept.settings, &mut profile.settings);
                profile.clone_from(kept);
            }
        }
        running.clone_from(new);
    }

    fn values(
        &self,
        path: &str,
        all: &mut Vec<ProfileConfig>,
        _: &mut Vec<ProfileConfig>,
        list: &mut Vec<SettingValue>,
    ) {
        for profile in all {
            add_named_values(path, &profile.name, &mut profile.settings, list);
        }
    }

    /// Only the settings that differ from those of a host.
    fn list(&self, path: &str, _: ReloadMode, list: &mut Vec<SettingInfo>) {
        let file = format!("a path, in which {DOMAIN_PLACEHOLDER} stands for the domain");
        for (key, allowed) in [("name", NAME), ("certificate", &*file), ("key", &*file)] {
            list.push(SettingInfo {
                name: join(path, key),
                allowed: allowed.to_owned(),
                reload: ReloadMode::Live,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Config, String> {
        let text = format!("[[host]]\ndomain = 'example.org'\n{text}");
        Config::parse(Path::new("/etc/s.toml"), &text, &[])
            .map(|loaded| loaded.config)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn domain_gets_the_files_of_its_profile() {
        let config =
            parse("[[profile]]\nname = 'all'\ncertificate = 'all.crt'\nkey = 'all.key'\narchive_days = 7");
        let config = config.expect("no mistakes");
        let host = |name| config.profile(name).expect("it exists").host_config("a.example");
        assert_eq!(host("default").certificate, Path::new("/etc/certificates/a.example.crt"));
        assert_eq!((host("all").key, host("all").archive_days), ("/etc/all.key".into(), 7));
    }

    #[test]
    fn profile_errors_are_reported() {
        for (text, expected) in [
            ("rooms_domain = 'r.example'", "4:1: profile.0.rooms_domain: is not a profile setting"),
            ("name = 'A b'", "4:8: profile.0.name: is not a valid name"),
            ("[[profile]]", "profile.1: has the name default, which is used twice"),
            ("keep = false\narchive = true", "5:11: profile.0.archive: is true, but messages are not stored"),
        ] {
            let message = parse(&format!("[[profile]]\n{text}")).expect_err(text);
            assert!(message.contains(expected), "{message}");
        }
    }

    /// The routes for uploads exist only if the server starts with them.
    #[test]
    fn first_uploads_need_a_restart() {
        let old = parse("[host.upload]\nfile_bytes_max = 0\n").expect("no mistakes");
        let new =
            parse("[host.upload]\nfile_bytes_max = 0\n[[host]]\ndomain = 'a.example'").expect("no mistakes");
        assert!(!old.has_uploads() && !old.reloaded(&new).has_uploads());
        let waiting = Config::diff(&old, &new).needs_restart;
        assert!(
            waiting.iter().any(|change| change.setting == "host.a.example.upload.file_bytes_max"),
            "{waiting:?}"
        );
    }
}
