//! The export of a room.

use super::Subject;
use super::config::Config;
use crate::listeners::each_of_room as each;
use crate::room::Listener;
use crate::room::collection::{AFFILIATIONS, ROOM};
use crate::room::rights::Affiliated;
use crate::stored;
use crate::transfer::Stage;
use std::sync::LazyLock;
use stentor_engine::Record;
use stentor_transfer::Piece;

/// The data that a room exports.
pub(crate) static EXPORTED: LazyLock<Vec<Stage>> = LazyLock::new(|| {
    let mut all = vec![
        Stage::Records(ROOM, exported_single),
        Stage::Records(AFFILIATIONS, |record| {
            let Affiliated { affiliation, nick, reason, .. } = stored::read(&record.value)?;
            let (jid, affiliation) = (record.key.to_string(), affiliation.name().to_owned());
            Some(vec![(0, Piece::Affiliation { node: String::new(), jid, affiliation, nick, reason })])
        }),
    ];
    each!(L => all.extend(L::EXPORTED));
    all.push(Stage::Log(ROOM, "revealed"));
    all
});

fn exported_single(record: &Record) -> Option<Vec<(u64, Piece)>> {
    let piece = match &*record.key {
        "config" => {
            let fields = stored::read::<Config>(&record.value)?.fields().into_iter();
            let fields = fields.map(|field| (field.name.to_owned(), field.values)).collect();
            Some(Piece::Settings { node: String::new(), fields })
        }
        "subject" => stored::read::<Option<Subject>>(&record.value)?
            .map(|it| Piece::Subject { at: it.at, xml: it.stanza }),
        "founded" => {
            let founded: serde_json::Value = stored::read(&record.value)?;
            Some(Piece::OccupantKey(founded.get("secret")?.as_str()?.to_owned()))
        }
        _ => None,
    };
    Some(piece.map(|piece| (0, piece)).into_iter().collect())
}
