//! Finds the stored group for each group of a listing. The directory's id decides. Names count only where one side has
//! no such id, or where an operator says that all ids are new.

use std::collections::{BTreeMap, HashMap};

use stentor_entity_core::groups::GroupRecord;
use stentor_logins::ldap::LdapGroup;

use crate::groups::group_id;
use crate::limits::EXTERNAL_ID_BYTES_MAX;

/// A group of a listing, with its stored group.
pub(super) struct GroupMatch {
    pub(super) listed: LdapGroup,
    /// The id of the stored group. A new group has none.
    pub(super) id: Option<String>,
    /// True if the stored group is restricted. A new group inherits that from the last one that had its name.
    pub(super) is_restricted: bool,
}

/// The groups of a listing, compared with the stored ones.
pub(super) struct GroupMatches {
    pub(super) pairs: Vec<GroupMatch>,
    /// The groups that nothing tells apart. They are left out, so that the people of one never see the room of another.
    pub(super) ambiguous: Vec<GroupMatch>,
    /// The active stored groups that the listing lacks, by id.
    pub(super) missing: BTreeMap<String, GroupRecord>,
}

/// A key by which a listed group is matched with a stored one: a function for each side. The last argument is true if the
/// stored group may be matched by its name.
type GroupMatchKey = (fn(&LdapGroup) -> Option<String>, fn(&str, &GroupRecord, bool) -> Option<String>);

/// The match keys, the most reliable first.
const MATCH_KEYS: [GroupMatchKey; 3] = [
    (|group| group.id.clone(), |_, head, _| head.entry.clone()),
    (|group| Some(group.name.clone()), |_, head, is_named| is_named.then(|| head.name.clone())),
    (|group| group_id(&group.name), |id, _, is_named| is_named.then(|| id.to_owned())),
];

/// True for a stored group that is neither deleted nor dormant.
pub(super) fn is_active(head: &GroupRecord) -> bool {
    head.exists && !head.is_dormant
}

impl GroupMatches {
    pub(super) fn new(groups: &[LdapGroup], stored: Vec<(String, GroupRecord)>, relinks: bool) -> Self {
        let stored: BTreeMap<_, _> = stored.into_iter().collect();
        let mut unmatched = stored.clone();
        let mut pairs = distinct_groups(groups);
        for key in MATCH_KEYS {
            match_by(key, &mut pairs, &mut unmatched, relinks);
        }
        inherit_restrictions(&mut pairs, &stored);
        let names =
            counts(pairs.iter().filter(|pair| pair.id.is_none()).map(|pair| pair.listed.name.clone()));
        let ambiguous = pairs.extract_if(.., |pair| {
            pair.id.is_none() && pair.listed.id.is_none() && names.get(&pair.listed.name) != Some(&1)
        });
        let ambiguous = ambiguous.collect();
        unmatched.retain(|_, head| is_active(head));
        Self { pairs, ambiguous, missing: unmatched }
    }
}

/// Each group once, without an id that is too long or not unique.
fn distinct_groups(groups: &[LdapGroup]) -> Vec<GroupMatch> {
    // An entry that changes during a listing can come twice.
    let groups: BTreeMap<_, _> = groups.iter().map(|group| (&group.dn, group)).collect();
    let entries = counts(groups.values().filter_map(|group| group.id.clone()));
    let mut pairs = Vec::new();
    for mut listed in groups.into_values().cloned() {
        listed.id = listed.id.filter(|id| id.len() <= EXTERNAL_ID_BYTES_MAX && entries.get(id) == Some(&1));
        pairs.push(GroupMatch { listed, id: None, is_restricted: false });
    }
    pairs
}

/// Matches the remaining groups by one key. Only the directory's id or an operator brings a dormant group back.
fn match_by(
    (of_group, of_head): GroupMatchKey,
    pairs: &mut [GroupMatch],
    unmatched: &mut BTreeMap<String, GroupRecord>,
    relinks: bool,
) {
    let rest = pairs.iter().filter(|pair| pair.id.is_none());
    let listed = counts(rest.filter_map(|pair| of_group(&pair.listed)));
    // Several stored groups can have one key. An active group then wins, and otherwise the newest.
    let mut heads: Vec<_> = unmatched.iter().collect();
    heads.sort_by_key(|(_, head)| (is_active(head), head.exists, head.created));
    let ids: HashMap<_, _> = heads
        .into_iter()
        .filter_map(|(id, head)| {
            Some((of_head(id, head, is_active(head) || relinks && head.exists)?, id.clone()))
        })
        .collect();
    for pair in pairs.iter_mut().filter(|pair| pair.id.is_none()) {
        let key = of_group(&pair.listed).filter(|key| listed.get(key) == Some(&1));
        let Some(id) = key.and_then(|key| ids.get(&key)) else { continue };
        let Some(head) = unmatched.get(id) else { continue };
        let entries = head.entry.as_ref().zip(pair.listed.id.as_ref());
        if relinks || entries.is_none_or(|(stored, given)| stored == given) {
            pair.id = Some(id.clone());
            pair.is_restricted = head.is_restricted;
            unmatched.remove(id);
        }
    }
}

/// Restricts each new group whose name a restricted group has lost: one that is missing, dormant or deleted, or that this
/// listing renames. Of several, the newest decides, so that a lifted restriction does not return.
fn inherit_restrictions(pairs: &mut [GroupMatch], stored: &BTreeMap<String, GroupRecord>) {
    let listed_names: HashMap<&String, Option<String>> =
        pairs.iter().filter_map(|pair| Some((pair.id.as_ref()?, group_id(&pair.listed.name)))).collect();
    let mut heads: Vec<_> = stored.iter().collect();
    heads.sort_by_key(|(_, head)| head.created);
    let mut lost_names = HashMap::new();
    for (id, head) in heads {
        let name = group_id(&head.name);
        if listed_names.get(id) != Some(&name) {
            lost_names.insert(name, head.is_restricted);
        }
    }
    for pair in pairs.iter_mut().filter(|pair| pair.id.is_none()) {
        pair.is_restricted = lost_names.get(&group_id(&pair.listed.name)) == Some(&true);
    }
}

fn counts(keys: impl Iterator<Item = String>) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    for key in keys {
        *counts.entry(key).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A stored group is `id name entry`, followed by its flags. The result has `id` or `new` for each listed group.
    fn check(stored: &[&str], listed: &[(&str, &str)], relinks: bool, expected: &str) {
        let stored = stored.iter().zip(1..).map(|(text, created)| {
            let [id, name, entry] = [0, 1, 2].map(|index| text.split(' ').nth(index).unwrap().to_owned());
            let mut head = GroupRecord::default();
            head.name = name;
            head.entry = Some(entry);
            head.created = Some(created);
            head.exists = !text.contains("deleted");
            head.is_dormant = text.contains("dormant");
            head.is_restricted = text.contains("restricted");
            (id, head)
        });
        let group = |(name, entry): &(&str, &str)| LdapGroup {
            dn: format!("cn={entry}"),
            name: (*name).to_owned(),
            id: Some((*entry).to_owned()),
            members: Default::default(),
        };
        let matches = GroupMatches::new(&Vec::from_iter(listed.iter().map(group)), stored.collect(), relinks);
        let pairs = matches.pairs.iter().map(|pair| {
            let restriction = if pair.is_restricted { " restricted" } else { "" };
            format!("{}{restriction}", pair.id.as_deref().unwrap_or("new"))
        });
        let missing = matches.missing.keys().map(|id| format!("{id} missing"));
        assert_eq!(pairs.chain(missing).collect::<Vec<_>>().join(", "), expected);
    }

    #[test]
    fn dormant_group_returns_only_with_its_entry() {
        check(&["5a 5a 1 dormant"], &[("6a", "1")], false, "5a");
        check(&["5a 5a 1 dormant"], &[("5a", "2")], false, "new");
        check(&["5a 5a 1 dormant"], &[("5a", "2")], true, "5a");
    }

    #[test]
    fn recreated_group_inherits_the_last_restriction() {
        check(&["5a 5a 1 restricted"], &[("5A", "2")], false, "new restricted, 5a missing");
        check(&["5a 5a 1 restricted dormant"], &[("5a", "2"), ("6a", "3")], false, "new restricted, new");
        check(&["5a 5a 1 restricted deleted"], &[("5a", "2")], false, "new restricted");
        check(&["5a 5a 1 restricted"], &[("6a", "1"), ("5a", "2")], false, "5a restricted, new restricted");
        check(&["5a 5a 1 restricted"], &[("5a", "1"), ("5a", "2")], false, "5a restricted, new");
        check(&["5a 5a 1 restricted dormant", "5a-2 5a 2"], &[("5a", "3")], false, "new, 5a-2 missing");
    }
}
