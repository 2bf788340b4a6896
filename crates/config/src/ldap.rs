//! `[host.login.ldap]`: the directory that checks the logins of a domain.

use stentor_logins::LdapSettings;
use stentor_logins::ldap::{Preset, Schema, ServerUrl, StartTls, is_attribute, is_dn, is_filter};

use super::rule::{File, Flag, Integer, OneOf, Optional, Several};
use super::setting::{At, Component, Reader, Rule, Setting, live};
use super::tree::{Node, Table, Value};
use crate::limits::{LDAP_SERVERS_MAX, LDAP_TEXT_BYTES_MAX};

const PRESETS: OneOf<Preset> = OneOf(&[
    ("active-directory", Preset::ActiveDirectory),
    ("groupOfNames", Preset::GroupOfNames),
    ("posixGroup", Preset::PosixGroup),
]);
const STARTTLS: OneOf<StartTls> =
    OneOf(&[("auto", StartTls::Auto), ("always", StartTls::Always), ("never", StartTls::Never)]);

const DN: Text = Text { is_valid: is_dn, allowed: "a DN, such as \"ou=people,dc=example,dc=org\"" };
const DN_OR_NONE: Text = Text { is_valid: |it| it.is_empty() || is_dn(it), allowed: "a DN, or \"\"" };
const FILTER: Text = Text {
    is_valid: is_filter,
    allowed: "a filter in parentheses (RFC 4515), such as \"(objectClass=person)\"",
};
const FILTER_OR_NONE: Text = Text {
    is_valid: |it| it.is_empty() || is_filter(it),
    allowed: "a filter in parentheses (RFC 4515), or \"\"",
};
const ATTRIBUTE: Text = Text { is_valid: is_attribute, allowed: "the name of an attribute" };
const ATTRIBUTE_OR_NONE: Text =
    Text { is_valid: |it| it.is_empty() || is_attribute(it), allowed: "the name of an attribute, or \"\"" };
const ACCOUNT: Text =
    Text { is_valid: |it| !it.is_empty(), allowed: "a DN, or for Active Directory also \"NAME@DOMAIN\"" };
const SUFFIX: Text = Text { is_valid: |_| true, allowed: "a text, such as \"@example.org\"" };

impl Component for LdapSettings {
    const SETTINGS: &'static [Setting<Self>] = &[
        live(
            "servers",
            &At(|it: &mut Self| &mut it.servers, Several { item: Url, min: 0, max: LDAP_SERVERS_MAX }),
        ),
        live("starttls", &At(|it: &mut Self| &mut it.starttls, STARTTLS)),
        live("bind_dn", &At(|it: &mut Self| &mut it.bind_dn, Optional(ACCOUNT))),
        live("bind_password_file", &At(|it: &mut Self| &mut it.bind_password_file, Optional(File))),
        live("preset", &At(|it: &mut Self| &mut it.schema.preset, PRESETS)),
        live("base", &At(|it: &mut Self| &mut it.schema.base, DN)),
        live("user_filter", &At(|it: &mut Self| &mut it.schema.user_filter, FILTER)),
        live("disabled_filter", &At(|it: &mut Self| &mut it.schema.disabled_filter, FILTER_OR_NONE)),
        live("name_attribute", &At(|it: &mut Self| &mut it.schema.name_attribute, ATTRIBUTE)),
        live("name_suffix", &At(|it: &mut Self| &mut it.schema.name_suffix, SUFFIX)),
        live("id_attribute", &At(|it: &mut Self| &mut it.schema.id_attribute, ATTRIBUTE_OR_NONE)),
        live("display_name_attribute", &At(|it: &mut Self| &mut it.schema.display_name_attribute, ATTRIBUTE)),
        live("group_base", &At(|it: &mut Self| &mut it.schema.group_base, DN_OR_NONE)),
        live("group_filter", &At(|it: &mut Self| &mut it.schema.group_filter, FILTER)),
        live("group_name_attribute", &At(|it: &mut Self| &mut it.schema.group_name_attribute, ATTRIBUTE)),
        live("member_attribute", &At(|it: &mut Self| &mut it.schema.member_attribute, ATTRIBUTE)),
        live("group_rooms", &At(|it: &mut Self| &mut it.group_rooms, Flag)),
        live(
            "disable_percent_max",
            &At(|it: &mut Self| &mut it.disable_percent_max, Integer { min: 0, max: 100, unit: "percent" }),
        ),
    ];

    /// The preset gives the filters and attributes that are not written.
    fn complete(&mut self, table: &Table) {
        let (preset, schema) = (Schema::of(self.schema.preset), &mut self.schema);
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
pub(super) fn check(settings: &LdapSettings, login: &Node, reader: &mut Reader) {
    let table = login.get("ldap");
    let written = |key: &str| table.and_then(|table| table.get(key));
    let mut report = |key: &str, what: &str, allowed: &str| {
        let place = &written(key).or(table).unwrap_or(login).place;
        reader.within(&format!("ldap.{key}"), |reader| {
            reader.mistake(place, what.to_owned(), allowed.to_owned())
        });
    };
    let is_empty = |node: &Node| matches!(&node.value, Value::List(items) if items.is_empty());
    if written("servers").is_none_or(is_empty) {
        report("servers", "names no server", "a list, such as [\"ldaps://ldap.example.org\"]");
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
    if settings.group_rooms && written("group_base").and_then(Node::text).is_none_or(str::is_empty) {
        report(
            "group_rooms",
            "is true, but without group_base there are no groups",
            "false, or true with group_base",
        );
    }
}

/// A text that a function accepts.
struct Text {
    is_valid: fn(&str) -> bool,
    allowed: &'static str,
}

impl Rule<String> for Text {
    fn allowed(&self) -> String {
        self.allowed.to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        let what = match text.len() {
            bytes if bytes > LDAP_TEXT_BYTES_MAX => format!("has more than {LDAP_TEXT_BYTES_MAX} bytes"),
            _ if (self.is_valid)(text) => return Some(text.to_owned()),
            _ => format!("is {text:?}"),
        };
        reader.mistake(&node.place, what, self.allowed());
        None
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

struct Url;

impl Rule<ServerUrl> for Url {
    fn allowed(&self) -> String {
        "\"ldaps://HOST\" or \"ldap://HOST\", with \":PORT\" if it is not the usual one".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<ServerUrl> {
        let text = reader.text(node, || self.allowed())?;
        let url = ServerUrl::parse(text);
        if url.is_none() {
            // The text before an @ may be a password, so the error does not quote it.
            let what = if text.contains('@') { "has a user name".to_owned() } else { format!("is {text:?}") };
            reader.mistake(&node.place, what, self.allowed());
        }
        url
    }

    fn show(&self, value: &ServerUrl) -> String {
        value.to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::Config;

    const LEAST: &str = "servers = ['ldaps://dc.example.org']\nbase = 'dc=example,dc=org'\n";

    fn parse(text: &str) -> Result<LdapSettings, String> {
        let text = format!(
            "[[host]]\ndomain = 'example.org'\n[host.login]\nprovider = 'ldap'\n[host.login.ldap]\n{text}"
        );
        let loaded = Config::parse(Path::new("/etc/s.toml"), &text, &[]).map_err(|it| it.to_string())?;
        Ok(loaded.config.hosts[0].login.ldap.clone())
    }

    #[test]
    fn written_attributes_come_before_the_preset() {
        let more =
            "name_attribute = 'mail'\npreset = 'active-directory'\nbind_dn = 'a@b'\nbind_password_file = 'p'";
        let settings = parse(&format!("{LEAST}{more}")).unwrap();
        let (base, name_attribute) = ("dc=example,dc=org".to_owned(), "mail".to_owned());
        assert_eq!(settings.schema, Schema { base, name_attribute, ..Schema::of(Preset::ActiveDirectory) });
        assert_eq!(settings.bind_password_file.unwrap(), Path::new("/etc/p"));
    }

    #[test]
    fn each_mistake_is_named_once() {
        let with = |more: &str| format!("{LEAST}{more}");
        for (text, expected) in [
            (LEAST.replace("servers", "#"), "5:1: host.0.login.ldap.servers: names no server"),
            (LEAST.replace("'ldaps://dc.example.org'", ""), "servers: names no server"),
            (LEAST.replace("ldaps://", ""), "servers: is \"dc.example.org\""),
            (LEAST.replace("//", "//a:secret@"), "servers: has a user name;"),
            (LEAST.replace("base", "#"), "base: is not set"),
            (LEAST.replace("dc=example,dc=", "example."), "base: is \"example.org\""),
            (with("bind_dn = 'cn=a'"), "bind_password_file: is not set"),
            (with("bind_password_file = 'p'"), "bind_dn: is not set"),
            (with("user_filter = 'uid=a'"), "user_filter: is \"uid=a\""),
            (with("group_filter = '(&(a=b)'"), "group_filter: is"),
            (with("name_attribute = 'uid=*)(cn'"), "name_attribute: is"),
            (with(&format!("user_filter = '{}'", "(!".repeat(9_000))), "has more than"),
            (with("preset = 'posixgroup'"), "did you mean"),
            (with("group_rooms = true"), "without group_base"),
        ] {
            let told = parse(&text).expect_err(&text);
            assert!(told.contains(expected) && told.lines().count() == 1, "{told}");
        }
    }
}
