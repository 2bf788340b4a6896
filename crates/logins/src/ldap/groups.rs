//! Lists the groups of a directory, with the people in them and in their nested groups.

use std::collections::{BTreeSet, HashMap, HashSet};

use stentor_xmpp::prepare_localpart;

use super::connection::{LdapCallError, LdapConnection, LdapSearch, SearchSize};
use super::dn::normalised;
use super::entry::LdapEntry;
use super::limits::{LOOKUPS_MAX, PAGES_MAX};
use super::primary_group::PrimaryGroupKey;
use super::schema::LdapSchema;
use super::users::{LdapUserStatus, LdapUsers, entry_id};

/// A group of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapGroup {
    /// The DN of its entry.
    pub dn: String,
    /// Its name. It is empty if the entry shows none.
    pub name: String,
    /// Its `id_attribute`, which stays the same if the group is renamed.
    pub id: Option<String>,
    /// The localparts of its people, also of the disabled ones.
    pub members: BTreeSet<String>,
}

/// The direct members of a group.
#[derive(Default)]
struct DirectGroupMembers<'a> {
    users: Vec<&'a str>,
    /// The normalised DNs of all other members.
    others: Vec<String>,
}

/// The people, by the ways in which a group can name them.
struct LdapUserIndex<'a> {
    users: &'a LdapUsers,
    by_dn: HashMap<String, &'a str>,
    by_primary_group: HashMap<PrimaryGroupKey, Vec<&'a str>>,
}

/// The groups that the schema selects.
pub(super) async fn list(
    connection: &mut LdapConnection,
    schema: &LdapSchema,
    users: &LdapUsers,
) -> Result<Vec<LdapGroup>, LdapCallError> {
    let mut attributes = vec![&*schema.group_name_attribute, &schema.member_attribute, &schema.id_attribute];
    attributes.extend(PrimaryGroupKey::group_attributes(schema.preset));
    let attributes = &attributes[..];
    let nested_filter = schema.nested_group_filter();
    let search = LdapSearch { base: &schema.group_base, filter: &schema.group_filter, attributes };
    let mut unread = Vec::new();
    connection.search(search, SearchSize::Many, |entry| unread.push(entry)).await?;
    let name =
        |entry: &LdapEntry| entry.texts(&schema.group_name_attribute).min().unwrap_or_default().to_owned();
    let selected: Vec<_> =
        unread.iter().map(|entry| (entry.dn.clone(), name(entry), entry_id(schema, entry))).collect();
    let mut unread: Vec<_> =
        unread.into_iter().filter_map(|entry| Some((normalised(&entry.dn)?, entry))).collect();
    let mut seen: HashSet<_> = unread.iter().map(|(dn, _)| dn.clone()).collect();
    let index = LdapUserIndex::new(users).await;
    let mut groups = HashMap::new();
    while let Some((dn, entry)) = unread.pop() {
        let mut members =
            DirectGroupMembers { users: index.with_primary_group(schema, &entry), others: Vec::new() };
        for value in member_values(connection, &schema.member_attribute, entry).await? {
            let Some(other) = index.add(&value, &mut members) else { continue };
            // It may be a group that the filter does not select. Its people count too.
            if seen.insert(other.clone()) {
                if seen.len() > selected.len() + LOOKUPS_MAX {
                    return Err(LdapCallError::Request(format!(
                        "groups have more than {LOOKUPS_MAX} members that are not users"
                    )));
                }
                let nested = LdapSearch { base: without_uid(&value), filter: &nested_filter, attributes };
                unread.extend(connection.read(nested).await?.map(|entry| (other, entry)));
            }
        }
        groups.insert(dn, members);
        tokio::task::yield_now().await;
    }
    Ok(selected
        .into_iter()
        .map(|(dn, name, id)| LdapGroup { members: flattened(&groups, &dn), dn, name, id })
        .collect())
}

/// All values of the attribute. If the entry has only a range of them, the rest is read from the server.
async fn member_values(
    connection: &mut LdapConnection,
    attribute: &str,
    mut entry: LdapEntry,
) -> Result<Vec<String>, LdapCallError> {
    let dn = entry.dn.clone();
    let mut values = Vec::new();
    for _ in 0..PAGES_MAX {
        values.extend(entry.texts(attribute).map(str::to_owned));
        let Some(next) = entry.next_range(attribute) else { return Ok(values) };
        let range = format!("{attribute};range={next}-*");
        match connection
            .read(LdapSearch { base: &dn, filter: "(objectClass=*)", attributes: &[&range] })
            .await?
        {
            Some(more) if more.next_range(attribute).is_none_or(|after| after > next) => entry = more,
            _ => break,
        }
    }
    Err(LdapCallError::Request(format!("the server did not send all members of {dn}")))
}

/// A value of `uniqueMember` may have a bit string after its DN (RFC 4517 3.3.21).
fn without_uid(value: &str) -> &str {
    value.rsplit_once("#'").filter(|(_, bits)| bits.ends_with("'B")).map_or(value, |(dn, _)| dn)
}

impl<'a> LdapUserIndex<'a> {
    async fn new(users: &'a LdapUsers) -> Self {
        let mut index = Self { users, by_dn: HashMap::new(), by_primary_group: HashMap::new() };
        for (name, status) in &users.by_name {
            let (LdapUserStatus::Enabled { dn, primary_group, .. }
            | LdapUserStatus::Disabled { dn, primary_group }) = status
            else {
                continue;
            };
            // A user with several names is listed in groups under the first.
            let Some(dn) = normalised(dn).filter(|dn| !index.by_dn.contains_key(dn)) else { continue };
            index.by_dn.insert(dn, name);
            if let Some(key) = primary_group {
                index.by_primary_group.entry(key.clone()).or_default().push(name);
            }
            tokio::task::consume_budget().await;
        }
        index
    }

    fn with_primary_group(&self, schema: &LdapSchema, group: &LdapEntry) -> Vec<&'a str> {
        let key = PrimaryGroupKey::of_group(schema.preset, group);
        key.and_then(|key| self.by_primary_group.get(&key)).cloned().unwrap_or_default()
    }

    /// Adds a member that is named by a DN or by a localpart. Returns the normalised DN if it is not a person's.
    fn add(&self, value: &str, members: &mut DirectGroupMembers<'a>) -> Option<String> {
        let Some(dn) = normalised(without_uid(value)) else {
            let (name, status) = self.users.by_name.get_key_value(&*prepare_localpart(value).ok()?)?;
            if !matches!(status, LdapUserStatus::Ambiguous(_)) {
                members.users.push(name.as_str());
            }
            return None;
        };
        if let Some(name) = self.by_dn.get(&dn) {
            members.users.push(name);
            return None;
        }
        members.others.push(dn.clone());
        Some(dn)
    }
}

/// The people in a group and in all groups within it. Groups may contain each other.
fn flattened(groups: &HashMap<String, DirectGroupMembers<'_>>, dn: &str) -> BTreeSet<String> {
    let dn = normalised(dn).unwrap_or_default();
    let mut users = BTreeSet::new();
    let mut seen = HashSet::from([&dn]);
    let mut rest = vec![&dn];
    while let Some(dn) = rest.pop() {
        let Some(members) = groups.get(dn) else { continue };
        users.extend(members.users.iter().map(|name| (*name).to_owned()));
        for other in &members.others {
            if seen.insert(other) {
                rest.push(other);
            }
        }
    }
    users
}
