//! The one document of the collection `register`: the routing table, the leases, and the server's secret. A change is
//! one conditional write, so a member that hangs can hold no lock here.
//!
//! | field | is |
//! |---|---|
//! | `format` | the format level, which is also the version of the layout |
//! | `revision` | a number that grows with each change, except for renewals |
//! | `version`, `table` | the version of the routing table, and the rest of it as JSON |
//! | `leases` | for each member's id, its `counter`, and the id of its last `renewal` |
//! | `alone` | the revision with which a server without a cluster has opened the store |
//! | `fence` | the writers that the last change must still stop, see `fence.rs` |
//! | `name`, `secret` | the name of the cluster, and the secret of its servers |

use crate::connection::{Connection, Level};
use crate::fence::Fence;
use crate::layout::Holder;
use crate::level;
use crate::trouble::Trouble;
use mongodb::bson::{Bson, Document, doc};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use stentor_engine::{Epoch, FormatLevel, Member, MemberId, Owner, Slot, Table};

pub(crate) const REGISTER: &str = "register";
pub(crate) const KEY: &str = "cluster";

/// One revision of the document.
pub(crate) struct Cluster {
    pub(crate) revision: i64,
    pub(crate) table: Table,
    /// For each slot that has an owner, the version of the table by which it last moved.
    pub(crate) moved: BTreeMap<Slot, u64>,
    /// The last id that a member was given.
    pub(crate) last_member: u64,
    pub(crate) alone: Option<i64>,
    pub(crate) fence: Option<Fence>,
    /// All fields.
    pub(crate) document: Document,
}

#[derive(Default, Serialize, Deserialize)]
struct StoredTable {
    last_member: u64,
    members: BTreeMap<MemberId, Member>,
    /// The slot, its member, its epoch, and the version by which it moved.
    slots: Vec<(u16, MemberId, u64, u64)>,
}

/// The field with a member's lease.
pub(crate) fn lease(member: MemberId) -> String {
    format!("leases.{}", member.0)
}

/// The counters in a document that has the field `leases`, ascending.
pub(crate) fn counters(document: &Document) -> Result<BTreeMap<MemberId, u64>, Trouble> {
    let counter = |(member, lease): (&String, &Bson)| {
        Some((MemberId(member.parse().ok()?), lease.as_document()?.get_i64("counter").ok()?.cast_unsigned()))
    };
    let counters: Option<_> = document.get_document("leases")?.iter().map(counter).collect();
    counters.ok_or_else(|| Trouble::Final("a lease cannot be read".to_owned()))
}

/// Some fields of the document, or all if `projection` is empty. `None` in a new database.
pub(crate) fn fields(
    connection: &Connection,
    projection: Document,
    level: Level,
    time: Duration,
) -> Result<Option<Document>, Trouble> {
    let find = doc! { "find": REGISTER, "filter": { "_id": KEY }, "projection": projection };
    let found = connection.find(find, level, time).wait()?;
    if level == Level::Confirmed {
        connection.saw(Some(found.time));
    }
    Ok(found.documents.into_iter().next().map(Document::try_from).transpose()?)
}

/// The error for a document that has disappeared from an open store.
pub(crate) fn missing() -> Trouble {
    Trouble::Final(format!("the collection {REGISTER:?} is empty"))
}

/// The fields of a new store.
pub(crate) fn first_revision() -> Document {
    doc! { "format": level::stored(FormatLevel::NEWEST), "revision": 0_i64, "version": 0_i64, "table": json(&StoredTable::default()), "leases": {} }
}

fn json(table: &StoredTable) -> String {
    // It consists of numbers, strings and addresses, which JSON can always represent.
    serde_json::to_string(table).unwrap_or_default()
}

impl Cluster {
    /// The present revision.
    pub(crate) fn read(connection: &Connection, time: Duration) -> Result<Self, Trouble> {
        let document = fields(connection, doc! {}, Level::Confirmed, time)?.ok_or_else(missing)?;
        let stored: StoredTable = serde_json::from_str(document.get_str("table")?)
            .map_err(|error| Trouble::Final(format!("the routing table cannot be read: {error}")))?;
        let slots = stored.slots.iter().filter_map(|(number, member, epoch, moved)| {
            Some((Slot::new(*number)?, Owner { member: Some(*member), epoch: Epoch(*epoch) }, *moved))
        });
        let (version, owners) = (document.get_i64("version")?.cast_unsigned(), slots.clone());
        Ok(Self {
            revision: document.get_i64("revision")?,
            table: Table::from_parts(version, stored.members, owners.map(|(slot, owner, _)| (slot, owner))),
            moved: slots.map(|(slot, _, moved)| (slot, moved)).collect(),
            last_member: stored.last_member,
            alone: document.get_i64("alone").ok(),
            fence: document.get_document("fence").ok().map(Fence::read).transpose()?,
            document,
        })
    }

    /// True if this writer was not removed.
    pub(crate) fn has(&self, holder: Holder) -> bool {
        match holder {
            Holder::Member(member) => self.table.member(member).is_some(),
            Holder::Alone(opening) => self.alone == Some(opening),
        }
    }

    /// Stores this as the next revision, if the document is unchanged and has the fields of `condition`. `set` and
    /// `unset` change further fields. Returns false if nothing was changed.
    pub(crate) fn write(
        &mut self,
        connection: &Connection,
        mut condition: Document,
        (mut set, unset): (Document, Document),
        time: Duration,
    ) -> Result<bool, Trouble> {
        let slots = self.moved.iter().filter_map(|(slot, moved)| {
            let Owner { member, epoch } = self.table.owner(*slot);
            Some((slot.number(), member?, epoch.0, *moved))
        });
        let table = StoredTable {
            last_member: self.last_member,
            members: self.table.members().clone(),
            slots: slots.collect(),
        };
        condition.extend(doc! { "_id": KEY, "revision": self.revision });
        self.revision += 1;
        set.extend(doc! {
            "revision": self.revision,
            "version": self.table.version().cast_signed(),
            "table": json(&table),
            "alone": self.alone,
            "fence": self.fence.as_ref().map(Fence::document),
        });
        update(connection, condition, doc! { "$set": set, "$unset": unset }, time)
    }
}

/// Changes the document if it meets the condition, and says whether it did.
pub(crate) fn update(
    connection: &Connection,
    condition: Document,
    change: Document,
    time: Duration,
) -> Result<bool, Trouble> {
    let command = doc! { "update": REGISTER, "updates": [{ "q": condition, "u": change }] };
    let answer = connection.write(command, time).wait()?;
    connection.saw(answer.get_timestamp("operationTime").ok());
    Ok(answer.get_i32("n")? == 1)
}
