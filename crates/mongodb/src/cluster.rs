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
//! | `standalone_lease` | the `counter` of that server's lease, and the name of a member that was `refused` |
//! | `fence` | the writers that the last change must still stop, see `fence.rs` |
//! | `name`, `secret` | the name of the cluster, and the secret of its servers |
//! | `restoring` | present while a restore is unfinished |

use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::MongoCallError;
use crate::fence::WriterFence;
use crate::layout::WriterId;
use crate::level;
use mongodb::bson::{Bson, Document, doc};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use stentor_engine::{ClusterMember, ClusterMemberId, Epoch, FormatLevel, RoutingTable, Slot, SlotOwner};

pub(crate) const REGISTER: &str = "register";
pub(crate) const KEY: &str = "cluster";

/// One revision of the document.
pub(crate) struct ClusterDocument {
    pub(crate) revision: i64,
    pub(crate) table: RoutingTable,
    /// For each slot that has an owner, the version of the table by which it last moved.
    pub(crate) moved: BTreeMap<Slot, u64>,
    /// The last id that a member was given.
    pub(crate) last_member: u64,
    pub(crate) standalone_revision: Option<i64>,
    pub(crate) fence: Option<WriterFence>,
    /// All fields.
    pub(crate) document: Document,
}

#[derive(Default, Serialize, Deserialize)]
struct StoredRoutingTable {
    last_member: u64,
    members: BTreeMap<ClusterMemberId, ClusterMember>,
    /// The slot, its member, its epoch, and the version by which it moved.
    slots: Vec<(u16, ClusterMemberId, u64, u64)>,
}

/// The field with a member's lease.
pub(crate) fn lease(member: ClusterMemberId) -> String {
    format!("leases.{}", member.0)
}

/// The counters in a document that has the field `leases`, ascending.
pub(crate) fn counters(document: &Document) -> Result<BTreeMap<ClusterMemberId, u64>, MongoCallError> {
    let counter = |(member, lease): (&String, &Bson)| {
        Some((
            ClusterMemberId(member.parse().ok()?),
            lease.as_document()?.get_i64("counter").ok()?.cast_unsigned(),
        ))
    };
    let counters: Option<_> = document.get_document("leases")?.iter().map(counter).collect();
    counters.ok_or_else(|| MongoCallError::Permanent("a lease cannot be read".to_owned()))
}

/// Some fields of the document, or all if `projection` is empty. `None` in a new database.
pub(crate) fn fields(
    connection: &MongoConnection,
    projection: Document,
    read_isolation: ReadIsolation,
    time: Duration,
) -> Result<Option<Document>, MongoCallError> {
    let find = doc! { "find": REGISTER, "filter": { "_id": KEY }, "projection": projection };
    let found = connection.find(find, read_isolation, time).wait()?;
    if read_isolation == ReadIsolation::Confirmed {
        connection.advance_time(Some(found.time));
    }
    Ok(found.documents.into_iter().next().map(Document::try_from).transpose()?)
}

/// The error for a document that has disappeared from an open store.
pub(crate) fn missing_document_error() -> MongoCallError {
    MongoCallError::Permanent(format!("the collection {REGISTER:?} is empty"))
}

/// The fields of a new store.
pub(crate) fn first_revision() -> Document {
    doc! { "format": level::stored(FormatLevel::NEWEST), "revision": 0_i64, "version": 0_i64, "table": json(&StoredRoutingTable::default()), "leases": {} }
}

fn json(table: &StoredRoutingTable) -> String {
    // It consists of numbers, strings and addresses, which JSON can always represent.
    serde_json::to_string(table).unwrap_or_default()
}

impl ClusterDocument {
    /// The present revision.
    pub(crate) fn read(connection: &MongoConnection, time: Duration) -> Result<Self, MongoCallError> {
        let document = fields(connection, doc! {}, ReadIsolation::Confirmed, time)?
            .ok_or_else(missing_document_error)?;
        let stored: StoredRoutingTable =
            serde_json::from_str(document.get_str("table")?).map_err(|error| {
                MongoCallError::Permanent(format!(
                    "the routing table cannot be read: {error}. Check that all cluster members run \
                     compatible versions; otherwise restore a backup"
                ))
            })?;
        let slots = stored.slots.iter().filter_map(|(number, member, epoch, moved)| {
            Some((Slot::new(*number)?, SlotOwner { member: Some(*member), epoch: Epoch(*epoch) }, *moved))
        });
        let version = document.get_i64("version")?.cast_unsigned();
        let owners = slots.clone();
        Ok(Self {
            revision: document.get_i64("revision")?,
            table: RoutingTable::from_parts(
                version,
                stored.members,
                owners.map(|(slot, owner, _)| (slot, owner)),
            ),
            moved: slots.map(|(slot, _, moved)| (slot, moved)).collect(),
            last_member: stored.last_member,
            standalone_revision: document.get_i64("alone").ok(),
            fence: document.get_document("fence").ok().map(WriterFence::read).transpose()?,
            document,
        })
    }

    /// True if this writer was not removed.
    pub(crate) fn has_writer(&self, writer: WriterId) -> bool {
        match writer {
            WriterId::Member(member) => self.table.member(member).is_some(),
            WriterId::Standalone(opening) => self.standalone_revision == Some(opening),
        }
    }

    /// Stores this as the next revision, if the document is unchanged and has the fields of `condition`. `set` and
    /// `unset` change further fields. Returns false if nothing was changed.
    pub(crate) fn write(
        &mut self,
        connection: &MongoConnection,
        mut condition: Document,
        (mut set, unset): (Document, Document),
        time: Duration,
    ) -> Result<bool, MongoCallError> {
        let slots = self.moved.iter().filter_map(|(slot, moved)| {
            let SlotOwner { member, epoch } = self.table.owner(*slot);
            Some((slot.number(), member?, epoch.0, *moved))
        });
        let table = StoredRoutingTable {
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
            "alone": self.standalone_revision,
            "fence": self.fence.as_ref().map(WriterFence::document),
        });
        update(connection, condition, doc! { "$set": set, "$unset": unset }, time)
    }
}

/// Changes the document if it meets the condition, and says whether it did.
pub(crate) fn update(
    connection: &MongoConnection,
    condition: Document,
    change: Document,
    time: Duration,
) -> Result<bool, MongoCallError> {
    let command = doc! { "update": REGISTER, "updates": [{ "q": condition, "u": change }] };
    let response = connection.write(command, time).wait()?;
    connection.advance_time(response.get_timestamp("operationTime").ok());
    Ok(response.get_i32("n")? == 1)
}
