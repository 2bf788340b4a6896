//! The affiliations of a service's node that do not fit into its record. Each has a record of its own in [`NODE`], so
//! that a node can have a member for each subscription. Owners are always in the node's record.

use super::records::NODE;
use super::{ENTITIES_MAX, NodeAffiliation, NodeRecord, PubSubError};
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, FormatChange, FormatLevel, StoredRecord};
use stentor_transfer::TransferRecord;

/// Affiliations of a service's node: one for each of its 100,000 subscriptions, and some for its other people.
const AFFILIATIONS_MAX: usize = 100_000 + ENTITIES_MAX;
/// The beginning of a record's name, before the bare JID. It sorts after `node`, which an export needs first.
const PREFIX: &str = "rights ";

#[derive(Serialize, Deserialize)]
struct AffiliationRecord {
    v: u8,
    affiliation: NodeAffiliation,
}

/// The bare JID and the affiliation in a record of [`NODE`]. `None` if it cannot be read, or is another kind of record.
fn parse(record: &StoredRecord) -> Option<(&str, NodeAffiliation)> {
    let who = record.key.strip_prefix(PREFIX)?;
    Some((who, stored::decode::<AffiliationRecord>(&record.value)?.affiliation))
}

/// The export of a record of [`NODE`], which is empty for another kind of record. `None` if it cannot be read.
pub fn export(record: &StoredRecord) -> Option<Vec<(u64, TransferRecord)>> {
    if !record.key.starts_with(PREFIX) {
        return Some(Vec::new());
    }
    let (who, affiliation) = parse(record)?;
    Some(vec![(0, affiliation.export("", who))])
}

impl NodeRecord {
    /// Restores the further affiliations from the records of [`NODE`].
    pub fn recover_overflow(&mut self, records: &[StoredRecord]) {
        self.overflow =
            records.iter().filter_map(parse).map(|(who, affiliation)| (who.into(), affiliation)).collect();
    }

    /// Deletes the further affiliations, with their records.
    pub fn delete_overflow(&mut self, effects: &mut Effects) {
        for who in std::mem::take(&mut self.overflow).into_keys() {
            effects.delete(NODE, format!("{PREFIX}{who}"));
        }
    }

    /// Checks that a service's node can take these changes of affiliations. Their bare JIDs must be distinct.
    pub fn check_affiliation_capacity<'a>(
        &self,
        level: FormatLevel,
        changes: impl IntoIterator<Item = (&'a str, Option<NodeAffiliation>)>,
    ) -> Result<(), PubSubError> {
        const OWNER: Option<NodeAffiliation> = Some(NodeAffiliation::Owner);
        let mut added = 0;
        let mut added_owners = 0;
        for (who, after) in changes {
            let before = self.affiliation(who);
            added += isize::from(after.is_some()) - isize::from(before.is_some());
            added_owners += isize::from(after == OWNER) - isize::from(before == OWNER);
        }
        let max =
            if level.allows(FormatChange::OverflowAffiliations) { AFFILIATIONS_MAX } else { ENTITIES_MAX };
        if added > 0 && (self.affiliations.len() + self.overflow.len()).saturating_add_signed(added) > max {
            return Err(PubSubError::QuotaExceeded("A node", max as u64, "affiliations"));
        }
        if added_owners > 0 && self.owners().count().saturating_add_signed(added_owners) > ENTITIES_MAX {
            return Err(PubSubError::QuotaExceeded("A node", ENTITIES_MAX as u64, "owners"));
        }
        Ok(())
    }

    /// Gives somebody an affiliation at a service's node, or takes it away, after [`Self::check_affiliation_capacity`].
    /// The caller stores the node's record.
    pub fn put_affiliation(
        &mut self,
        who: &str,
        affiliation: Option<NodeAffiliation>,
        effects: &mut Effects,
    ) {
        self.affiliations.remove(who);
        if let Some(affiliation) = affiliation {
            if affiliation != NodeAffiliation::Owner && self.affiliations.len() >= ENTITIES_MAX {
                self.overflow.insert(who.into(), affiliation);
                effects.put(
                    NODE,
                    format!("{PREFIX}{who}"),
                    stored::encode(&AffiliationRecord { v: 1, affiliation }),
                );
                return;
            }
            self.affiliations.insert(who.into(), affiliation);
        }
        if self.overflow.remove(who).is_some() {
            effects.delete(NODE, format!("{PREFIX}{who}"));
        }
    }
}
