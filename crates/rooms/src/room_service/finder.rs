//! Finds rooms by words, and reads a bounded number of records for each request.
//!
//! A search examines the *head* of the directory: the first rooms in the requested order, and the rooms whose localpart
//! is one of the words. In a small directory, that is all. In a large one, it also examines the rooms that the index
//! has for the rarest word ([`search_terms`]). The index finds words by their beginning.
//!
//! If even the rarest word has more rooms than one request examines, the result is read in batches. The rooms of the
//! head come first, and then the others in the order of the index. The last id of a page says where to continue.

use super::xep_0433_search::{ChannelSearch, result};
use std::collections::{BTreeMap, HashSet};
use stentor_engine::{StoreQuery, StoredRecord};
use stentor_entity_core::directory::{
    DirectoryIndex, LISTINGS, PUBLIC_LISTINGS, parse_listings, query_after, query_between, query_by_names,
};
use stentor_entity_core::room_model::search_terms::{self, WORDS};
use stentor_entity_core::room_model::{RANKED, RoomListing, localpart, rank};
use stentor_entity_core::stanza::xep_0059_paging::set;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, StanzaCondition, StanzaError};

/// Rooms that are examined in the requested order.
const HEAD_MAX: usize = 500;
/// Rooms of the index that one request examines.
const BATCH_SIZE: usize = 200;
/// Words of a search that are looked up in the index: the longest.
const TERMS_MAX: usize = 4;
/// The first word of an id that names a position in the index. The term and the name of a record follow.
const POSITION_PREFIX: &str = "word";

/// The address at the end of a record's name.
pub(super) fn address_from_key(key: &str) -> &str {
    key.rsplit(' ').next().unwrap_or_default()
}

/// A search in progress.
#[derive(Debug)]
pub(super) struct RoomFinder {
    search: ChannelSearch,
    stage: SearchPhase,
    /// The rooms that match, by their ids, which sort in the requested order.
    found: BTreeMap<String, RoomListing>,
    /// The number of rooms that match, also those outside of the page.
    count: usize,
}

#[derive(Debug)]
enum SearchPhase {
    /// The index is still being built, so all listings are examined. The field has the last one so far.
    Unindexed(Option<Box<str>>),
    /// Reads the head, and the records of each term.
    Head {
        /// Addresses that the words may name.
        exact: Vec<String>,
        /// Each with the name after which its records begin.
        terms: Vec<(String, String)>,
    },
    /// Reads the listings that the index has named.
    Indexed(IndexBatch),
}

/// Records of the index for one term.
#[derive(Debug)]
struct IndexBatch {
    term: String,
    /// The names of the records, without those of rooms in the head.
    keys: Vec<Box<str>>,
    /// The name of the last record, if more follow.
    last: Option<Box<str>>,
    /// The rooms that match, each with its position as its id.
    found: Vec<(String, RoomListing)>,
}

impl RoomFinder {
    /// # Errors
    /// The page is named by a position that belongs to another search.
    pub(super) fn new(
        search: ChannelSearch,
        service: &BareJid,
        index: &DirectoryIndex,
    ) -> Result<Self, StanzaCondition> {
        let locals = || search.words.iter().map(|word| localpart(word));
        let mut terms: Vec<&str> = locals().flat_map(search_terms::split).collect();
        terms.sort_unstable_by_key(|term| (usize::MAX - term.len(), *term));
        terms.dedup();
        terms.truncate(TERMS_MAX);
        let terms = match (search.page.after.as_deref().and_then(position), index.public_count()) {
            (Some((term, key)), _) if terms.contains(&term) && key.starts_with(term) => {
                vec![(term.to_owned(), key.to_owned())]
            }
            (Some(_), _) => return Err(StanzaCondition::ItemNotFound),
            (None, Some(..=HEAD_MAX)) => Vec::new(),
            (None, _) => terms.into_iter().map(|term| (term.to_owned(), term.to_owned())).collect(),
        };
        let exact = locals().filter_map(|local| BareJid::new(Some(local), service.domain()).ok());
        let exact = exact.map(|room| room.to_string()).collect();
        let search_phase =
            if index.is_built() { SearchPhase::Head { exact, terms } } else { SearchPhase::Unindexed(None) };
        Ok(Self { search, stage: search_phase, found: BTreeMap::new(), count: 0 })
    }

    /// The next store queries.
    pub(super) fn queries(&self) -> Vec<StoreQuery> {
        match &self.stage {
            SearchPhase::Unindexed(after) => vec![query_after(LISTINGS, after.as_deref(), HEAD_MAX)],
            SearchPhase::Head { exact, terms } => {
                let order = if self.search.is_by_users { RANKED } else { PUBLIC_LISTINGS };
                let of_term = |(term, after): &(String, String)| {
                    query_between(WORDS, after, &format!("{term}{}", char::MAX), BATCH_SIZE + 1)
                };
                let head = [query_after(order, None, HEAD_MAX)].into_iter();
                terms
                    .iter()
                    .map(of_term)
                    .chain(head)
                    .chain(query_by_names(PUBLIC_LISTINGS, exact.clone()))
                    .collect()
            }
            SearchPhase::Indexed(batch) => {
                query_by_names(PUBLIC_LISTINGS, batch.keys.iter().map(|key| address_from_key(key)))
                    .into_iter()
                    .collect()
            }
        }
    }

    /// Processes the results of [`RoomFinder::queries`]. Returns whether the search is complete.
    pub(super) fn add_results(&mut self, results: Vec<Vec<StoredRecord>>) -> bool {
        let mut results = results.into_iter();
        match &mut self.stage {
            SearchPhase::Unindexed(after) => {
                let records = results.next().unwrap_or_default();
                *after = records.last().map(|last| last.key.clone());
                for (room, listing) in parse_listings(&records) {
                    self.examine(&room, listing);
                }
                records.len() < HEAD_MAX
            }
            SearchPhase::Head { terms, .. } => {
                let rarest = std::mem::take(terms).into_iter().zip(&mut results).min_by_key(term_frequency);
                let mut head = HashSet::new();
                for (key, listing) in results.flat_map(|records| parse_listings(&records)) {
                    if head.insert(address_from_key(&key).to_owned()) {
                        self.examine(address_from_key(&key), listing);
                    }
                }
                let Some(((term, _), records)) = rarest else { return true };
                let last =
                    records.get(BATCH_SIZE).and(records.get(BATCH_SIZE - 1)).map(|last| last.key.clone());
                let keys = records.into_iter().take(BATCH_SIZE).map(|record| record.key);
                let keys: Vec<Box<str>> = keys.filter(|key| !head.contains(address_from_key(key))).collect();
                let is_complete = keys.is_empty();
                self.stage = SearchPhase::Indexed(IndexBatch { term, keys, last, found: Vec::new() });
                is_complete
            }
            SearchPhase::Indexed(batch) => {
                batch.examine(&self.search, parse_listings(&results.next().unwrap_or_default()));
                true
            }
        }
    }

    /// Counts a room if it matches, and keeps it if it belongs on the page.
    fn examine(&mut self, room: &str, listing: RoomListing) {
        if !listing.is_public || !self.search.matches(room, &listing) {
            return;
        }
        self.count += 1;
        let id = if self.search.is_by_users { rank(room, &listing) } else { room.to_owned() };
        let page = &self.search.page;
        let is_after = page.after.as_deref().is_none_or(|after| position(after).is_none() && *id > *after);
        if is_after && page.before.as_deref().is_none_or(|before| *id < *before) {
            self.found.insert(id, listing);
        }
        if self.found.len() > page.max {
            if page.is_backward {
                self.found.pop_first();
            } else {
                self.found.pop_last();
            }
        }
    }

    /// Returns the requested page.
    ///
    /// # Errors
    /// The result is read in batches, and the request asks for a page before an id.
    pub(super) fn finish(mut self) -> Result<Element, StanzaError> {
        if let SearchPhase::Indexed(batch) = std::mem::replace(&mut self.stage, SearchPhase::Unindexed(None))
        {
            if batch.last.is_some() || self.search.page.after.as_deref().and_then(position).is_some() {
                return self.finish_batch(batch);
            }
            for (id, listing) in batch.found {
                self.examine(address_from_key(&id), listing);
            }
        }
        let edges = self.found.keys().next().cloned().zip(self.found.keys().next_back().cloned());
        let rooms = self.found.iter().map(|(id, listing)| (address_from_key(id), listing));
        Ok(result(rooms, &set(edges, Some(self.count))))
    }

    fn finish_batch(self, batch: IndexBatch) -> Result<Element, StanzaError> {
        let page = &self.search.page;
        if page.is_backward || page.before.is_some() {
            let text = "Too many rooms match to page backwards. Page forwards, or narrow the search.";
            return Err(StanzaError::new(StanzaCondition::FeatureNotImplemented).with_text(text));
        }
        let rooms: Vec<_> = self.found.into_iter().chain(batch.found).take(page.max).collect();
        // A page that is not full ends where the batch does. Unlike in XEP-0059 2.2, even an empty page has that id.
        // Otherwise, nobody could reach the rooms after it.
        let end = if rooms.len() < page.max { batch.last } else { None };
        let last = end.map(|key| format!("{POSITION_PREFIX} {} {key}", batch.term));
        let last = last.or_else(|| rooms.last().map(|(id, _)| id.clone()));
        let first = match rooms.as_slice() {
            [(id, _), _, ..] => Some(id.clone()),
            _ => last.clone(),
        };
        Ok(result(
            rooms.iter().map(|(id, listing)| (address_from_key(id), listing)),
            &set(first.zip(last), None),
        ))
    }
}

impl IndexBatch {
    /// Keeps the rooms that match. If several words of a room begin with the term, it is found at the first of them.
    fn examine(&mut self, search: &ChannelSearch, listings: BTreeMap<Box<str>, RoomListing>) {
        for key in &self.keys {
            let Some((word, room)) = key.split_once(' ') else { continue };
            let Some(listing) = listings.get(room).filter(|listing| search.matches(room, listing)) else {
                continue;
            };
            let first = search_terms::indexed_words(room, listing)
                .into_iter()
                .find(|own| own.starts_with(&self.term));
            if first.is_some_and(|own| own == word) {
                self.found.push((format!("{POSITION_PREFIX} {} {key}", self.term), listing.clone()));
            }
        }
    }
}

/// The term and the name of the record in an id, if it is a position in the index.
fn position(id: &str) -> Option<(&str, &str)> {
    id.strip_prefix(POSITION_PREFIX)?.strip_prefix(' ')?.split_once(' ')
}

/// Orders terms from rare to common. If two fill a batch, the one that is a whole word in fewer rooms is better,
/// since those rooms come first.
fn term_frequency(((term, _), records): &((String, String), Vec<StoredRecord>)) -> (usize, usize) {
    let is_whole = |record: &&StoredRecord| record.key.split(' ').next() == Some(term);
    (records.len(), records.iter().filter(is_whole).count())
}
