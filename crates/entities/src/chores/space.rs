//! Measures what an account or a room has in the store. The store keeps no sums, so its rows are read in portions.

use crate::pubsub::model::item::ITEMS;
use crate::room::collection::AFFILIATIONS;
use crate::user::collection::ROSTER;
use stentor_engine::{Collection, Key, LogId, Query, Rows};

/// Rows that are read at once.
const PORTION: u32 = 200;
/// The collections that people can fill: contacts, profiles, pictures, keys and private data.
const OF_ACCOUNT: &[Collection] = &[ROSTER, ITEMS, Collection("vcard"), Collection("private")];
const OF_ROOM: &[Collection] = &[AFFILIATIONS, Collection("vcard")];

/// The count of one owner, complete or not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Measure {
    /// The entries of its log: archived messages, and those that wait.
    pub messages: u64,
    /// The size of these entries and of its records, before the store compresses them.
    pub bytes: u64,
    /// The parts that are not read yet. `None` before the first read.
    rest: Option<Vec<Part>>,
}

/// The place at which a part of an owner's data goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    /// The log, behind this id.
    Log(u64),
    /// The collection with this number, behind this name.
    Records(usize, Option<Box<str>>),
}

impl Measure {
    /// The questions for the next portion. There are none once the count is complete.
    pub fn queries(&mut self, owner: &Key) -> Vec<Query> {
        let collections = if matches!(owner, Key::Room(_)) { OF_ROOM } else { OF_ACCOUNT };
        let all = || (0..collections.len()).map(|at| Part::Records(at, None)).chain([Part::Log(0)]).collect();
        let query = |part: &Part| match part {
            Part::Log(after) => Some(Query::LogAfter { after: LogId(*after), limit: PORTION }),
            Part::Records(at, after) => Some(Query::Records {
                collection: *collections.get(*at)?,
                after: after.clone(),
                limit: PORTION,
            }),
        };
        self.rest.get_or_insert_with(all).iter().filter_map(query).collect()
    }

    /// Adds the answers to [`Self::queries`].
    pub fn add(&mut self, answers: &[Rows]) {
        let mut rest = Vec::new();
        for (part, rows) in self.rest.iter().flatten().zip(answers) {
            let is_full = |count: usize| count >= PORTION as usize;
            let bytes: usize = match (part, rows) {
                (Part::Log(_), Rows::Log(rows)) => {
                    self.messages = self.messages.saturating_add(rows.len() as u64);
                    rest.extend(rows.last().filter(|_| is_full(rows.len())).map(|row| Part::Log(row.id.0)));
                    rows.iter().map(|row| row.value.len()).sum()
                }
                (Part::Records(at, _), Rows::Records(records)) => {
                    let last = records.last().filter(|_| is_full(records.len()));
                    rest.extend(last.map(|record| Part::Records(*at, Some(record.key.clone()))));
                    records.iter().map(|record| record.key.len() + record.value.len()).sum()
                }
                _ => 0,
            };
            self.bytes = self.bytes.saturating_add(bytes as u64);
        }
        self.rest = Some(rest);
    }
}
