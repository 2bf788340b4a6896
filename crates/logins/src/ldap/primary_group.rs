//! Primary groups. Such a group does not list its people: each person's entry names it.

use super::entry::LdapEntry;
use super::schema::LdapPreset;

const SID: &str = "objectSid";
const RELATIVE_ID: &str = "primaryGroupID";
const GID: &str = "gidNumber";
const CLASS: &str = "objectClass";

/// The value by which a person names a primary group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PrimaryGroupKey {
    /// The whole SID. Its last number alone is not unique: each domain of a forest or a trust has a group 513.
    Sid(Box<[u8]>),
    /// The `gidNumber` (RFC 2307).
    Gid(u32),
}

impl PrimaryGroupKey {
    /// The attributes that [`Self::of_person`] reads.
    pub(super) fn person_attributes(preset: LdapPreset) -> &'static [&'static str] {
        match preset {
            LdapPreset::ActiveDirectory => &[SID, RELATIVE_ID],
            LdapPreset::GroupOfNames => &[],
            LdapPreset::PosixGroup => &[GID],
        }
    }

    /// The attributes that [`Self::of_group`] reads.
    pub(super) fn group_attributes(preset: LdapPreset) -> &'static [&'static str] {
        match preset {
            LdapPreset::ActiveDirectory => &[SID],
            LdapPreset::GroupOfNames => &[],
            LdapPreset::PosixGroup => &[GID, CLASS],
        }
    }

    /// The key of a person's primary group.
    pub(super) fn of_person(preset: LdapPreset, person: &LdapEntry) -> Option<Self> {
        match preset {
            // The group is in the person's domain, so the two SIDs differ only in their last four bytes.
            LdapPreset::ActiveDirectory => {
                let (domain, _) = person.values(SID).next()?.split_last_chunk::<4>()?;
                let relative_id = number(person, RELATIVE_ID)?.to_le_bytes();
                Some(Self::Sid([domain, &relative_id[..]].concat().into()))
            }
            LdapPreset::GroupOfNames => None,
            LdapPreset::PosixGroup => number(person, GID).map(Self::Gid),
        }
    }

    /// The key by which people name this entry as their primary group.
    pub(super) fn of_group(preset: LdapPreset, group: &LdapEntry) -> Option<Self> {
        // A person has a `gidNumber` too.
        let is_posix_group = group.texts(CLASS).any(|class| class.eq_ignore_ascii_case("posixGroup"));
        match preset {
            LdapPreset::ActiveDirectory => group.values(SID).next().map(|sid| Self::Sid(sid.into())),
            LdapPreset::PosixGroup if is_posix_group => number(group, GID).map(Self::Gid),
            LdapPreset::PosixGroup | LdapPreset::GroupOfNames => None,
        }
    }
}

fn number(entry: &LdapEntry, attribute: &str) -> Option<u32> {
    entry.texts(attribute).find_map(|number| number.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sid(domain: u32, relative_id: u32) -> Vec<u8> {
        let numbers = [21, domain, domain, domain, relative_id].map(u32::to_le_bytes).concat();
        [&[1, 5, 0, 0, 0, 0, 0, 5], &numbers[..]].concat()
    }

    #[test]
    fn primary_group_is_in_the_persons_domain() {
        let preset = LdapPreset::ActiveDirectory;
        let person = LdapEntry::with_values("cn=ann", &[(SID, &sid(1, 1104)), (RELATIVE_ID, b"513")]);
        for (domain, relative_id, expected) in [(1, 513, true), (2, 513, false), (1, 1104, false)] {
            let group = LdapEntry::with_values("cn=users", &[(SID, &sid(domain, relative_id))]);
            let is_primary =
                PrimaryGroupKey::of_person(preset, &person) == PrimaryGroupKey::of_group(preset, &group);
            assert_eq!(is_primary, expected, "{domain} {relative_id}");
        }
    }

    #[test]
    fn person_is_no_primary_group() {
        for (class, expected) in [("posixGroup", Some(PrimaryGroupKey::Gid(100))), ("posixAccount", None)] {
            let entry = LdapEntry::with_values("cn=a", &[(CLASS, class.as_bytes()), (GID, b"100")]);
            assert_eq!(PrimaryGroupKey::of_group(LdapPreset::PosixGroup, &entry), expected, "{class}");
        }
    }
}
