//! Where a directory has its people and groups, and which attributes they have.

use ldap3::{dn_escape, ldap_escape};

/// Stands for the XMPP domain in bases, filters and the suffix of names.
const DOMAIN: &str = "{domain}";
/// Stands for the present time in filters, as Active Directory counts it.
const NOW: &str = "{now}";
/// The seconds from 1601, where that count begins, to 1970.
const SECONDS_BEFORE_1970: u64 = 11_644_473_600;

/// The attribute in which Active Directory marks a disabled account. Each of its users has one.
pub const ACCOUNT_CONTROL: &str = "userAccountControl";
/// The standard classes of groups.
const GROUP_CLASSES: &str = "(objectClass=group)(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)\
    (objectClass=groupOfEntries)(objectClass=groupOfMembers)(objectClass=posixGroup)";

/// A usual kind of directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LdapPreset {
    /// Microsoft's, or Samba's.
    ActiveDirectory,
    /// `inetOrgPerson`, with groups that list DNs.
    #[default]
    GroupOfNames,
    /// `posixAccount`, with groups that list names (RFC 2307).
    PosixGroup,
}

/// The bases, filters and attributes of a directory. Filters follow RFC 4515. An empty string disables that part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapSchema {
    /// It decides how a person's primary group is found.
    pub preset: LdapPreset,
    /// The DN below which people are searched.
    pub base: String,
    /// Matches the people who get an account.
    pub user_filter: String,
    /// Matches the users who are disabled, among those that `user_filter` matches.
    pub disabled_filter: String,
    /// Holds the localpart.
    pub name_attribute: String,
    /// The text after the localpart in that attribute, such as `@example.org`.
    pub name_suffix: String,
    /// Holds a value that no other person ever gets.
    pub id_attribute: String,
    /// Holds the name for contact lists. Without a value, `cn` is used.
    pub display_name_attribute: String,
    /// The DN below which groups are searched.
    pub group_base: String,
    /// Matches the groups that appear on contact lists.
    pub group_filter: String,
    /// Holds a group's name.
    pub group_name_attribute: String,
    /// Lists a group's members, by DN or by name.
    pub member_attribute: String,
}

impl LdapSchema {
    /// The filters and attributes of a preset, without bases.
    pub fn from_preset(preset: LdapPreset) -> Self {
        // OpenLDAP's password policy has this time for a lock by an administrator. 389 Directory Server has the flag.
        let locked = "(|(pwdAccountLockedTime=000001010000Z)(nsAccountLock=TRUE))";
        let [user_filter, disabled_filter, name_attribute, id_attribute, group_filter, member_attribute] =
            match preset {
                LdapPreset::ActiveDirectory => [
                    "(&(objectCategory=person)(objectClass=user))",
                    "(|(userAccountControl:1.2.840.113556.1.4.803:=2)(&(accountExpires>=1)(accountExpires<={now})))",
                    "sAMAccountName",
                    "objectGUID",
                    "(&(objectClass=group)(!(isCriticalSystemObject=TRUE)))",
                    "member",
                ],
                LdapPreset::GroupOfNames => {
                    ["(objectClass=inetOrgPerson)", locked, "uid", "entryUUID", "(objectClass=groupOfNames)", "member"]
                }
                LdapPreset::PosixGroup => {
                    ["(objectClass=posixAccount)", locked, "uid", "entryUUID", "(objectClass=posixGroup)", "memberUid"]
                }
            }
            .map(str::to_owned);
        Self {
            preset,
            base: String::new(),
            user_filter,
            disabled_filter,
            name_attribute,
            name_suffix: String::new(),
            id_attribute,
            display_name_attribute: "displayName".to_owned(),
            group_base: String::new(),
            group_filter,
            group_name_attribute: "cn".to_owned(),
            member_attribute,
        }
    }

    /// The schema for one domain at this moment, without placeholders.
    pub(super) fn for_domain(&self, domain: &str) -> Self {
        let base = |text: &str| text.replace(DOMAIN, &dn_escape(domain));
        Self {
            base: base(&self.base),
            user_filter: fill_placeholders(&self.user_filter, domain),
            disabled_filter: fill_placeholders(&self.disabled_filter, domain),
            name_suffix: self.name_suffix.replace(DOMAIN, domain),
            group_base: base(&self.group_base),
            group_filter: fill_placeholders(&self.group_filter, domain),
            ..self.clone()
        }
    }

    /// The filter for the person with this localpart, or for all people.
    pub(super) fn users_filter(&self, localpart: Option<&str>) -> String {
        format!("(&{}{})", self.user_filter, self.name_filter(localpart))
    }

    /// The filter for all entries with this localpart, or with any.
    pub(super) fn name_filter(&self, localpart: Option<&str>) -> String {
        let name = localpart.map_or("*".into(), ldap_escape);
        format!("({}={name}{})", self.name_attribute, ldap_escape(&self.name_suffix))
    }

    /// The filter for the disabled user with this localpart, or for all disabled users. They need a separate search,
    /// because a negated filter matches nobody if the directory does not know its attribute (RFC 4511 4.5.1.7).
    pub(super) fn disabled_users_filter(&self, localpart: Option<&str>) -> Option<String> {
        (!self.disabled_filter.is_empty())
            .then(|| format!("(&{}{})", self.users_filter(localpart), self.disabled_filter))
    }

    /// True if the filters need [`ACCOUNT_CONTROL`] to find out who is disabled.
    pub(super) fn uses_account_control(&self) -> bool {
        let attribute = ACCOUNT_CONTROL.to_lowercase();
        [&self.user_filter, &self.disabled_filter]
            .iter()
            .any(|filter| filter.to_lowercase().contains(&attribute))
    }

    /// The filter for a member that is itself a group. `group_filter` alone can match people too.
    pub(super) fn nested_group_filter(&self) -> String {
        format!("(|{GROUP_CLASSES}(&{}({}=*)))", self.group_filter, self.member_attribute)
    }
}

fn fill_placeholders(filter: &str, domain: &str) -> String {
    let seconds = stentor_files::unix_time().as_secs();
    let now = (seconds + SECONDS_BEFORE_1970).saturating_mul(10_000_000);
    compact(filter).replace(NOW, &now.to_string()).replace(DOMAIN, &ldap_escape(domain))
}

/// Removes blanks and line ends between the parts of a filter. Blanks in values stay, since a value has no
/// unescaped parenthesis.
fn compact(filter: &str) -> String {
    let parts = filter.split_inclusive(['(', ')']).map(str::trim_start);
    parts
        .flat_map(|part| part.strip_suffix('(').map_or([part, ""], |before| [before.trim_end(), "("]))
        .collect()
}

/// True if the text is one filter in parentheses (RFC 4515). It may have blanks between its parts.
pub fn is_filter(text: &str) -> bool {
    let text = compact(text);
    text.starts_with('(') && ldap3::parse_filter(text).is_ok()
}

/// True if the text is the name or the number of an attribute (RFC 4512 2.5).
pub fn is_attribute(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.;".contains(&byte))
        && is_filter(&format!("({text}=*)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text_in_filters() {
        let schema = LdapSchema {
            name_suffix: "@{domain}".to_owned(),
            ..LdapSchema::from_preset(LdapPreset::GroupOfNames)
        };
        for (localpart, expected) in [
            (None, "*"),
            (Some("*"), r"\2a"),
            (Some("a)(uid=*"), r"a\29\28uid=\2a"),
            (Some(r"\2a{now}"), r"\5c2a{now}"),
        ] {
            let filter = schema.for_domain("example.org").users_filter(localpart);
            assert_eq!(filter, format!("(&(objectClass=inetOrgPerson)(uid={expected}@example.org))"));
            assert!(is_filter(&filter), "{filter}");
        }
    }

    #[test]
    fn presets_have_valid_filters() {
        for preset in [LdapPreset::ActiveDirectory, LdapPreset::GroupOfNames, LdapPreset::PosixGroup] {
            let schema = LdapSchema::from_preset(preset).for_domain("example.org");
            let disabled = schema.disabled_users_filter(None).unwrap();
            assert!(is_filter(&disabled) && !disabled.contains('{') && is_filter(&schema.group_filter));
            assert!(is_filter(&schema.nested_group_filter()));
        }
    }

    #[test]
    fn blanks_between_parts_are_dropped() {
        let filter = " (&\n  (cn= a b ) (! ( ou=c))\r\n)\n";
        assert!(is_filter(filter));
        assert_eq!(fill_placeholders(filter, "example.org"), "(&(cn= a b )(!(ou=c)))");
    }
}
