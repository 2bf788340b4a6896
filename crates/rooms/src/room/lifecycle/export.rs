//! The export of a room.

use super::RoomSubject;
use crate::listeners::each_of_room as each;
use crate::room::RoomListener;
use crate::room::occupants::HATS_RECORD;
use std::sync::LazyLock;
use stentor_engine::StoredRecord;
use stentor_entity_core::mutes::{MUTED_PREFIX, OMITTED_MUTES};
use stentor_entity_core::room_model::collection::{AFFILIATIONS, ROOM, VOICES};
use stentor_entity_core::room_model::{AffiliationRecord, RoomConfig};
use stentor_entity_core::state::stored;
use stentor_entity_core::transfer::{ExportStage, omitted_script_data};
use stentor_transfer::TransferRecord;

/// The data that a room exports.
pub static EXPORTED: LazyLock<Vec<ExportStage>> = LazyLock::new(|| {
    let mut all = vec![
        ExportStage::Records(ROOM, export_room_record),
        ExportStage::Records(AFFILIATIONS, |record| {
            let AffiliationRecord { affiliation, nick, reason, .. } = stored::decode(&record.value)?;
            let jid = record.key.to_string();
            let affiliation = affiliation.name().to_owned();
            Some(vec![(
                0,
                TransferRecord::Affiliation { node: String::new(), jid, affiliation, nick, reason },
            )])
        }),
        ExportStage::Omitted(ROOM, |record| match &*record.key {
            HATS_RECORD => Some("hats in rooms"),
            key if key.starts_with(MUTED_PREFIX) => Some(OMITTED_MUTES),
            _ => omitted_script_data(record),
        }),
        ExportStage::Omitted(ROOM, |record| {
            let is_hidden =
                &*record.key == "config" && stored::decode::<RoomConfig>(&record.value)?.hides_history;
            is_hidden.then_some("members' access to the earlier messages of rooms with hidehistory")
        }),
        ExportStage::Omitted(VOICES, |_| Some("voice grants in rooms")),
    ];
    each!(L => all.extend(L::EXPORTED));
    all.push(ExportStage::Log(ROOM, "revealed"));
    all
});

fn export_room_record(record: &StoredRecord) -> Option<Vec<(u64, TransferRecord)>> {
    let piece = match &*record.key {
        "config" => {
            let fields = stored::decode::<RoomConfig>(&record.value)?.fields().into_iter();
            let fields = fields.map(|field| (field.name.to_owned(), field.values)).collect();
            Some(TransferRecord::Settings { node: String::new(), fields })
        }
        "subject" => stored::decode::<Option<RoomSubject>>(&record.value)?
            .map(|subject| TransferRecord::Subject { at: subject.at, xml: subject.stanza }),
        "founded" => {
            let founded: serde_json::Value = stored::decode(&record.value)?;
            Some(TransferRecord::OccupantKey(founded.get("secret")?.as_str()?.to_owned()))
        }
        _ => None,
    };
    Some(piece.map(|piece| (0, piece)).into_iter().collect())
}
