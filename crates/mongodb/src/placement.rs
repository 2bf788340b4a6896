//! Which slots are on the same shard. It only saves work: a transaction that reaches several shards after all is still
//! correct.

use crate::connection::MongoConnection;
use crate::error::MongoCallError;
use crate::layout::{KeyRange, ROWS, slot_start};
use crate::limits::PLACEMENT_TIMES;
use mongodb::bson::doc;
use std::collections::HashMap;
use stentor_engine::Slot;

/// For each slot, its *anchor*: the last slot on the same shard. The balancer moves the first ones first.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ShardPlacement(Vec<u16>);

/// A range of keys on one shard.
pub(crate) struct ShardChunk {
    /// Its lowest key. That of the first chunk is empty.
    pub(crate) start: String,
    pub(crate) shard: String,
}

/// The full name of the sharded collection.
pub(crate) fn namespace(connection: &MongoConnection) -> String {
    format!("{}.{ROWS}", connection.database().name())
}

/// The chunks in order. There are none without shards.
pub(crate) fn chunks(connection: &MongoConnection) -> Result<Vec<ShardChunk>, MongoCallError> {
    let mut chunks = Vec::new();
    for collection in connection.read_config_collection(
        "collections",
        doc! { "_id": namespace(connection) },
        PLACEMENT_TIMES.1,
    )? {
        let filter = doc! { "uuid": collection.get_binary("uuid")?.to_binary() };
        for chunk in connection.read_config_collection("chunks", filter, PLACEMENT_TIMES.1)? {
            let start = chunk.get_document("min")?.get_str("_id").unwrap_or_default().to_owned();
            chunks.push(ShardChunk { start, shard: chunk.get_str("shard")?.to_owned() });
        }
    }
    chunks.sort_by(|one, other| one.start.cmp(&other.start));
    Ok(chunks)
}

impl ShardPlacement {
    /// A slot counts as being where its lanes' documents are.
    pub(crate) fn from_chunks(chunks: &[ShardChunk]) -> Self {
        let shard = |slot: Slot| {
            let key = format!("{}!", slot_start(slot.number()));
            let before = chunks.partition_point(|chunk| chunk.start <= key);
            chunks.get(before.saturating_sub(1)).map(|chunk| &chunk.shard)
        };
        let anchors: HashMap<_, _> = Slot::all().map(|slot| (shard(slot), slot.number())).collect();
        Self(Slot::all().map(|slot| anchors.get(&shard(slot)).copied().unwrap_or_default()).collect())
    }

    pub(crate) fn anchor(&self, slot: Slot) -> u16 {
        self.0.get(usize::from(slot.number())).copied().unwrap_or_default()
    }

    /// The number of shards that have slots.
    pub(crate) fn shards(&self) -> usize {
        Slot::all().filter(|slot| self.anchor(*slot) == slot.number()).count()
    }

    /// All keys, in ranges that are on one shard each.
    pub(crate) fn spans(&self) -> Vec<KeyRange> {
        let mut end = 0;
        let key_range = |run: &[u16]| {
            let start = end;
            end += u16::try_from(run.len()).unwrap_or_default();
            (slot_start(start), slot_start(end))
        };
        self.0.chunk_by(|one, next| one == next).map(key_range).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_of_a_shard_have_one_anchor() {
        let chunks = [("", "a"), ("400ua@b.org", "b"), ("800", "a")];
        let placement = ShardPlacement::from_chunks(
            &chunks.map(|(start, shard)| ShardChunk { start: start.into(), shard: shard.into() }),
        );
        let anchors = [0, 0x400, 0x401, 0x7ff, 0x800].map(|slot| placement.anchor(Slot::new(slot).unwrap()));
        assert_eq!(anchors, [0xfff, 0xfff, 0x7ff, 0x7ff, 0xfff]);
        let spans =
            [("000", "401"), ("401", "800"), ("800", "g")].map(|(start, end)| (start.into(), end.into()));
        assert_eq!(placement.spans(), spans);
        assert_eq!(ShardPlacement::from_chunks(&[]).spans(), [("000".into(), "g".into())]);
    }
}
