//! Finds people, and turns their entries into localparts. A login and a listing do that alike, so they never disagree.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashSet};

use stentor_xmpp::prepare_localpart;

use super::connection::{LdapCallError, LdapConnection, LdapSearch, NO_ATTRIBUTES, SearchSize};
use super::entry::LdapEntry;
use super::primary_group::PrimaryGroupKey;
use super::schema::{ACCOUNT_CONTROL, LdapSchema};
use crate::ProviderIdentity;

/// The time of the last change of a password, by OpenLDAP's password policy and by Active Directory.
const PASSWORD_CHANGED: [&str; 2] = ["pwdChangedTime", "pwdLastSet"];

/// The status of one localpart in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LdapUserStatus {
    /// One person who may log in.
    Enabled {
        /// The person.
        identity: ProviderIdentity,
        /// The DN of the entry.
        dn: String,
        /// The person's primary group.
        primary_group: Option<PrimaryGroupKey>,
    },
    /// Only entries that are disabled.
    Disabled {
        /// The DN of the first of them.
        dn: String,
        /// Its primary group.
        primary_group: Option<PrimaryGroupKey>,
    },
    /// It is not clear who has the name, for this reason. Nobody logs in with it, and its account stays as it is.
    Ambiguous(String),
}

/// The people that a search has found.
#[derive(Debug, Default)]
pub struct LdapUsers {
    /// By their prepared localparts.
    pub by_name: BTreeMap<String, LdapUserStatus>,
    /// A line for each name that is no valid localpart.
    pub invalid: Vec<String>,
    /// The localparts that count as enabled only because their [`ACCOUNT_CONTROL`] cannot be read. A bind still shows
    /// whether they are.
    pub unconfirmed: BTreeSet<String>,
}

impl LdapUsers {
    /// The person with this localpart, or all people. A directory compares names loosely, so there may be others too.
    pub(super) async fn find(
        connection: &mut LdapConnection,
        schema: &LdapSchema,
        localpart: Option<&str>,
    ) -> Result<Self, LdapCallError> {
        let base = &*schema.base;
        let size = if localpart.is_some() { SearchSize::Few } else { SearchSize::Many };
        let mut disabled = HashSet::new();
        if let Some(filter) = &schema.disabled_users_filter(localpart) {
            let search = LdapSearch { base, filter, attributes: NO_ATTRIBUTES };
            connection.search(search, size, |entry| disabled.extend([entry.dn])).await?;
        }
        let mut attributes =
            vec![&*schema.name_attribute, &schema.id_attribute, &schema.display_name_attribute, "cn"];
        attributes.extend(PASSWORD_CHANGED);
        attributes.extend(PrimaryGroupKey::person_attributes(schema.preset));
        if schema.uses_account_control() {
            attributes.push(ACCOUNT_CONTROL);
        }
        let search = LdapSearch { base, filter: &schema.users_filter(localpart), attributes: &attributes };
        let mut people = Self::default();
        connection
            .search(search, size, |entry| people.add(schema, &entry, disabled.contains(&entry.dn)))
            .await?;
        Ok(people)
    }

    /// An entry with several names counts under each.
    fn add(&mut self, schema: &LdapSchema, entry: &LdapEntry, is_disabled: bool) {
        let attribute = &schema.name_attribute;
        if entry.texts(attribute).next().is_none() {
            self.invalid.push(format!("{}: its {attribute} cannot be read", entry.dn));
        }
        for name in entry.texts(attribute).filter_map(|value| without_suffix(value, &schema.name_suffix)) {
            match prepare_localpart(name) {
                Ok(user) if is_disabled => {
                    let primary_group = PrimaryGroupKey::of_person(schema.preset, entry);
                    self.insert(&user, LdapUserStatus::Disabled { dn: entry.dn.clone(), primary_group })
                }
                Ok(user) => {
                    if is_state_hidden(schema, entry) {
                        self.unconfirmed.insert(user.to_string());
                    }
                    self.insert(&user, enabled(schema, entry, &user));
                }
                Err(_) if is_disabled => {}
                Err(_) => self.invalid.push(format!("{}: {name:?} is not a valid account name", entry.dn)),
            }
        }
    }

    fn insert(&mut self, user: &str, status: LdapUserStatus) {
        let mut entry = match self.by_name.entry(user.to_owned()) {
            Entry::Vacant(entry) => {
                entry.insert(status);
                return;
            }
            Entry::Occupied(entry) => entry,
        };
        let merged = match (entry.get(), status) {
            (_, LdapUserStatus::Disabled { .. }) => return,
            (LdapUserStatus::Disabled { .. }, status) => status,
            // An entry that changes during a listing can be returned twice.
            (LdapUserStatus::Enabled { dn: one, .. }, LdapUserStatus::Enabled { dn: other, .. })
                if *one == other =>
            {
                return;
            }
            (LdapUserStatus::Enabled { dn: one, .. }, LdapUserStatus::Enabled { dn: other, .. }) => {
                LdapUserStatus::Ambiguous(format!("both {one} and {other} have the name {user}"))
            }
            _ => LdapUserStatus::Ambiguous(format!("several entries have the name {user}")),
        };
        entry.insert(merged);
    }
}

fn without_suffix<'a>(value: &'a str, suffix: &str) -> Option<&'a str> {
    let (name, end) = value.split_at_checked(value.len().checked_sub(suffix.len())?)?;
    (end.to_lowercase() == suffix.to_lowercase()).then_some(name)
}

/// True if the directory hides whether this person is disabled. A filter on a hidden attribute matches nobody.
fn is_state_hidden(schema: &LdapSchema, entry: &LdapEntry) -> bool {
    entry.values(ACCOUNT_CONTROL).next().is_none() && schema.uses_account_control()
}

fn enabled(schema: &LdapSchema, entry: &LdapEntry, user: &str) -> LdapUserStatus {
    let dn = entry.dn.clone();
    let attribute = &schema.id_attribute;
    let id = entry_id(schema, entry);
    if id.is_none() && !attribute.is_empty() {
        return LdapUserStatus::Ambiguous(format!("{dn} has no readable {attribute} (id_attribute)"));
    }
    let name = entry.texts(&schema.display_name_attribute).chain(entry.texts("cn")).next().map(str::to_owned);
    let changed = PASSWORD_CHANGED.iter().find_map(|attribute| entry.texts(attribute).next());
    // The same permission hides the time. Once it is granted, that must not look like a new password.
    let password_changed = match changed {
        None if is_state_hidden(schema, entry) => None,
        changed => Some(changed.unwrap_or_default().to_owned()),
    };
    LdapUserStatus::Enabled {
        identity: ProviderIdentity {
            user: user.to_owned(),
            name,
            id,
            issuer: "ldap".to_owned(),
            password_changed,
            claims: None,
            issued_at: None,
        },
        dn,
        primary_group: PrimaryGroupKey::of_person(schema.preset, entry),
    }
}

/// The id of a person or a group.
pub(super) fn entry_id(schema: &LdapSchema, entry: &LdapEntry) -> Option<String> {
    entry.values(&schema.id_attribute).next().map(|value| id_text(&schema.id_attribute, value))
}

/// An id as text. `objectGUID` has the form that the tools of Active Directory show. Other bytes are hexadecimal.
fn id_text(attribute: &str, value: &[u8]) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    match value {
        [a, b, c, d, e, f, g, h, i, j, rest @ ..] if attribute.eq_ignore_ascii_case("objectGUID") => {
            [&[*d, *c, *b, *a][..], &[*f, *e], &[*h, *g], &[*i, *j], rest].map(hex).join("-")
        }
        _ if value.iter().all(u8::is_ascii_graphic) => String::from_utf8_lossy(value).into_owned(),
        _ => hex(value),
    }
}

#[cfg(test)]
mod tests {
    use super::super::LdapPreset;
    use super::*;
    use std::assert_matches;

    /// Each entry is a name, with `!` before it if it is disabled.
    fn check(suffix: &str, entries: &[&str], expected: &str) {
        let schema = LdapSchema {
            name_suffix: suffix.to_owned(),
            ..LdapSchema::from_preset(LdapPreset::GroupOfNames)
        };
        let mut ldap_users = LdapUsers::default();
        for (number, name) in entries.iter().enumerate() {
            let values = [("UID", name.trim_start_matches('!').as_bytes()), ("entryUUID", b"1")];
            ldap_users.add(
                &schema,
                &LdapEntry::with_values(&format!("cn={number}"), &values),
                name.starts_with('!'),
            );
        }
        let shown = ldap_users.by_name.iter().map(|(name, status)| match status {
            LdapUserStatus::Enabled { dn, .. } => format!("{name} is {dn}"),
            LdapUserStatus::Disabled { .. } => format!("{name} is disabled"),
            LdapUserStatus::Ambiguous(why) => why.clone(),
        });
        assert_eq!(shown.chain(ldap_users.invalid).collect::<Vec<_>>().join("; "), expected);
    }

    #[test]
    fn each_localpart_has_one_owner() {
        check("", &["Juliet", "!romeo"], "juliet is cn=0; romeo is disabled");
        check("", &["!juliet", "juliet", "!JULIET"], "juliet is cn=1");
        check("", &["juliet", "JULIET"], "both cn=0 and cn=1 have the name juliet");
        check("", &["o'brien", "!a b"], "cn=0: \"o'brien\" is not a valid account name");
        check("@example.org", &["juliet@Example.ORG", "romeo@example.net", "é"], "juliet is cn=0");
    }

    #[test]
    fn entry_without_an_id_is_ambiguous() {
        let schema = LdapSchema::from_preset(LdapPreset::GroupOfNames);
        let entry = LdapEntry::with_values("cn=a", &[]);
        assert_matches!(enabled(&schema, &entry, "a"), LdapUserStatus::Ambiguous(_));
        let schema = LdapSchema { id_attribute: String::new(), ..schema };
        assert_matches!(enabled(&schema, &entry, "a"), LdapUserStatus::Enabled { .. });
    }

    #[test]
    fn password_change_time_is_read_from_both_directories() {
        for (attribute, time) in [("pwdChangedTime", "20261227101500Z"), ("pwdLastSet", "134432757000000000")]
        {
            let entry = LdapEntry::with_values("cn=a", &[("entryUUID", b"1"), (attribute, time.as_bytes())]);
            let status = enabled(&LdapSchema::from_preset(LdapPreset::GroupOfNames), &entry, "a");
            assert_matches!(status, LdapUserStatus::Enabled { identity, .. } if identity.password_changed.as_deref() == Some(time));
        }
    }

    #[test]
    fn user_without_readable_account_control_is_unconfirmed() {
        let preset = LdapSchema::from_preset(LdapPreset::ActiveDirectory);
        let without_filter = LdapSchema { disabled_filter: String::new(), ..preset.clone() };
        for (schema, attribute, expected) in
            [(&preset, ACCOUNT_CONTROL, false), (&preset, "other", true), (&without_filter, "other", false)]
        {
            let values: [(&str, &[u8]); 3] =
                [("sAMAccountName", b"ann"), ("objectGUID", b"1"), (attribute, b"512")];
            let mut users = LdapUsers::default();
            users.add(schema, &LdapEntry::with_values("cn=ann", &values), false);
            assert_matches!(users.by_name.get("ann"), Some(LdapUserStatus::Enabled { .. }));
            assert_eq!(users.unconfirmed.contains("ann"), expected, "{attribute}");
        }
    }

    #[test]
    fn ids_become_text() {
        let bytes: Vec<u8> = (0..16).collect();
        assert_eq!(id_text("objectGUID", &bytes), "03020100-0504-0706-0809-0a0b0c0d0e0f");
        assert_eq!(id_text("guid", &bytes[..3]), "000102");
        assert_eq!(id_text("entryUUID", b"a-1"), "a-1");
    }
}
