//! Finds the stored group for each group of a listing. The directory's id decides. Names count only where one side has
//! no such id, or where an operator says that all ids are new.

use std::collections::{BTreeMap, HashMap};

use stentor_entity_core::groups::GroupRecord;
use stentor_logins::ldap::LdapGroup;

use crate::groups::group_id;

/// The groups of a listing, compared with the stored ones.
pub(super) struct GroupMatches {
    /// Each listed group with the id of its stored group. A new one has none.
    pub(super) pairs: Vec<(LdapGroup, Option<String>)>,
    /// The groups that nothing tells apart. They are left out, so that the people of one never see the room of another.
    pub(super) ambiguous: Vec<LdapGroup>,
    /// The ids of the stored groups that the listing lacks.
    pub(super) removed: Vec<String>,
}

/// A key by which a listed group is matched with a stored one: a function for each side.
type GroupMatchKey = (fn(&LdapGroup) -> Option<String>, fn(&str, &GroupRecord) -> Option<String>);

/// The match keys, the most reliable first. Only the directory's id can bring a deleted group back.
const MATCH_KEYS: [GroupMatchKey; 3] = [
    (|group| group.id.clone(), |_, head| head.entry.clone()),
    (|group| Some(group.name.clone()), |_, head| head.exists.then(|| head.name.clone())),
    (|group| group_id(&group.name), |id, head| head.exists.then(|| id.to_owned())),
];

impl GroupMatches {
    pub(super) fn new(groups: Vec<LdapGroup>, stored: Vec<(String, GroupRecord)>, relinks: bool) -> Self {
        // An entry that changes during a listing can come twice.
        let groups: BTreeMap<_, _> = groups.into_iter().map(|group| (group.dn.clone(), group)).collect();
        let mut pairs: Vec<(LdapGroup, Option<String>)> =
            groups.into_values().map(|group| (group, None)).collect();
        let entries = counts(pairs.iter().filter_map(|(group, _)| group.id.clone()));
        for (group, _) in &mut pairs {
            if group.id.as_ref().is_some_and(|id| entries.get(id) != Some(&1)) {
                group.id = None;
            }
        }
        let mut stored: BTreeMap<_, _> = stored.into_iter().collect();
        for (of_group, of_head) in MATCH_KEYS {
            let rest = pairs.iter().filter(|(_, id)| id.is_none());
            let listed = counts(rest.filter_map(|(group, _)| of_group(group)));
            // Several stored groups can have one key. An existing group then wins over a deleted one.
            let mut heads: Vec<_> = stored.iter().collect();
            heads.sort_by_key(|(_, group_record)| group_record.exists);
            let ids: HashMap<_, _> = heads
                .into_iter()
                .filter_map(|(id, group_record)| Some((of_head(id, group_record)?, id.clone())))
                .collect();
            for (group, id) in pairs.iter_mut().filter(|(_, id)| id.is_none()) {
                let found =
                    of_group(group).filter(|key| listed.get(key) == Some(&1)).and_then(|key| ids.get(&key));
                let entry = found.and_then(|id| stored.get(id)?.entry.as_ref());
                if relinks || entry.zip(group.id.as_ref()).is_none_or(|(stored, given)| stored == given) {
                    *id = found.and_then(|id| stored.remove_entry(id)).map(|(id, _)| id);
                }
            }
        }
        let names = counts(pairs.iter().filter(|(_, id)| id.is_none()).map(|(group, _)| group.name.clone()));
        let ambiguous = pairs.extract_if(.., |(group, id)| {
            id.is_none() && group.id.is_none() && names.get(&group.name) != Some(&1)
        });
        let ambiguous = ambiguous.map(|(group, _)| group).collect();
        Self {
            pairs,
            ambiguous,
            removed: stored.into_iter().filter(|(_, head)| head.exists).map(|(id, _)| id).collect(),
        }
    }
}

fn counts(keys: impl Iterator<Item = String>) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    for key in keys {
        *counts.entry(key).or_default() += 1;
    }
    counts
}
