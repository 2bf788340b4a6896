//! `[host.login.ldap]`: the directory that checks the logins of a domain.

use stentor_logins::LdapSettings;
use stentor_logins::ldap::{LdapPreset, LdapSchema, LdapUrl, StartTlsPolicy, is_attribute, is_dn, is_filter};

use super::rule::{BoolRule, ChoiceRule, IntegerRule, ListSettingRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, live};
use super::tree::{ConfigNode, ConfigTable, ConfigValue};
use crate::limits::{LDAP_SERVERS_MAX, LDAP_TEXT_BYTES_MAX};

const PRESETS: ChoiceRule<LdapPreset> = ChoiceRule(&[
    ("active-directory", LdapPreset::ActiveDirectory),
    ("groupOfNames", LdapPreset::GroupOfNames),
    ("posixGroup", LdapPreset::PosixGroup),
]);
const STARTTLS: ChoiceRule<StartTlsPolicy> = ChoiceRule(&[
    ("auto", StartTlsPolicy::Auto),
    ("always", StartTlsPolicy::Always),
    ("never", StartTlsPolicy::Never),
]);

const DN: ValidatedTextRule =
    ValidatedTextRule { is_valid: is_dn, allowed: "a DN, such as \"ou=people,dc=example,dc=org\"" };
const DN_OR_NONE: ValidatedTextRule =
    ValidatedTextRule { is_valid: |text| text.is_empty() || is_dn(text), allowed: "a DN, or \"\"" };
const FILTER: ValidatedTextRule = ValidatedTextRule {
    is_valid: is_filter,
    allowed: "a filter in parentheses (RFC 4515), such as \"(objectClass=person)\"",
};
const FILTER_OR_NONE: ValidatedTextRule = ValidatedTextRule {
    is_valid: |text| text.is_empty() || is_filter(text),
    allowed: "a filter in parentheses (RFC 4515), or \"\"",
};
const ATTRIBUTE: ValidatedTextRule =
    ValidatedTextRule { is_valid: is_attribute, allowed: "the name of an attribute" };
const ATTRIBUTE_OR_NONE: ValidatedTextRule = ValidatedTextRule {
    is_valid: |text| text.is_empty() || is_attribute(text),
    allowed: "the name of an attribute, or \"\"",
};
const ACCOUNT: ValidatedTextRule = ValidatedTextRule {
    is_valid: |text| !text.is_empty(),
    allowed: "a DN, or for Active Directory also \"NAME@DOMAIN\"",
};
const SUFFIX: ValidatedTextRule =
    ValidatedTextRule { is_valid: |_| true, allowed: "a string, such as \"@example.org\"" };

impl ConfigSection for LdapSettings {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live(
            "servers",
            &FieldBinding(
                |settings: &mut Self| &mut settings.servers,
                ListSettingRule { item: LdapUrlRule, min: 0, max: LDAP_SERVERS_MAX },
            ),
        ),
        live("starttls", &FieldBinding(|settings: &mut Self| &mut settings.starttls, STARTTLS)),
        live("bind_dn", &FieldBinding(|settings: &mut Self| &mut settings.bind_dn, OptionalRule(ACCOUNT))),
        live(
            "bind_password_file",
            &FieldBinding(|settings: &mut Self| &mut settings.bind_password_file, OptionalRule(PathRule)),
        ),
        live("preset", &FieldBinding(|settings: &mut Self| &mut settings.schema.preset, PRESETS)),
        live("base", &FieldBinding(|settings: &mut Self| &mut settings.schema.base, DN)),
        live("user_filter", &FieldBinding(|settings: &mut Self| &mut settings.schema.user_filter, FILTER)),
        live(
            "disabled_filter",
            &FieldBinding(|settings: &mut Self| &mut settings.schema.disabled_filter, FILTER_OR_NONE),
        ),
        live(
            "name_attribute",
            &FieldBinding(|settings: &mut Self| &mut settings.schema.name_attribute, ATTRIBUTE),
        ),
        live("name_suffix", &FieldBinding(|settings: &mut Self| &mut settings.schema.name_suffix, SUFFIX)),
        live(
            "id_attribute",
            &FieldBinding(|settings: &mut Self| &mut settings.schema.id_attribute, ATTRIBUTE_OR_NONE),
        ),
        live(
            "display_name_attribute",
            &FieldBinding(|settings: &mut Self| &mut settings.schema.display_name_attribute, ATTRIBUTE),
        ),
        live("group_base", &FieldBinding(|settings: &mut Self| &mut settings.schema.group_base, DN_OR_NONE)),
        live("group_filter", &FieldBinding(|settings: &mut Self| &mut settings.schema.group_filter, FILTER)),
        live(
            "group_name_attribute",
            &FieldBinding(|settings: &mut Self| &mut settings.schema.group_name_attribute, ATTRIBUTE),
        ),
        live(
            "member_attribute",
            &FieldBinding(|settings: &mut Self| &mut settings.schema.member_attribute, ATTRIBUTE),
        ),
        live("group_rooms", &FieldBinding(|settings: &mut Self| &mut settings.group_rooms, BoolRule)),
        live(
            "disable_percent_max",
            &FieldBinding(
                |settings: &mut Self| &mut settings.disable_percent_max,
                IntegerRule { min: 0, max: 100, unit: "percent" },
            ),
        ),
    ];

    /// The preset gives the filters and attributes that are not written.
    fn apply_dependent_defaults(&mut self, table: &ConfigTable) {
        let preset = LdapSchema::from_preset(self.schema.preset);
        let schema = &mut self.schema;
        for (key, field, value) in [
            ("user_filter", &mut schema.user_filter, preset.user_filter),
            ("disabled_filter", &mut schema.disabled_filter, preset.disabled_filter),
            ("name_attribute", &mut schema.name_attribute, preset.name_attribute),
            ("id_attribute", &mut schema.id_attribute, preset.id_attribute),
            ("group_filter", &mut schema.group_filter, preset.group_filter),
            ("member_attribute", &mut schema.member_attribute, preset.member_attribute),
        ] {
            if table.get(key).is_none() {
                *field = value;
            }
        }
    }
}

/// Reports settings that are missing or do not fit together. `login` is the table that has chosen this provider.
pub(super) fn check(settings: &LdapSettings, login: &ConfigNode, reader: &mut ConfigReader) {
    let table = login.get("ldap");
    let written = |key: &str| table.and_then(|table| table.get(key));
    let mut report = |key: &str, what: &str, allowed: &str| {
        let location = &written(key).or(table).unwrap_or(login).location;
        reader.within(&format!("ldap.{key}"), |reader| {
            reader.report(location, what.to_owned(), allowed.to_owned())
        });
    };
    let is_empty = |node: &ConfigNode| matches!(&node.value, ConfigValue::List(items) if items.is_empty());
    if written("servers").is_none_or(is_empty) {
        report("servers", "lists no server", "a list, such as [\"ldaps://ldap.example.org\"]");
    }
    if written("base").is_none() {
        report("base", "is not set", DN.allowed);
    }
    match (written("bind_dn"), written("bind_password_file")) {
        (Some(_), None) => {
            report(
                "bind_password_file",
                "is not set, but bind_dn is",
                "a file whose first line is the password",
            );
        }
        (None, Some(_)) => report("bind_dn", "is not set, but bind_password_file is", ACCOUNT.allowed),
        _ => {}
    }
    if settings.group_rooms && written("group_base").and_then(ConfigNode::text).is_none_or(str::is_empty) {
        report(
            "group_rooms",
            "is true, but without group_base there are no groups",
            "false, or true with group_base",
        );
    }
}

/// A text that a function accepts.
struct ValidatedTextRule {
    is_valid: fn(&str) -> bool,
    allowed: &'static str,
}

impl ValueRule<String> for ValidatedTextRule {
    fn allowed(&self) -> String {
        self.allowed.to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        let what = match text.len() {
            bytes if bytes > LDAP_TEXT_BYTES_MAX => format!("has more than {LDAP_TEXT_BYTES_MAX} bytes"),
            _ if (self.is_valid)(text) => return Some(text.to_owned()),
            _ => format!("is {text:?}"),
        };
        reader.report(&node.location, what, self.allowed());
        None
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

struct LdapUrlRule;

impl ValueRule<LdapUrl> for LdapUrlRule {
    fn allowed(&self) -> String {
        "\"ldaps://HOST\" or \"ldap://HOST\", with an optional \":PORT\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<LdapUrl> {
        let text = reader.expect_text(node, || self.allowed())?;
        let url = LdapUrl::parse(text);
        if url.is_none() {
            // The text before an @ may be a password, so the error does not quote it.
            let what = if text.contains('@') { "has a user name".to_owned() } else { format!("is {text:?}") };
            reader.report(&node.location, what, self.allowed());
        }
        url
    }

    fn format_value(&self, value: &LdapUrl) -> String {
        value.to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::Config;

    const MINIMAL_CONFIG: &str = "servers = ['ldaps://dc.example.org']\nbase = 'dc=example,dc=org'\n";

    fn parse(text: &str) -> Result<LdapSettings, String> {
        let text = format!(
            "[[host]]\ndomain = 'example.org'\n[host.login]\nprovider = 'ldap'\n[host.login.ldap]\n{text}"
        );
        let loaded =
            Config::parse(Path::new("/etc/s.toml"), &text, &[]).map_err(|error| error.to_string())?;
        Ok(loaded.config.hosts[0].login.ldap.clone())
    }

    #[test]
    fn explicit_attributes_override_the_preset() {
        let more =
            "name_attribute = 'mail'\npreset = 'active-directory'\nbind_dn = 'a@b'\nbind_password_file = 'p'";
        let settings = parse(&format!("{MINIMAL_CONFIG}{more}")).unwrap();
        let base = "dc=example,dc=org".to_owned();
        let name_attribute = "mail".to_owned();
        assert_eq!(
            settings.schema,
            LdapSchema { base, name_attribute, ..LdapSchema::from_preset(LdapPreset::ActiveDirectory) }
        );
        assert_eq!(settings.bind_password_file.unwrap(), Path::new("/etc/p"));
    }

    #[test]
    fn each_error_is_reported_once() {
        let with = |more: &str| format!("{MINIMAL_CONFIG}{more}");
        for (text, expected) in [
            (MINIMAL_CONFIG.replace("servers", "#"), "5:1: host.0.login.ldap.servers: lists no server"),
            (MINIMAL_CONFIG.replace("'ldaps://dc.example.org'", ""), "servers: lists no server"),
            (MINIMAL_CONFIG.replace("ldaps://", ""), "servers: is \"dc.example.org\""),
            (MINIMAL_CONFIG.replace("//", "//a:secret@"), "servers: has a user name;"),
            (MINIMAL_CONFIG.replace("base", "#"), "base: is not set"),
            (MINIMAL_CONFIG.replace("dc=example,dc=", "example."), "base: is \"example.org\""),
            (with("bind_dn = 'cn=a'"), "bind_password_file: is not set"),
            (with("bind_password_file = 'p'"), "bind_dn: is not set"),
            (with("user_filter = 'uid=a'"), "user_filter: is \"uid=a\""),
            (with("group_filter = '(&(a=b)'"), "group_filter: is"),
            (with("name_attribute = 'uid=*)(cn'"), "name_attribute: is"),
            (with(&format!("user_filter = '{}'", "(!".repeat(9_000))), "has more than"),
            (with("preset = 'posixgroup'"), "did you mean"),
            (with("group_rooms = true"), "without group_base"),
        ] {
            let message = parse(&text).expect_err(&text);
            assert!(message.contains(expected) && message.lines().count() == 1, "{message}");
        }
    }
}
